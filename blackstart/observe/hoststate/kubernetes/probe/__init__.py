"""The program that reads a cluster on one of its nodes, with Python 3.9's standard library.

``main`` reads ``pods``, ``services`` and ``references`` from the ``api``, and ``manifests`` and the
``node`` from files. It sends only GET requests, and no pod's environment or command, and no content
of a ConfigMap, leaves the node.
"""
