"""Verify a site, and keep the one record of its status.

The entry points are ``run.run_verify`` and ``status.read_site_status``.

- ``checks``, ``named_hosts``: the pytest child, and hosts without an inventory.
- ``observe``, ``services``: read the hosts' states, and ask the declared services.
- ``reboots``, ``previous_boot``, ``stored_states``: judge a reboot against the state kept before
  it.
- ``current_boot``, ``state_files``: a host's boot ID and its file.
- ``updates``: judge each new image or package.
- ``maintenance``: ``--before`` and ``--after`` a reboot or cold start.
- ``outage``: the root cause while guests wait for quorum, and names that do not resolve.
- ``monitors``: the owner's monitoring, before and after an operation.
- ``evidence``: which results may close a finding.
- ``drilled_hosts``: a drill's last reads and boots; ``rereading``, ``repairs``: its losses today.
- ``removed_services``: the declared services that no longer exist.
- ``blockers``: the findings that refuse a scheduled drill.
- ``record``: adds a run to the record; ``open_failures`` reports what is still open in it.
- ``fixes``, ``slow_hosts``: add sudo to fixes, and a remedy to timeouts.
- ``request``, ``results``: the options of a run, and its stored result.
"""
