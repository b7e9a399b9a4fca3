"""The inventory that is shipped, read once for all tests: to read it takes half a second."""

from __future__ import annotations

from pathlib import Path

from blackstart.loader.inventory import load

RACK = load(Path(__file__).parents[1] / "inventory" / "rack.yaml")
