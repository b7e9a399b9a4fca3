"""Collect the facts of a whole site: one round trip per host, in parallel, with timeouts."""
