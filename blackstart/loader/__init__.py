"""Reads the files that people write: bounded YAML, and the inventory in it, with line numbers."""
