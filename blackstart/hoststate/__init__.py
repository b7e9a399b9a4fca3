"""Read the state of a host, and compare two states."""
