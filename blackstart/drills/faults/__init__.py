"""The faults that drills inject, with one module for each family."""
