"""Read pending upgrades, and compare a system before and after one. Nothing here changes a host.

Entry point: ``report.UpgradeVerifier``, used by ``verify --before upgrade`` and ``--after
upgrade``.

- ``collect``, ``package_plan``: read a host's apt or dnf plan into the records in ``pending``.
- ``releases``: which distribution releases an upgrade must not skip.
- ``before``, ``steps``, ``after``: save states, print the steps, and judge; all add to a ``run``.
- ``store``: the saved states, which ``hoststate`` reads and compares.
- ``comparison``: turn the result into findings.
- ``read_rollback``, ``rollback``: read and describe the rollback options (boot menu, snapshots).
- ``collect_states``: read the state and rollback options of all hosts. ``order`` sorts the nodes.
- ``collect_guest``: find a guest's pending packages and images (``model``), for ``rehearse``.
- ``downloads``, ``registry``: download and verify those packages and images.
- ``file_transfer``, ``jobs``: install them in a copy or twin. ``job_log``, ``installed``: read the
  result.
"""
