"""Processor load under a real systemd: one processor, for about a second."""

from pathlib import Path

import pytest

from blackstart.drills.faults.cpu_load import load_cpu
from tests.machine.fault_lifecycle import bench

pytestmark = pytest.mark.integration

LOOPS = "grep -l 'while :; d[o]' /proc/[0-9]*/cmdline 2>/dev/null | wc -l"


def test_cpu_load_is_confirmed_and_then_stopped_by_the_revert_timer_or_by_blackstart(
    tmp_path: Path,
) -> None:
    with bench(tmp_path) as host:
        fault = load_cpu("a1", 1)
        plan = host.inject(fault)
        assert fault.prove_active(host.site, plan).holds
        assert host.run(LOOPS) == "2\n"  # the loop and its parent
        host.abandon(plan)
        assert host.run(LOOPS) == "0\n"
        host.revert(host.inject(fault))
        assert host.run(LOOPS) == "0\n"
