"""Workloads: writes and requests that run throughout a drill, and measure what it costs clients.

``definitions`` has the two kinds, ``running`` follows one through a drill, and ``judge`` evaluates
its record. A canary is the built-in write workload: ``canary`` drives ``canary_writer``, which runs
on its host. ``drills/engine/measurements/workloads.py`` fits them into a drill's phases.
"""
