"""On a slow computer every bound follows; on an owner's site none does."""

import json
import os
import subprocess
import sys

import pytest

from blackstart import pace
from blackstart.loader.inventory import load
from blackstart.model.outages.subjects import maas_budget_s
from blackstart.model.site.pacing import scale_for_slow_hosts
from tests.support.paths import ROOT

RACK = ROOT / "inventory/rack.yaml"
# Modules whose bounds a drill on the rack meets, and one bound of each.
BOUNDS = {
    "blackstart.observe.collect.precondition_facts": "COMMAND_S",
    "blackstart.observe.collect.host.boot": "DEADLINE_S",
    "blackstart.observe.collect.site": "DEADLINE_S",
    "blackstart.drivers.k3s": "CALL_S",
    "blackstart.drivers.maas.api": "READ_S",
    "blackstart.drivers.names": "TIMEOUT_S",
    "blackstart.drivers.proxmox.api": "READ_S",
    "blackstart.drivers.ssh.connection": "CONNECT_S",
    "blackstart.drivers.tls": "TIMEOUT_S",
    "blackstart.drills.faults.reboot": "BITE_WINDOW_S",
    "blackstart.drills.faults.running_guests": "LOOK_TIMEOUT_S",
    "blackstart.observe.collect.snapshots": "WHOLE_S",
    "blackstart.observe.probes.mount": "LOGIN_S",
    "blackstart.practice.rack.qemu": "QMP_TIMEOUT_S",
    "blackstart.drills.safety.deadman": "COMMAND_TIMEOUT_S",
    "blackstart.connect.wiring": "GREETING_S",
}
PRINT = """
import importlib, json, sys
print(json.dumps([getattr(importlib.import_module(m), n) for m, n in json.loads(sys.argv[1])]))
"""


def bounds(slowness: str) -> list[float]:
    """Every bound above, in a process of its own on a computer that is so slow."""
    done = subprocess.run(
        [sys.executable, "-c", PRINT, json.dumps([*BOUNDS.items()])],
        env={**os.environ, pace.VARIABLE: slowness},
        capture_output=True,
        text=True,
        check=True,
        timeout=120,
    )
    return [float(bound) for bound in json.loads(done.stdout)]


@pytest.mark.integration
def test_the_bounds_of_a_process_follow_the_computer() -> None:
    usual, slow = bounds(""), bounds("3")
    assert slow == [pytest.approx(3 * bound, abs=1) for bound in usual]


@pytest.mark.parametrize(
    ("text", "factor"),
    [(None, 1), ("", 1), ("2.5", 2.5), ("0.2", 1), ("fast", 1), ("nan", 1), ("inf", 1), ("99", 20)],
)
def test_only_a_sensible_factor_counts(text: str | None, factor: float) -> None:
    assert pace.parse_slowness(text) == factor


def test_an_inventory_for_slower_hosts_waits_longer_and_asks_less() -> None:
    usual = load(RACK)
    slow = scale_for_slow_hosts(usual, 2.0)
    assert scale_for_slow_hosts(usual, 1.0) is usual
    assert maas_budget_s(slow) == 2 * maas_budget_s(usual)
    assert slow.guests["maas"].budget == 2 * usual.guests["maas"].budget
    assert slow.nodes["pve1"].boot_budget == 2 * usual.nodes["pve1"].boot_budget
    assert slow.never_down["household-dns"].grace == 2 * usual.never_down["household-dns"].grace
    assert slow.dead_man == 2 * usual.dead_man
    assert slow.probing.rate_hz == usual.probing.rate_hz / 2
    assert (slow.hold, slow.backups, slow.window) == (usual.hold, usual.backups, usual.window)
    assert slow.guests["maas"].may_break == usual.guests["maas"].may_break
