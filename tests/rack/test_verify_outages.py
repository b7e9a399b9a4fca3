"""``verify`` reports a frozen guest and a blocked API as unproven, and still reads the other hosts.

``test_drivers_live.py`` covers a hung NFS mount, which a container cannot have.
"""

import ast

import pytest

from blackstart.practice.rack.demo.drills import QUICK_INVENTORY
from tests.rack.verify_commands import Decided, Key, typed
from tests.support.paths import ROOT
from tests.support.rack.command import on

NODE, FROZEN_GUEST, HEALTHY_GUEST = "pve1", "docker1", "maas"
OUTAGES = """\
set -e
nft add table inet closed
nft 'add chain inet closed input { type filter hook input priority 0; }'
nft add rule inet closed input tcp dport 8006 reject with tcp reset
cd /sys/fs/cgroup/qemu.slice/110.scope
echo 1 >cgroup.freeze
until grep -q '^frozen 1' cgroup.events; do sleep 0.2; done
"""
"""The kernel still accepts connections for a frozen guest, but nothing answers them."""

pytestmark = pytest.mark.topology("quick")


@pytest.fixture(scope="module")
def result(pristine_again: None, tmp_path_factory: pytest.TempPathFactory) -> Decided:
    """Run ``verify`` during both outages."""
    file = tmp_path_factory.mktemp("outages") / "decision.json"
    on(NODE, OUTAGES)
    typed("verify", "--inventory", QUICK_INVENTORY, "--json", str(file))
    return Decided.of(file)


def login_checks(keys: set[Key], host: str) -> set[Key]:
    """Return the findings about a host whose checks need nothing but its login."""
    checks = {
        function.name.removeprefix("test_")
        for path in ROOT.joinpath("checks").glob("test_*.py")
        for function in ast.parse(path.read_text()).body
        if isinstance(function, ast.FunctionDef)
        and "host_boot_facts" in (fixtures := {argument.arg for argument in function.args.args})
        and not fixtures & {"proxmox", "facts", "boot_graph"}
    }
    return keys & {(check, host) for check in checks}


def test_checks_of_a_frozen_guest_are_unproven_and_name_it_as_the_cause(result: Decided) -> None:
    unproven = login_checks(result.keys("unproven"), FROZEN_GUEST)

    assert result.decision != "go"
    assert {result.findings[key]["because"]["name"] for key in unproven} == {FROZEN_GUEST}
    assert login_checks(result.holding() | result.keys("fail"), FROZEN_GUEST) == set()


def test_check_that_needs_a_blocked_api_is_unproven(result: Decided) -> None:
    assert ("services_start_with_the_node", NODE) in result.keys("unproven")


@pytest.mark.parametrize("host", [NODE, HEALTHY_GUEST])
def test_other_hosts_are_still_read(result: Decided, host: str) -> None:
    unproven = login_checks(result.keys("unproven"), host)

    assert not [key for key in unproven if result.findings[key].get("because")]
    assert len(login_checks(result.holding(), host)) > len(unproven)
