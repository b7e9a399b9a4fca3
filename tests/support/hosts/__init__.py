"""Fake hosts, recorded output, and runners of host scripts."""
