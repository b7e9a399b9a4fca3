"""One definition of "came back": read a host's state, and compare two states.

The host before a fault is the specification. docs/reference/comparison.md lists the rules.

- ``model`` has the records of a state, and ``changes`` those of a comparison.
- ``subjects/`` has one file for each subject, with its script, its parser and its rules.
- ``read`` reads a state. ``remote`` runs ``agent/`` on the host, and ``outside`` repeats the
  agent's requests from this computer.
- ``guests/`` and ``kubernetes/`` add what a hypervisor and a cluster's node run.
- ``compare`` is the pure comparison, and ``assessment`` turns it into findings: ``causes`` groups
  the losses, ``tolerances`` applies the inventory's ``tolerate:``, and ``logs`` finds the reasons.
- ``diagnosis`` joins each loss of a boot with the other evidence, and derives its repair.
- ``consequences`` finds the declared services that are not worth waiting for after a loss.
"""
