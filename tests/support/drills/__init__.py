"""Runners and fakes for simulated drills."""
