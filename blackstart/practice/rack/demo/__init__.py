"""``blackstart rack demo``: four real drills on the smallest topology of the rack.

``drills.py`` lists the drills and a defect for each, ``tour.py`` runs them, and ``prefetch.py``
compiles bytecode and installs Allure in the meantime.
"""
