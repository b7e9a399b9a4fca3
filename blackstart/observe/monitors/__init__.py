"""Use the owner's monitoring as evidence. See ``docs/how-to/monitors.md``.

- ``prometheus``, ``alertmanager``, ``uptime_kuma``: one ``model.MonitorBackendProtocol`` each.
- ``labels``, ``promql``: parse and clean what the servers return.
- ``reader``: finds and reads a site's servers; ``client`` and ``probe/`` send the requests.
- ``baseline``, ``compare``, ``alerting``: pure decisions before, after and about an outage.
- ``waiting``: repeats ``compare`` until its result is final.
"""
