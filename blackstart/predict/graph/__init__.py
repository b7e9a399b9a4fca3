"""Build and analyse the boot graph: what waits for what after a cold start. All functions are pure.

Entry points: ``build.boot_graph`` builds the graph, and ``outlook`` analyses it.

- ``builder``: the inputs, and the object that collects parts (components) and links (dependencies).
- ``hosts``, ``guests``, ``build``: add nodes and mounts, guests and storage, and services.
- ``observed``: add what the running services were seen to use.
- ``spec``: helpers for fstab entries.
- ``cycles``: find dependency cycles, and guests that start too early.
- ``failures``: find single points of failure, and the failure domains of redundant groups.

The records are in ``model.outages.boot_graph``, and the output in ``reports.boot_graph``.
"""
