"""Find addresses and routes that were added at run time and that no network configuration has."""

from blackstart.drivers.sections import HIDDEN, ScriptSection, ShellScriptFile, shell_section
from blackstart.model.site.inventory import Inventory
from blackstart.observe.collect.host.manual_changes import PLACES

_SH = ShellScriptFile(__file__)
_CONFIGURED = HIDDEN + _SH("configured")
ADDRESSES = _CONFIGURED + _SH("addresses")
"""Shell text for the ``unwritten`` section that prints its ``route`` and ``address`` lines.

It needs ``$places``. Scripts and daemons that add them at boot are the subject of ``hooks``.
"""


def saved_address_section(inventory: Inventory, node: str) -> ScriptSection:
    """Return a section that prints ``yes`` if a node's saved configuration sets its address."""
    text = PLACES + _CONFIGURED + _SH("saved", ADDRESS=inventory.nodes[node].address)
    return shell_section("saved", 8, text, source="the saved network configuration")
