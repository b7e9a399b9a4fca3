"""Cases for the safety guards."""
