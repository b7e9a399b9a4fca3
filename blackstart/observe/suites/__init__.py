"""Run an existing pytest-testinfra suite over blackstart's connections, and compare two runs.

    hosts = PytestSuiteHosts.from_inventory(inventory, ["nas"])
    before = run_suite(site.runner, PytestSuite(paths), hosts)
    ...
    judgements = judge_recovery(before, run_suite(...))

``run`` starts pytest with the plugin ``child``, which sends each command back to be run here.
``judge`` is pure. See ``docs/how-to/monitors.md``.
"""
