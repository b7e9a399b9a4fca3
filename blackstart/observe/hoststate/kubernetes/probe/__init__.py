"""The program that reads a cluster on one of its nodes; ``observe.hoststate.reading.agent_runner`` runs it there.

It needs Python 3.9 and only its standard library. It sends only GET requests, and no pod's
environment or command, and no content of a ConfigMap, leaves the node.
"""
