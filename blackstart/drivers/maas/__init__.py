"""The driver for the MAAS API."""
