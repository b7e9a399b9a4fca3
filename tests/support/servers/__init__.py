"""Servers that tests start on loopback, and their clients."""
