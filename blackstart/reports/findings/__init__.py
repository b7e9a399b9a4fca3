"""Tracks findings, with an owner and a due date, until a later run shows that they are fixed."""
