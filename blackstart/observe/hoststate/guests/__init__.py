"""The guests of a hypervisor: each must run again, boot, and have lost nothing inside.

- ``probe/`` runs on the hypervisor, and reports the records of ``model.py``.
- ``reader.py`` runs the probe, and reads the inside of the guests that ``scope.py`` selects.
  It follows a guest that has moved to another node.
- ``compare.py`` compares two reads, with ``stopped.py`` for a guest that does not run, ``boot.py``
  for the boot of a virtual machine, and ``inside.py`` for what runs in a guest.
  ``resources.py`` leaves out what the host has only for a guest.
- ``screenshots.py`` reads a screen: ``screen.py`` turns it into text, and ``boot_errors.py`` lists
  the messages of a failed boot.
- ``commands.py`` has the commands that fixes suggest.
"""
