"""Decide whether a host came back: read its state, and compare that with an earlier one.

docs/development/architecture.md says where a rule goes. Imports run from later to earlier names:

- ``agent`` runs on the host.
- The shared records: ``model`` and ``migration`` for a state, ``changes``, ``changes_builder`` and
  ``fault_window`` for a comparison. ``subject_base`` and ``service_fixes`` serve every subject.
- The topics, with their parsers and rules: ``subjects``, ``behaviour``, ``clients``, ``guests``,
  ``kubernetes``, ``losses``, ``startup``, ``storage`` and ``updates``.
- The stages, in this order: ``comparing``, ``reading``, ``diagnosing`` and ``waiting``.
"""
