"""Get the state of a host."""
