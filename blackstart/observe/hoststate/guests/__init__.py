"""The guests of a hypervisor: each must run again, boot, and have lost nothing inside.

- ``probe`` runs on the hypervisor, and reports the records of ``model``.
- ``scope`` selects the guests that ``reading.guest_reader`` enters; ``slow_reads`` names slow ones.
- ``compare`` judges each ``pair``, with ``stopped`` for a guest that does not run, ``boot`` for the
  boot of a virtual machine, and ``inside`` for what runs in a guest.
- ``resources`` leaves out what the host has only for a guest. ``commands`` has those for fixes.
- ``screenshots`` reads a screen: ``png`` and ``screen`` decode it, and ``boot_errors`` judges it.
"""
