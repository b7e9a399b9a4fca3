"""The inventory that is shipped, read once for all tests: to read it takes half a second."""

from blackstart.loader.inventory import load
from tests.support.paths import ROOT

RACK = load(ROOT / "inventory/rack.yaml")
