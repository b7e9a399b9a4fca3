"""Read a site without changing it.

- ``collect``: the configuration and other facts that checks and drills evaluate.
- ``hoststate``: what runs on a host, and the comparison of two such states.
- ``clusters``: the members of clusters, and whether a cluster can lose one.
- ``services``: the units and containers that a drill may break.
- ``probes``: repeated requests during a drill.
- ``monitors``: the owner's Prometheus, Alertmanager and Uptime Kuma.
- ``suites``: the owner's testinfra suites.
- ``discover`` writes a first inventory, and ``doctor`` tests its endpoints.
"""
