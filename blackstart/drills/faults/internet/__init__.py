"""The ``internet-cut-off`` fault. Start with ``fault.py``.

``network.py`` reads what belongs to the site, and ``steps.py`` has the nftables rules.
``drills/engine/measurements/offline/`` judges the site during the cut.
"""
