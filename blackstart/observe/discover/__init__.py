"""Generates a first inventory from APIs and hosts, for the user to complete."""
