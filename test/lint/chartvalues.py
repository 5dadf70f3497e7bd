"""Renders doc/reference/helm-values.md for make-docs.

The chart's schema gives the values and their types.  Defaults and descriptions come from values.yaml,
so that "helm show values" and the manual have the same text.
"""
from __future__ import annotations

import itertools
import json
import re
import textwrap
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import yaml

CHART = Path("contrib/helm")
HEAD = """# Helm chart values

Generated from `values.schema.json` and `values.yaml` in `contrib/helm` by `make docs`; do not edit.

[Kubernetes](../kubernetes.md#helm) explains how to install and operate the chart. In the names of
its objects, NAME stands for `fullnameOverride` or its default.
"""
Schema = dict[str, Any]


def comments(node: yaml.MappingNode, lines: list[str], prefix: str = "") -> Iterator[tuple[str, str]]:
    """Yields the dotted name of each key, with the comment directly above it."""
    for key, value in node.value:
        above = list(itertools.takewhile(lambda line: line.startswith("#"), reversed(lines[:key.start_mark.line])))
        yield prefix + key.value, " ".join(line.removeprefix("# ") for line in reversed(above))
        if isinstance(value, yaml.MappingNode):
            yield from comments(value, lines, f"{prefix}{key.value}.")


def markdown(text: str) -> str:
    text = re.sub(r"doc/((?:reference/)?([\w-]+\.md))(#[\w-]+)?", r"[\2](../\1\3)", text).replace("](../reference/", "](")
    return re.sub(r"([*|])", r"\\\1", text)


def type_of(schema: Schema, definitions: Schema) -> str:
    if "$ref" in schema:
        return type_of(definitions[schema["$ref"].rpartition("/")[2]], definitions)
    if "allOf" in schema:
        return type_of(schema["allOf"][0], definitions)
    if "enum" in schema:
        return ", ".join(f"`{choice}`" for choice in schema["enum"])
    text = schema["type"] if isinstance(schema["type"], str) else " or ".join(schema["type"])
    bounds = [f"{word} {schema[key]}" for key, word in (("minimum", "from"), ("maximum", "to")) if key in schema]
    return " ".join([text, *bounds])


def sections(group: str, schema: Schema, defaults: dict[str, Any], texts: dict[str, str], definitions: Schema) -> Iterator[str]:
    """Yields the paragraphs for one group of values, and then for its subgroups."""
    rows: list[str] = []
    subgroups: list[str] = []
    for key, child in schema["properties"].items():
        name = f"{group}.{key}" if group else key
        if "properties" in child:
            subgroups += sections(name, child, defaults[key], texts, definitions)
            continue
        text = texts.get(name) or child.get("description")
        if not text:
            raise ValueError(f"{CHART}/values.yaml: {name} needs a comment that describes it")
        default = f"`{json.dumps(defaults[key])}`" if key in defaults else "unset"
        rows.append(f"| `{name}` | {type_of(child, definitions)} | {default} | {markdown(text)} |")
    yield f"{'#' * (2 + group.count('.'))} {group or 'Top-level values'}"
    if texts.get(group):
        yield textwrap.fill(markdown(texts[group]), 100, break_on_hyphens=False, break_long_words=False)
    if rows:
        yield "\n".join(["| Value | Type | Default | Description |", "|---|---|---|---|", *rows])
    yield from subgroups


def page() -> str:
    schema = json.loads((CHART / "values.schema.json").read_text())
    values = (CHART / "values.yaml").read_text()
    texts = dict(comments(yaml.compose(values), [line.strip() for line in values.splitlines()]))
    return HEAD + "".join(f"\n{part}\n" for part in sections("", schema, yaml.safe_load(values), texts, schema["definitions"]))
