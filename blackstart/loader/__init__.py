"""Loads user-written YAML files, such as the inventory, and reports errors with line numbers."""
