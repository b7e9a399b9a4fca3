"""An owner's command restores files on a machine with a real systemd: what came of it, and that it
cannot write over what is in use."""

import time
from collections.abc import Iterator
from dataclasses import replace

import pytest

from blackstart.connect.wiring import SystemClock
from blackstart.copies.rehearsal.file_invariants import files_restored
from blackstart.copies.rehearsal.file_restore import FileRestoreFault, FileRestoreMonitor
from blackstart.drivers.base import SiteDrivers
from blackstart.drivers.time import wait_for
from blackstart.errors import Rejected
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.model.site.custom_restores import OwnRestore
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.invariants.drill_evidence import good
from tests.support.machines.machine import Machine, machine
from tests.support.sites.inventories import small_site
from tests.support.sites.simulated import site_of

pytestmark = pytest.mark.integration

SENTINEL, LOG = "/var/photos/.sentinel", "/var/photos/db.log"
COPY = 'cp -a --parents /var/photos "$INTO"'
WITHIN_S = 60.0
SHARE = 0.99


@pytest.fixture(scope="module")
def host(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Machine]:
    with machine(tmp_path_factory.mktemp("restores") / "disk") as booted:
        line = f"mkdir -p /var/photos /var/tmp && echo kept >{SENTINEL} && date >{LOG}"
        assert booted.run("any", line, timeout_s=20).ok
        yield booted


@pytest.fixture
def site(host: Machine) -> SiteDrivers:
    return replace(site_of(SimulatedSiteState(small_site())), runner=host, clock=SystemClock())


def restore(command: str, share: float = SHARE, **declared: object) -> FileRestoreFault:
    given = {"host": "box", "command": command, "sentinel": SENTINEL, **declared}
    return FileRestoreFault("box", "photos", OwnRestore.model_validate(given), share)


def judged(site: SiteDrivers, fault: FileRestoreFault) -> Judgement:
    """Restored, asked and removed; nothing is left on the host."""
    (change,) = fault.changes(site)
    assert site.runner.run("box", change.possible(), timeout_s=20).ok
    done = site.runner.run("box", change.command(), timeout_s=20)
    assert done.ok, done.stderr
    assert not site.runner.run("box", change.possible(), timeout_s=20).ok
    asked = FileRestoreMonitor(site, fault)
    wait_for(site.clock, lambda: asked.settled() or None, bound_s=WITHIN_S, poll_s=0.2)
    (undo,) = change.undo()
    for _ in range(2):
        assert site.runner.run("box", undo.command(), timeout_s=60).ok
    assert site.runner.run("box", undo.proof(), timeout_s=20).ok
    assert site.runner.run("box", "ls -A /var/tmp", timeout_s=20).stdout == ""
    inventory = good().inventory.model_copy(update={"restores": {"photos": fault.declared}})
    (judgement,) = files_restored("photos", asked.results).judge(
        replace(good(), inventory=inventory)
    )
    return judgement


def test_custom_restore_passes_for_a_complete_and_recent_backup(site: SiteDrivers) -> None:
    proof = 'grep -q kept "$INTO"/var/photos/.sentinel && [ "$(date +%Y)" -gt 2000 ]'
    judgement = judged(site, restore(COPY, written=LOG, proof=proof))
    assert judgement.verdict is Verdict.PASS, judgement
    assert any("last written" in line for line in judgement.evidence)


@pytest.mark.parametrize(
    ("command", "declared", "verdict", "said"),
    [
        ("echo no repository >&2; exit 10", {}, "fail", "exited with 10: “no repository”"),
        ("true", {}, "fail", f"{SENTINEL} is missing from the restored files"),
        (f'{COPY}; echo old >"$INTO{SENTINEL}"', {}, "fail", "differs from the live file"),
        (COPY, {"sentinel": None, "proof": "echo torn; false"}, "fail", "exit 1 torn"),
        (
            f'{COPY}; touch -d "9 days ago" "$INTO{LOG}"',
            {"written": LOG},
            "fail",
            "the limit is 192h",
        ),
        (f'{COPY}; rm "$INTO{LOG}"', {"written": LOG}, "fail", f"{LOG} is missing from"),
        ('mkdir "$INTO/var"; ln -s /var/photos "$INTO/var"', {}, "fail", "is missing from"),
        (f"echo over >{SENTINEL}", {}, "fail", "Read-only file system"),
        ("sleep 1; kill -9 $PPID; sleep 60", {}, "unproven", "was killed by something else"),
    ],
)
def test_custom_restore_of_a_bad_backup_does_not_pass_and_leaves_live_data_intact(
    site: SiteDrivers, command: str, declared: dict[str, object], verdict: str, said: str
) -> None:
    judgement = judged(site, restore(command, **declared))
    assert (judgement.verdict, said in judgement.reason) == (verdict, True), judgement
    assert site.runner.run("box", f"cat {SENTINEL}", timeout_s=20).stdout == "kept\n"


def test_custom_restore_command_can_write_to_a_declared_writable_path(site: SiteDrivers) -> None:
    line = f"{COPY} && echo lock >/var/photos/lock && rm /var/photos/lock"
    assert judged(site, restore(line, writes=("/var/photos",))).verdict is Verdict.PASS


def test_custom_restore_is_stopped_or_rejected_when_the_disk_is_too_full(site: SiteDrivers) -> None:
    fault = restore("sleep 60")
    change = fault.step.model_copy(update={"share": 1})
    assert site.runner.run("box", change.command(), timeout_s=20).ok
    began = time.monotonic()
    asked = FileRestoreMonitor(site, fault)
    wait_for(site.clock, lambda: asked.settled() or None, bound_s=WITHIN_S, poll_s=0.2)
    assert time.monotonic() - began < 30
    assert asked.results["photos"].ended.value == "full"
    (undo,) = change.undo()
    assert site.runner.run("box", undo.command(), timeout_s=60).ok
    with pytest.raises(Rejected, match=r"/var/tmp is \d+% full; the limit is 0%"):
        restore(COPY, share=0.001).changes(site)
