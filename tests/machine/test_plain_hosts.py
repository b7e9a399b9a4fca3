"""The undo steps of faults on a node, with a real systemd and a real network interface."""

from collections.abc import Iterator

import pytest

from blackstart.drills.faults.address_restore import RestoreAddressStep
from blackstart.drills.faults.containers_lost import BOOT_JOBS, find_deployers
from blackstart.drills.faults.oom_victims import StartKilledServicesStep
from blackstart.model.faults.undo import RedeployComposeProjectStep
from tests.machine.fault_lifecycle import NEIGHBOUR, Bench, bench
from tests.programs import needs

pytestmark = [pytest.mark.integration, needs("ip")]
STATE = "ip -4 -o address show dev eno1 | cut -d' ' -f7; ip -4 route show default"


@pytest.fixture(scope="module")
def host(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Bench]:
    with bench(tmp_path_factory.mktemp("plain"), "ip") as booted:
        if not booted.holds(NEIGHBOUR):
            pytest.skip("this kernel has no veth")
        yield booted


def restore(boot_id):
    return RestoreAddressStep(
        device="eno1", address="10.0.0.11/24", gateway="10.0.0.13", boot_id=boot_id
    )


def test_lost_address_and_route_are_restored_except_after_a_reboot(host):
    undo = restore(host.run("cat /proc/sys/kernel/random/boot_id").strip())
    host.run("ip route add default via 10.0.0.13")
    before = host.run(STATE)
    host.run("ip address flush dev eno1 && ip link set eno1 down")
    assert not host.holds(undo.proof())
    host.run(restore("another-boot").command())
    assert not host.holds(undo.proof())
    for _ in range(2):
        host.run(undo.command())
        assert host.holds(undo.proof())
        assert host.run(STATE).replace(" linkdown", "") == before.replace(" linkdown", "")


def test_restored_address_is_a_leftover_until_it_has_a_lease(host):
    check = restore("any").leftover_check()
    assert host.run(check.command).split() == ["10.0.0.11/24"]
    host.run("ip address change 10.0.0.11/24 dev eno1 valid_lft 600 preferred_lft 600")
    assert not host.holds(check.command)
    host.run("ip address change 10.0.0.11/24 dev eno1")


def test_undo_restarts_a_killed_service_but_not_a_cleanly_stopped_one(host):
    for name in ("killed", "ended"):
        host.machine.unit(f"{name}.service", "[Service]", "ExecStart=/bin/sleep 600")
    undo = StartKilledServicesStep(units=("ended.service", "killed.service"))
    host.run("systemctl start killed ended && systemctl stop ended")
    assert host.holds(undo.proof())
    host.run("systemctl kill -s KILL killed; until systemctl -q is-failed killed; do :; done")
    assert not host.holds(undo.proof())
    assert host.run(undo.list_crashed_command()) == "killed.service\n"
    host.run(undo.command())
    assert host.holds(undo.proof())
    assert not host.holds("systemctl is-active ended")


def test_unit_that_deploys_a_compose_project_is_found(host):
    service = ("[Service]", "WorkingDirectory=/usr", "ExecStart=/bin/echo compose up -d")
    host.machine.unit("pics.service", *service, "[Install]", "WantedBy=all.target")
    host.run("systemctl enable pics")
    project = RedeployComposeProjectStep(guest="a1", directory="/usr", services=("web",))
    assert find_deployers(host.run(BOOT_JOBS), project) == ["pics.service"]
