"""Read a Kubernetes node, so that its pods are judged as Docker's containers are.

- ``probe/`` runs on the node, and lists the cluster's objects. ``model`` has their records.
- ``reader`` runs the probe, and passes the node's containers and the ``entry_points`` to the agent,
  which reads their answers, data and behaviour like those of any container.
- ``attribution`` relates those differences to the workloads, which ``subjects.workloads`` compares.
- ``views`` combines what several hosts see.
"""
