"""Verify a site."""
