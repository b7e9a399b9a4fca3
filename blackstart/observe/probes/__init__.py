"""Probes: timed requests with a timeout, repeated while a fault is active.

Each protocol has one module. ``plan`` builds the probes, with the timeouts and expected responses
from the inventory.
"""
