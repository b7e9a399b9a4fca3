"""nothing-else-changed: every difference declared, every fact compared."""

from dataclasses import replace
from typing import Any

import pytest

from blackstart.drills.invariants import nothing_else_changed
from blackstart.drills.invariants.base import DrillEvidence
from blackstart.model.results.verdict import Judgement, Verdict
from tests.support.invariants.drill_evidence import good, lost, put, seen, site
from tests.support.invariants.nothing_else_changed import CHANGES, TODAY

FAIL, UNPROVEN = Verdict.FAIL, Verdict.UNPROVEN


def home(evidence: DrillEvidence) -> Judgement:
    (judged,) = nothing_else_changed(TODAY).judge(evidence)
    return judged


def test_new_boot_id_of_the_rebooted_node_is_an_expected_change() -> None:
    judged = home(good())
    assert (judged.name, judged.target) == ("nothing-else-changed", "home")
    assert judged.verdict is Verdict.PASS
    assert judged.reason == "no unexpected changes (expected or tolerated changes: 1)"
    assert judged.evidence == ("expected: hosts/a1/boot_id: first -> second",)


@pytest.mark.parametrize(
    ("fault", "host", "fallen", "verdict"),
    [
        ("memory", "a1", ("a1", "box"), Verdict.PASS),
        ("memory", "a2", ("a1", "box"), FAIL),  # the kernel of another host killed as well
        ("memory", "a1", ("a1",), FAIL),  # a share of memory kills nobody
        ("service-restart", "a1", ("a1", "box"), FAIL),
    ],
)
def test_oom_kill_is_an_expected_change_only_on_the_node_put_under_memory_pressure(
    fault: str, host: str, fallen: tuple[str, ...], verdict: Verdict
) -> None:
    evidence = put(good(), "after", "hosts.a1.boot_id", seen("first"))
    evidence = put(evidence, "after", f"hosts.{host}.oom_lines", seen(("oom-kill: kvm",)))
    act = replace(evidence, fault=fault, target="a1", blast_radius=fallen)
    assert home(act).verdict is verdict


@pytest.mark.parametrize(("path", "value", "said"), CHANGES, ids=[item[0] for item in CHANGES])
def test_drift_check_fails_on_an_unexpected_change_after_the_fault(
    path: str, value: Any, said: str
) -> None:
    judged = home(put(good(), "after", path, value))
    assert (judged.verdict, judged.reason) == (FAIL, said)


@pytest.mark.parametrize(
    ("path", "value"),
    [
        ("hosts.a1.uptime_s", seen(99.0)),
        ("hosts.a1.uptime_s", lost()),
        ("hosts.a1.memory_available_kib", seen(1)),
        ("guests.box.config", seen({"memory": "512", "digest": "d2"})),
        ("hosts.a1.addresses", seen({"vmbr0": ("192.0.2.11", "fe80::1"), "veth7": ("10.0.0.1",)})),
        (
            "guests.box.interfaces",
            seen({"bc:24:11:00:00:01": ("192.0.2.61",), "02:42:ac:00:00:01": ("172.17.0.1",)}),
        ),
        ("guests.lab.interfaces", seen({})),
    ],
)
def test_drift_check_ignores_volatile_values_such_as_uptime_and_free_memory(
    path: str, value: Any
) -> None:
    assert home(put(good(), "after", path, value)).verdict is Verdict.PASS


def test_drift_check_ignores_lines_rotated_out_of_the_kernel_log() -> None:
    assert home(put(good(), "before", "hosts.a1.oom_lines", seen(("old",)))).verdict is Verdict.PASS


def tolerating(path: str, until: str) -> DrillEvidence:
    inventory = site(tolerate=[{"path": path, "reason": "known", "until": until}])
    broken = seen(("x.service",))
    return put(good(inventory=inventory), "after", "hosts.a1.failed_units", broken)


@pytest.mark.parametrize(
    "path", ["hosts/a1/failed_units", "hosts/*/failed_units/x.*", "hosts/a1/failed_units/x.service"]
)
def test_drift_check_passes_an_allowlisted_change_until_the_entry_expires(path: str) -> None:
    assert home(tolerating(path, "2026-06-15")).verdict is Verdict.PASS
    judged = home(tolerating(path, "2026-06-14"))
    assert judged.verdict is FAIL
    assert judged.reason.endswith("absent -> present (tolerated until 2026-06-14)")


@pytest.mark.parametrize("path", ["hosts/a2/failed_units", "hosts/a1/failed", "hosts/a1/mounts"])
def test_drift_check_fails_when_the_allowlist_entry_names_another_host_or_setting(
    path: str,
) -> None:
    assert home(tolerating(path, "2026-12-31")).verdict is FAIL


def test_drift_check_fails_when_a_host_outside_the_blast_radius_rebooted() -> None:
    assert home(good(blast_radius=("a2",))).verdict is FAIL


MISSING = [
    ("hosts.a1.kernel", lost("ssh a1", "timeout"), "hosts/a1/kernel after: timeout (ssh a1)"),
    ("hosts.a2", None, "hosts/a2 after: not read"),
    ("guests.lab", None, "guests/lab after: not read"),
    ("names.ns/box.lab.test", None, "names/ns/box.lab.test after: not read"),
    ("compose.shop", None, "compose/shop after: not read"),
    ("certificates.api", None, "certificates/api after: not read"),
    ("cluster", None, "cluster after: not read"),
    ("guests.box.interfaces", lost(), "guests/box/interfaces after: no answer (read)"),
]


@pytest.mark.parametrize(("path", "value", "said"), MISSING, ids=[item[2] for item in MISSING])
def test_drift_check_is_unproven_when_a_value_is_unreadable_after_the_fault(
    path: str, value: Any, said: str
) -> None:
    judged = home(put(good(), "after", path, value))
    assert (judged.verdict, judged.reason) == (UNPROVEN, said)


@pytest.mark.parametrize(("path", "value", "said"), MISSING, ids=[item[2] for item in MISSING])
def test_drift_check_is_unproven_when_a_value_is_unreadable_before_and_after_the_fault(
    path: str, value: Any, said: str
) -> None:
    both = put(put(good(), "before", path, value), "after", path, value)
    judged = home(both)
    assert judged.verdict is UNPROVEN
    assert judged.reason == f"{said.replace(' after: ', ' before: ')}; {said}"


@pytest.mark.parametrize("fallen", [("a1",), ("a1", "a2")], ids=["unaffected", "affected"])
def test_drift_check_skips_a_node_without_a_login(fallen: tuple[str, ...]) -> None:
    evidence = good()
    closed = evidence.inventory.nodes["a2"].model_copy(update={"ssh": "none"})
    nodes = {**evidence.inventory.nodes, "a2": closed}
    inventory = evidence.inventory.model_copy(update={"nodes": nodes})
    for when in ("before", "after"):
        evidence = put(evidence, when, "hosts.a2.boot_id", lost())
    judged = home(replace(evidence, inventory=inventory, blast_radius=fallen))
    assert judged.verdict is Verdict.PASS
    assert "not inspected: a2 (`ssh: none`)" in judged.reason
