"""Check that a host and its containers can still do what they did as clients.

``agent/clients.py`` takes the measurements, and ``model`` has their records. ``names``, ``paths``,
``servers`` and ``public_resolvers`` compare a ``pair`` of them. ``internet`` recognises an outage
beyond the site, and ``isolation`` the limits of a twin. ``repairs`` and ``routing_fixes`` build the
fixes. ``site`` and ``without_dns`` summarise one state for other packages.
"""
