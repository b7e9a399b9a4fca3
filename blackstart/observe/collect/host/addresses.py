"""Find addresses and routes that were added at run time and that no network configuration has."""

from __future__ import annotations

from blackstart.drivers.sections import HIDDEN, ShellScriptFile

_SH = ShellScriptFile(__file__)
ADDRESSES = HIDDEN + _SH("addresses")
"""Shell text for the ``unwritten`` section that prints its ``route`` and ``address`` lines.

It needs ``$places``. Scripts and daemons that add them at boot are the subject of ``hooks``.
"""
