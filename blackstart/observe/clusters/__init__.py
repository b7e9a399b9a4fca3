"""One model of redundancy for checks, guards, comparisons and drills. Everything here only reads.

- ``kinds/`` has one file for each kind of cluster, which detects and parses it; ``kind`` is their
  interface. ``software`` detects what they do not judge.
- ``owners`` finds the unit or container of a member. The databases share ``replication`` and
  ``colocated``, and ``vrrp`` parses keepalived's files.
- ``script`` joins the kinds' shell sections, and ``read`` runs them on nodes and guests.
- ``merge`` combines the machines' views into the site's clusters.
- ``rules`` decides whether a cluster can lose a machine, and ``compare`` whether it has recovered.
- ``quorum`` recognises guests that wait for machines which are off.
- ``promotion`` decides whether an undo may start a former primary.

The records are in ``model.snapshots.cluster``.
"""
