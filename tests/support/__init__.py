"""Helpers that several test files share, in one package for each topic."""
