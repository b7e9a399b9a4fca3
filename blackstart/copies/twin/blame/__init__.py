"""Decide whether a loss is the host's fault, or follows from something that its twin lacks."""
