"""Sites on which to practise.

- ``simulation``: a site in memory, on a virtual clock.
- ``rack``: a cluster of virtual machines on this computer.
- ``replay``: past outages, replayed on the rack.
"""
