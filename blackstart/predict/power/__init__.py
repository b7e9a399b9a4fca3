"""Predict what a mains failure does to a site with a UPS, for every outage length.

Entry point: ``forecast.site_forecast``, used by ``blackstart power`` and the power checks.

- ``collect``: read again those host facts that the forecast needs and that timed out.
- ``readings``, ``setup``: turn the inventory and host facts into the records in ``topology``.
- ``rules``: simulate a UPS, NUT and apcupsd. ``unknowns`` builds variants for unknown inputs.
- ``simulate`` simulates one outage sequence (a "history"), and ``outlook`` all outage lengths.
- ``fixes``: explain each problem and find a fix. ``model`` has the result records.
- ``forecast``: derive the verdict, the problems and the unproven items.
- ``report``, ``timeline``, ``page``: terminal and JSON, the SVG chart, the stored file and its
  HTML.
"""
