"""The builders of every suggested command that changes a host, one module for each topic.

Each change has a ``FixKind``, which says why it may be printed (docs/explanation/fixes.md). A fix
restores something that was observed. A change that depends on what the owner meant is advice.
"""
