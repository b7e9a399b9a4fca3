"""Predict the result of an operation from a site's facts.

- ``graph``: the dependencies at boot.
- ``forecast``: how long an outage will last.
- ``power``: what a power failure does to a site with a UPS.
- ``upgrades``: what an upgrade will change, and how to roll it back.
"""
