"""Test backups by restoring them next to the running site, for ``blackstart rehearse``.

Entry points: ``planner`` assigns each guest to a ``RestoreBatch``; ``faults.rehearse`` runs one.

- ``collect``: find each guest's newest backup. ``model`` has the plan, and ``report`` prints it.
- ``steps``, ``undo``: the commands that isolate, restore, start and destroy the copies.
- ``leases``: plan the DHCP leases of the copies.
- ``copy_options``: the configuration options that a copy may keep.
- ``copy_inspection``: read ``copy_facts`` from the running copies. ``invariants`` judges them.
- ``copy_state``: compare a copy with its original. ``backup_losses`` judges the differences.
- ``upgrade``: schedule the upgrades of a batch's copies. ``upgrade_model`` has their results.
- ``upgrade_transfer``, ``upgrade_install``, ``upgrade_inspection``: the steps for one copy, which
  ``upgrade_session`` runs through ``copy_shell``.
- ``file_restore``, ``file_steps``, ``file_invariants``: restore files with the user's own command.
"""
