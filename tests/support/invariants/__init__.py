"""Drill evidence on which invariants pass or fail."""
