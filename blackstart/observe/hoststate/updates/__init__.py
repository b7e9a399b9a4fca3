"""Find the updates between two states of a host.

- ``software`` reads the installed packages and images.
- ``changes`` finds the updates, the services of each, and the way back.
"""
