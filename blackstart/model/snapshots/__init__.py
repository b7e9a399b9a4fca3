"""Snapshots of a whole site, and the differences between two of them."""
