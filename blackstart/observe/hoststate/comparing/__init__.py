"""Turn two states of a host into differences."""
