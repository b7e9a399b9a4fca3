"""Break a site on purpose, and judge its recovery.

- ``preconditions``: the rules that guards and ``verify --before`` share.
- ``faults``: what a drill can break, and how that is reverted.
- ``invariants``: the conditions that must hold afterwards.
- ``safety``: guards, the journal, the dead-man timer and the site lock.
- ``engine``: the phases of one drill, and its measurements.
"""
