"""Tests every endpoint of an inventory, and suggests how to grant each missing permission."""
