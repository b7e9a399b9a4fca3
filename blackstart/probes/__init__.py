"""Probes: timed requests with a timeout, repeated while a fault is active."""
