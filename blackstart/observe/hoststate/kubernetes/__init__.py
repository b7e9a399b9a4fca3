"""Judge the pods of a Kubernetes cluster as Docker's containers are judged.

- ``probe`` lists the cluster's objects for ``reading.kubernetes_node``; ``model`` has the records.
- ``entry_points`` chooses the requests that the agent sends, and ``attribution`` relates the
  differences to the workloads, which ``subjects.workloads`` compares.
- ``views`` combines what several hosts see, and ``heartbeats`` recognises outdated statuses.
"""
