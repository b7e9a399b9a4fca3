"""Plan a twin's upgrade with its own apt, download the packages here, and install them there."""

import re
from contextlib import closing
from dataclasses import dataclass

from blackstart.copies.twin.upgrade.session import TwinSshSession
from blackstart.drivers.sections import ShellScriptFile
from blackstart.errors import Unproven
from blackstart.observe.hoststate.changes import join_first_names
from blackstart.predict.upgrades.collect_guest import read_package_upgrade
from blackstart.predict.upgrades.downloads import fetch_package
from blackstart.predict.upgrades.file_transfer import FileTransferArchive
from blackstart.predict.upgrades.installed import (
    InstalledPackages,
    deviations_from_plan,
    removed_manual_packages,
)
from blackstart.predict.upgrades.job_log import UpgradeLogSummary
from blackstart.predict.upgrades.jobs import DAMAGED, PLACES, SHELL
from blackstart.predict.upgrades.model import PendingGuestUpgrade

SH = ShellScriptFile(__file__)
DIRECTORY = PLACES["packages"]


@dataclass(frozen=True, slots=True)
class AptInstallResult:
    """The result of apt's run.

    Attributes:
        failed: Whether dpkg failed in ``log.package``.
        output: The last lines of that package's output.
        kernel_errors: The errors in the twin's kernel log, after a failure.
        removed_manual: The manually installed packages that were removed without a replacement.
    """

    log: UpgradeLogSummary
    failed: bool = False
    output: tuple[str, ...] = ()
    kernel_errors: str = ""
    removed_manual: tuple[str, ...] = ()


def plan(session: TwinSshSession) -> PendingGuestUpgrade:
    """Return the twin's pending upgrade. Raises ``Unproven`` and ``DriverError``."""
    session.report("planning the upgrade")
    try:
        return read_package_upgrade(session.runner, session.name, session.address, session.slowness)
    except (ValueError, LookupError) as error:
        reason = str(error).partition("\n")[0]
        raise Unproven(
            f"could not parse apt's plan ({reason})", fix="please report this with apt's version"
        ) from None


def install(
    session: TwinSshSession, upgrade: PendingGuestUpgrade, timeout_s: float
) -> AptInstallResult:
    """Install the planned packages. Raises ``Unproven`` unless they install or dpkg fails."""
    before = InstalledPackages.read(session.run(SHELL("packages")))
    with closing(FileTransferArchive()) as parcel:
        for number, package in enumerate(upgrade.packages, 1):
            session.report(f"downloading package {number} of {len(upgrade.packages)}")
            with fetch_package(package, session.name) as file:
                parcel.add(package.file, file)
        verify = SHELL("verify", DAMAGED=DAMAGED) if upgrade.packages else ""
        parcel.add_job_and_digests(SHELL("prologue") + verify + SH("upgrade"))
        session.transfer(parcel, DIRECTORY, "packages")
    session.report("installing the upgrade")

    def show_progress() -> bool:
        if counts := re.search(r"\d+ unpacked, \d+ configured", session.run(SH("progress"))):
            session.report(f"installing {len(upgrade.packages)} packages ({counts[0]})")
        return False

    code, log = session.run_job("packages", DIRECTORY, timeout_s, show_progress, pause_ratio=20)
    if code == DAMAGED:
        raise Unproven(f"files were corrupted in transfer to the twin: {log.words}")
    if code and log.package is None:
        raise Unproven(f"apt failed before upgrading any package: {log.words}")
    if code:
        output = tuple(session.run(SH("failed_output")).splitlines())
        return AptInstallResult(log, True, output, kernel_errors=session.run(SH("kernel_errors")))
    session.run(SHELL("clean"), DIRECTORY)
    after = InstalledPackages.read(session.run(SHELL("packages")))
    if deviations := join_first_names(deviations_from_plan(before, after, upgrade)):
        raise Unproven(f"the twin was not upgraded as planned: {deviations}")
    return AptInstallResult(log, removed_manual=tuple(removed_manual_packages(before, after)))
