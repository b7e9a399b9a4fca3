"""Find boot races: boot a twin while the providers of its services are held back.

The entry point is ``trial.find_races``, which runs after a twin's usual boots.

- ``survey`` finds the providers and their consumers, and ``model`` has the records.
- ``planner`` packs pairs into boots, and ``search`` traces each loss to one provider and tries the
  ``fixes``. These three do no I/O.
- ``holds`` delays providers inside the twin, and reads the resulting order from its journal.
- ``observe`` names the consumers that a boot has lost.
- ``report`` builds the result for ``verify``.
"""
