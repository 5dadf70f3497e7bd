"""Loads the Grafana dashboard.

test/monitoring/dashboards.py
"""
from __future__ import annotations

import json
import os
from typing import Any

from node import TOP

SOURCES = os.path.join(TOP, "contrib", "monitoring")


def dashboard() -> dict[str, Any]:
    with open(os.path.join(SOURCES, "dashboard.json")) as f:
        return json.load(f)
