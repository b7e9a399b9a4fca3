"""Find the updates between two states of a host, and the losses that belong to them.

- ``software`` reads the installed packages and images.
- ``changes`` finds the updates, the services of each, and the way back.
- ``attribution`` assigns losses to updates, and recognises the owner's own changes.
"""
