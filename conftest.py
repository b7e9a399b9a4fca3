"""Load blackstart's plugin if this checkout is not installed."""

import importlib.metadata

INSTALLED = any(
    entry.value == "blackstart.plugin"
    for entry in importlib.metadata.entry_points(group="pytest11")
)
pytest_plugins = () if INSTALLED else ("blackstart.plugin.core",)
