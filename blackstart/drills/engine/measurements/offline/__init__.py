"""Judge the site while a host has no internet.

``observer.py`` reads the site during the cut, with ``targets.py`` for the inventory's targets, and
``judge.py`` turns that into results. ``hoststate/comparing/offline.py`` decides what counts.
"""
