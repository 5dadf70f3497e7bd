"""Writes a multi-platform image as an archive in the OCI image layout, without a container engine.

The archive also has the manifest.json of "docker save", because Docker's classic image store reads nothing else.

contrib/release/oci.py
"""
from __future__ import annotations

import hashlib
import json
import tempfile
import time
from pathlib import Path
from typing import Any

import tarpack

MEDIA_TYPE = "application/vnd.oci.image."


def drop_in_config(containerfile: str) -> dict[str, Any]:
    """Translates the stage "drop-in".  An instruction that is not understood is an error, so the two images cannot drift apart."""
    _, found, stage = containerfile.partition("\nFROM scratch AS drop-in\n")
    if not found:
        raise ValueError("the Containerfile has no stage drop-in that starts from scratch")
    config: dict[str, Any] = {}
    for line in stage.splitlines():
        instruction, _, value = line.partition(" ")
        is_literal = not set(value) & set("$\\\"'")
        if not line or line.startswith("#") or line == "COPY --from=build /image /":
            continue
        if instruction == "CMD" and value.startswith("["):
            config["Cmd"] = json.loads(value)
        elif instruction == "ENV" and is_literal and all("=" in word for word in value.split()):
            config.setdefault("Env", []).extend(value.split())
        elif instruction == "EXPOSE" and all(word.isdigit() for word in value.split()):
            config.setdefault("ExposedPorts", {}).update({port + "/tcp": {} for port in value.split()})
        elif instruction == "WORKDIR" and is_literal and value.startswith("/"):
            config["WorkingDir"] = value
        else:
            raise ValueError("contrib/release/oci.py cannot translate this line of the Containerfile: " + line)
    return config


def digest(data: bytes) -> str:
    return "sha256:" + hashlib.sha256(data).hexdigest()


def encode(document: object) -> bytes:
    return json.dumps(document, sort_keys=True, separators=(",", ":")).encode()


def blob_path(blob_digest: str) -> str:
    return "blobs/" + blob_digest.replace(":", "/")


def add_blob(layout: Path, kind: str, data: bytes) -> dict[str, Any]:
    """Returns its descriptor."""
    path = layout / blob_path(digest(data))
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(data)
    return {"mediaType": MEDIA_TYPE + kind, "digest": digest(data), "size": len(data)}


def document(kind: str, **fields: Any) -> bytes:
    return encode({"schemaVersion": 2, "mediaType": MEDIA_TYPE + kind, **fields})


def add_image(layout: Path, architecture: str, root: Path, config: dict[str, Any], epoch: int) -> dict[str, Any]:
    layer = tarpack.pack(root, epoch)
    platform = {"os": "linux", "architecture": architecture}
    created = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(epoch))
    image = {**platform, "created": created, "config": config, "rootfs": {"type": "layers", "diff_ids": [digest(layer)]},
             "history": [{"created": created, "created_by": "contrib/container/make-root"}]}
    manifest = document("manifest.v1+json", config=add_blob(layout, "config.v1+json", encode(image)),
                        layers=[add_blob(layout, "layer.v1.tar+gzip", tarpack.compress(layer))])
    return {**add_blob(layout, "manifest.v1+json", manifest), "platform": platform}


def docker_manifest(layout: Path, name: str, images: list[dict[str, Any]]) -> bytes:
    """In this format a tag has one platform.  Each image gets TAG-ARCHITECTURE, and the first also TAG."""
    entries: list[dict[str, Any]] = []
    for image in images:
        manifest = json.loads((layout / blob_path(image["digest"])).read_bytes())
        entries.append({"Config": blob_path(manifest["config"]["digest"]), "Layers": [blob_path(layer["digest"]) for layer in manifest["layers"]],
                        "RepoTags": ["%s-%s" % (name, image["platform"]["architecture"])]})
    entries[0]["RepoTags"].append(name)
    return encode(entries)


def image_archive(name: str, roots: dict[str, Path], config: dict[str, Any], annotations: dict[str, str], epoch: int) -> bytes:
    """name is REPOSITORY:TAG, and roots has a root file system for each architecture."""
    with tempfile.TemporaryDirectory() as directory:
        layout = Path(directory)
        images = [add_image(layout, architecture, root, config, epoch) for architecture, root in sorted(roots.items())]
        index = add_blob(layout, "index.v1+json", document("index.v1+json", manifests=images, annotations=annotations))
        # skopeo selects by the first annotation.  podman and containerd name the loaded image by the second.
        index["annotations"] = {"org.opencontainers.image.ref.name": name.rpartition(":")[2], "io.containerd.image.name": name}
        (layout / "index.json").write_bytes(document("index.v1+json", manifests=[index]))
        (layout / "manifest.json").write_bytes(docker_manifest(layout, name, images))
        (layout / "oci-layout").write_bytes(encode({"imageLayoutVersion": "1.0.0"}))
        return tarpack.pack(layout, epoch)
