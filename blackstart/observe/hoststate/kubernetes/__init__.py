"""Read a Kubernetes node, so that its pods are judged as Docker's containers are.

- ``probe/`` runs on the node, and lists the cluster's objects. ``model`` has their records.
- ``reader`` runs the probe, and passes the node's containers and the ``entry_points`` to the agent,
  which reads their answers, data and behaviour like those of any container.
- ``api_reader`` runs the probe's code on this computer, if no server has a login. It requests the
  entry points with ``client_requests``, and discards outdated statuses with ``heartbeats``.
- ``attribution`` relates those differences to the workloads, which ``subjects.workloads`` compares.
- ``views`` combines what several hosts see.
"""
