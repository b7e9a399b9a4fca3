"""Reboot the machine that runs blackstart, as one drill in two processes with one journal.

``first_half`` saves a ``checkpoint``, installs the ``units`` and reboots. After the boot,
``second_half`` continues on the ``boot_clock``, and judges with the executor of every other drill.
``unfinished`` closes a drill whose second half has left no result.
"""
