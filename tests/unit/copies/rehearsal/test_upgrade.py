"""The parts of an upgrade on a copy: the guard, the parcel, and what is read of apt."""

import io
import os
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest
from rich.console import Console

from blackstart.copies.rehearsal import undo as copy_undo
from blackstart.copies.rehearsal.copy_inspection import RestoredGuestMonitor
from blackstart.copies.rehearsal.copy_shell import RestoredGuestShell, UnmarkedGuestError
from blackstart.copies.rehearsal.faults import restore_and_start_guests
from blackstart.copies.rehearsal.model import RestoreBatch
from blackstart.copies.rehearsal.report import GuestUpgradeOutcome, show_outcomes
from blackstart.copies.rehearsal.upgrade_model import RestoredGuestUpgradeResult
from blackstart.drivers.local import LocalCommandRunner
from blackstart.model.results.verdict import Verdict
from blackstart.practice.simulation.world import SimulatedSiteState
from blackstart.predict.upgrades.file_transfer import FileTransferArchive
from blackstart.predict.upgrades.installed import InstalledPackages, removed_manual_packages
from blackstart.predict.upgrades.job_log import UpgradeLogSummary, join_last_lines
from blackstart.predict.upgrades.jobs import SHELL
from tests.support.drills.fault_families import copies, shared_site
from tests.support.sites.simulated import site_of

MARK = "blackstart-copy-test-9000"
HERE = LocalCommandRunner({"a1"}, None)
(VM,) = copies("box")
CONTAINER = VM.model_copy(update={"point": VM.point.model_copy(update={"kind": "lxc"})})


