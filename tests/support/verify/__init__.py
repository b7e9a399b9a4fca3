"""Runners and fakes for ``blackstart verify``."""
