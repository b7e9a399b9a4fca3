"""The inventory: its sections, its validation, and what follows from its declarations."""
