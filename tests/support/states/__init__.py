"""Builders of host states."""
