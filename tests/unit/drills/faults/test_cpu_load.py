"""Processor load: how many loops, and what counts as a proof."""

import pytest

from blackstart.drills.faults.cpu_load import load_cpu
from blackstart.errors import Rejected, ScenarioError
from tests.support.hosts.scripted_runner import scripted


def usage(busy: int, before: object, after: object) -> str:
    """Four processors for half a second, with time of guests, which is part of ``user``."""
    second = f"cpu  {1000 + busy} 0 50 {9200 - busy} 7 0 0 0 {busy} 0"
    return f"4\ncpu  1000 0 50 9000 7 0 0 0 0 0\n{before}\n{second}\n{after}\n"


@pytest.mark.parametrize(
    ("shown", "holds", "detail"),
    [
        (usage(200, 5, 9), True, "4.0 of 4 processors are busy"),
        (usage(150, 5, 9), False, "3.0 of 4 processors are busy"),
        (usage(200, 5, 5), False, "is not using any CPU time"),
        (usage(200, "[not set]", "[not set]"), False, "reports no CPU time"),
    ],
    ids=["loaded", "throttled", "busy-with-others", "unit-gone"],
)
def test_cpu_load_fault_counts_as_active_only_when_its_own_process_keeps_all_cpus_busy(
    shown: str, holds: bool, detail: str
) -> None:
    site, _ = scripted({"nproc": "4\n", "systemd-run": 0, "/proc/stat": shown})
    fault = load_cpu("a1")
    proof = fault.prove_active(site, fault.plan(site))
    assert proof.holds is holds
    assert detail in proof.detail


def test_cpu_load_rejects_more_processors_than_the_host_has() -> None:
    with pytest.raises(Rejected, match="a1 has too few processors"):
        load_cpu("a1", 5).plan(scripted({"nproc": "4\n"})[0])


@pytest.mark.parametrize("wrong", [0, 1.5, "50%", True])
def test_cpu_load_rejects_an_invalid_processor_count(wrong: int) -> None:
    with pytest.raises(ScenarioError, match="is not a number of processors"):
        load_cpu("a1", wrong)
