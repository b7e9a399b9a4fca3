"""Marks this folder as pytest's root, so that scenarios and checks can import `faults`."""