@pytest.fixture
def host(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A directory in place of /etc/pve; ``pct exec`` runs its command here, and leaves ``ran``."""
    for name, rest in {"pct": 'shift 3; exec "$@"', "systemd-run": ""}.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n: >{tmp_path}/ran; {rest}\n")
        (tmp_path / name).chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.setitem(copy_undo.DIRECTORIES, "pct", str(tmp_path))
    (tmp_path / "9000.conf").write_text(f"#{MARK}\n")
    return tmp_path


def test_upgrade_trial_runs_no_command_in_a_guest_that_is_not_marked_as_a_test_copy(
    host: Path,
) -> None:
    inside = RestoredGuestShell(HERE, "a1", CONTAINER, MARK)
    assert inside.run('echo "$1"', "$(a 'text')").stdout == "$(a 'text')\n"
    (host / "ran").unlink()
    (host / "9000.conf").write_text("#the owner's\n")
    for act in (
        lambda: inside.run("true"),
        lambda: inside.start_reboot(1),
        inside.poll_reboot_output,
    ):
        with pytest.raises(UnmarkedGuestError):
            act()
    site = replace(site_of(SimulatedSiteState(shared_site())), runner=HERE)
    asked = RestoredGuestMonitor(
        site, restore_and_start_guests(RestoreBatch(host="a1", copies=(CONTAINER,))), guarded=True
    )
    assert asked.read_copy_facts(CONTAINER).interfaces.error == "9000 is not our copy"
    assert not (host / "ran").exists()


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("damaged", [False, True])
def test_file_transfer_into_a_guest_survives_a_repeated_chunk_and_detects_corruption(
    host: Path, damaged: bool
) -> None:
    files = {"a.deb": bytes(range(256)), "b.deb": b"b", "c.deb": b"c" * 243}
    parcel, inside = FileTransferArchive(), RestoredGuestShell(HERE, "a1", CONTAINER, MARK)
    for name, content in files.items():
        parcel.add(name, io.BytesIO(content))
    parcel.add_job_and_digests(SHELL("verify", DAMAGED=90))
    (host / "a.deb").write_text("apt has downloaded it")
    pieces = list(parcel.pieces(250))
    parcel.close()
    assert max(len(data) for _, data in pieces) == 250
    for places, data in [*pieces, pieces[1]]:
        sent = data.replace(b"cc", b"cd") if damaged else data
        assert inside.run(SHELL("receive"), f"{host}/in", *places, data=sent).ok
    job = subprocess.run(["sh", "job.sh"], cwd=host / "in", capture_output=True, check=False)
    assert job.returncode == 90 * damaged
    assert (host / "in/a.deb").read_bytes() == files["a.deb"]
    assert not (host / "a.deb").exists()


def reported(directory: Path, log: str) -> UpgradeLogSummary:
    (directory / "log").write_text(log)
    words = ["sh", "-c", f"jobs={directory}\n{SHELL('report')}", "sh", "."]
    return UpgradeLogSummary.read(
        subprocess.run(words, capture_output=True, text=True, check=True).stdout
    )


def test_dpkg_log_parser_names_the_failed_package_and_not_the_last_one(tmp_path: Path) -> None:
    log = reported(
        tmp_path,
        "Setting up first (1) ...\nall is well\nSetting up app:amd64 (2) ...\n"
        "debconf (developer): <-- GET app/password\ndebconf (developer): --> 0 hunter22\n"
        "debconf (developer): <-- SUBST ucf/changeprompt_threeway FILE /etc/ssh/sshd_config\n"
        "debconf (developer): <-- INPUT critical ucf/changeprompt_threeway\n"
        "debconf (developer): <-- INPUT low app/colour\n"
        "\x1b[31mno such user\x1b[0m\ndpkg: error processing package app:amd64 (--configure):\n"
        " its script returned error exit status 1\nSetting up other (1) ...\n",
    )
    assert log == UpgradeLogSummary(
        "app",
        "no such user | its script returned error exit status 1",
        ("replace /etc/ssh/sshd_config? Your version was kept",),
    )


def test_dpkg_log_parser_names_a_package_that_could_not_be_unpacked(tmp_path: Path) -> None:
    log = reported(
        tmp_path,
        "Preparing to unpack .../3-linux-image_2_amd64.deb ...\nUnpacking linux-image (2) ...\n"
        "dpkg: error processing archive /tmp/apt-dpkg-install-x/3-linux-image_2_amd64.deb "
        "(--unpack):\n cannot copy to '/boot/vmlinuz': No space left on device\n",
    )
    assert log.package == "linux-image"
    assert log.words == "cannot copy to '/boot/vmlinuz': No space left on device"


def test_identical_last_log_lines_are_quoted_once_in_a_failure_message() -> None:
    assert join_last_lines(["begin", *["old format"] * 4]) == "old format"


def test_failed_upgrade_trial_prints_each_failure_reason_once() -> None:
    console = Console(file=io.StringIO())
    trial = RestoredGuestUpgradeResult(failed=("a has failed", "b has failed"), took={"boot": 3.0})
    show_outcomes(
        console, {"box": GuestUpgradeOutcome(Verdict.FAIL, "a has failed; and 1 more", trial)}
    )
    assert console.file.getvalue().splitlines() == [
        "FAIL      upgrade of box: a has failed; and 1 more",
        "fail      b has failed",
        "took      boot 3.0s",
    ]


def test_long_log_line_is_redacted_before_it_is_truncated() -> None:
    assert "hunter" not in join_last_lines(["x " * 110 + "https://me:hunter22222222@example.org"])


@pytest.mark.parametrize(
    ("section", "manual", "new", "expected"),
    [
        ("admin", "old", ", ", ["old"]),
        ("admin", "old", ", other, old (<< 2)", []),
        ("admin", "old", "old (= 2), ", []),
        ("admin", "new", ", ", []),
        ("universe/libs", "old", ", ", []),
    ],
)
def test_manually_installed_package_removed_by_an_upgrade_is_reported_unless_replaced(
    section: str, manual: str, new: str, expected: list[str]
) -> None:
    before = InstalledPackages.read(f"installed\told:all\t1\t{section}\t, \n{manual}")
    after = InstalledPackages.read(
        f"config-files\told:all\t1\t\t, \ninstalled\tnew:all\t2\t\t{new}"
    )
    assert removed_manual_packages(before, after) == expected
