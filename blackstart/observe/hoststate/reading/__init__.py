"""Get the state of a host. What to read is up to ``subjects`` and the ``agent``.

- ``site_readers`` sets up a ``host_reader`` and a ``guest_reader`` for each host of a site.
- ``agent_runner`` runs the agent; ``external_requests`` repeats its requests from this computer.
- ``kubernetes_node`` reads a cluster on a node, and ``kubernetes_api`` with ``kubernetes_requests``
  without a login. ``cluster_states`` adds the views of a cluster's other members.
- ``baseline_reuse`` saves a drill's first reads. ``dependency_survey`` reads only dependencies.
"""
