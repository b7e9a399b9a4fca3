"""Decide when to read a recovering host again, and when to stop."""
