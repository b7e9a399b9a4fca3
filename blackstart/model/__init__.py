"""The data model: records and pure functions, without I/O or imports of other blackstart packages."""
