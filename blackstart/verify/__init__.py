"""Decide GO or NO-GO, once or on a schedule.

- ``verification``: one run of ``blackstart verify``, and the status of a site.
- ``automation``: the nightly watch, scheduled drills, notifications and metrics.
"""
