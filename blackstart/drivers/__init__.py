"""Drivers: the only code that talks to real systems, with one module or package per system."""
