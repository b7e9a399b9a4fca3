"""Turn an inventory into live connections to its site.

``locate`` selects the network from which the site is reached, ``access`` opens ssh connections, and
``wiring`` creates the drivers.
"""
