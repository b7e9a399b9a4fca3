"""Decide when to read a recovering host again, and when to stop.

- ``waiter`` reads until ``wait_policy`` ends the wait, which ``early_stop`` may shorten.
- ``blocked_services`` are not worth waiting for. ``outage_times`` computes outages from the reads.
"""
