"""Helpers for tests of the rack, and for tests that run on it."""
