"""The data model: records and pure functions, with no I/O and no imports from other layers."""
