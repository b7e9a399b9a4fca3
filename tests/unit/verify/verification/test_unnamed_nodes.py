"""Without an inventory, the fix for a node that was not read is a command that names it."""

import pytest

from blackstart.model.results.verdict import Verdict
from blackstart.model.site.without_ssh import ssh_none_cause
from blackstart.verify.verification.named_hosts import AdHocInventory
from blackstart.verify.verification.observation import came_back_finding
from tests.support.sites.appliance import two_nodes


@pytest.mark.parametrize(("typed", "added"), [("root@a1", "root@a2"), ("192.0.2.11", "192.0.2.12")])
def test_fix_repeats_the_command_with_the_other_node(typed, added):
    other = {"address": "192.0.2.12", "api": "proxmox", "ssh": "none"}
    inventory = two_nodes(nodes={"a1": {"address": "192.0.2.11", "api": "proxmox"}, "a2": other})
    named = AdHocInventory(
        typed, "", inventory, (), "reboot:a1", (), {}, operation="--after reboot:a1"
    )
    unread = came_back_finding("a2", Verdict.UNPROVEN, "not read", because=ssh_none_cause("a2"))
    (finding,) = named.adapt_findings([unread])
    assert finding.because.fix.endswith(f" verify {typed} {added} --after reboot:a1")
