"""Faults as data: their parameters, their changes to a host, and their undo actions."""
