"""Install the upgrade of one copy, reboot it, and decide the result."""

import math
import shlex

from blackstart.copies.rehearsal.copy_facts import (
    SAYS_NOTHING,
    explain_restore_failure,
    find_copy_problems,
)
from blackstart.copies.rehearsal.copy_shell import NOT_SHUT_DOWN, UnmarkedGuestError
from blackstart.copies.rehearsal.model import PlannedGuestCopy
from blackstart.copies.rehearsal.steps import NOT_STARTED
from blackstart.copies.rehearsal.upgrade_inspection import (
    Causes,
    GuestInspectionResult,
    UpgradedGuestInspector,
)
from blackstart.copies.rehearsal.upgrade_model import (
    RestoredGuestUpgradeResult,
    services_on_old_images,
)
from blackstart.copies.rehearsal.upgrade_session import (
    SILENCE_S,
    GuestUpgradeSession,
    UpgradeAbortedError,
    UpgradeBatchProtocol,
    Waiting,
)
from blackstart.copies.rehearsal.upgrade_transfer import UpgradeFileTransfer
from blackstart.errors import DriverError
from blackstart.model.repairs.proxmox import back_up_guest
from blackstart.model.values.durations import format_duration
from blackstart.observe.hoststate.changes import join_first_names
from blackstart.predict.upgrades.installed import (
    InstalledPackages,
    deviations_from_plan,
    packages_in_upgrade,
    removed_manual_packages,
)
from blackstart.predict.upgrades.job_log import (
    NO_NETWORK,
    NO_ROOM,
    UpgradeLogSummary,
    join_last_lines,
)
from blackstart.predict.upgrades.jobs import (
    DAMAGED,
    NOT_LOADED,
    PLACES,
    SHELL,
    UpgradeJobState,
    UpgradeJobTracker,
)
from blackstart.predict.upgrades.model import PendingGuestUpgrade

POLL_S = 3.0


class GuestUpgradeRunner:
    """The upgrade of one copy, from the download to the check after the reboot."""

    def __init__(
        self, batch: UpgradeBatchProtocol, copy: PlannedGuestCopy, upgrade: PendingGuestUpgrade
    ) -> None:
        self._batch, self._copy, self._upgrade = batch, copy, upgrade
        self._guest, self._inventory = copy.point.guest, batch.site.inventory
        self._session = GuestUpgradeSession(batch, copy)
        self._inspector = UpgradedGuestInspector(self._session)
        self.files = UpgradeFileTransfer(self._session, upgrade)
        self.was_read = False
        """Whether the state before the upgrade has been read, so that dependencies may change."""
        self._removed_manual: list[str] = []
        self._asked: list[str] = []
        self._notes: list[str] = []
        self._came_back: bool | None = None

    def describe_pending_step(self) -> str:
        """Describe what the copy has yet to do in its current step, as an infinitive."""
        return self._session.awaited or self._batch.before.describe_pending_step(self._guest)

    def run(self) -> Waiting[RestoredGuestUpgradeResult]:
        """Run all steps of the upgrade, and return the result."""
        unproven: tuple[str, ...] = ()
        try:
            yield from self._wait_until_healthy()
            self._session.awaited = "to be upgraded once the copies that depend on it are up"
            yield from self._session.wait_until(lambda: self._batch.may_upgrade(self._copy))
            if "packages" in self.files.parcels:
                yield from self._install_packages()
            if "images" in self.files.parcels:
                yield from self._load_images()
            self._session.awaited = "to reboot once the copies that it depends on are upgraded"
            yield from self._session.wait_until(lambda: self._batch.may_reboot(self._copy))
            yield from self._reboot_and_check()
        except UpgradeAbortedError as end:
            if end.proven:
                self._session.failed += end.reasons
            else:
                unproven = end.reasons
        except UnmarkedGuestError as error:
            unproven = (str(error),)
        return RestoredGuestUpgradeResult(
            failed=tuple(self._session.failed),
            unproven=unproven,
            came_back=self._came_back,
            took=self._session.took,
            changed=self._inspector.result.changes.summary_lines(most=None)
            if self._inspector.result
            else (),
            coverage=self._inspector.result.coverage if self._inspector.result else None,
            asked=tuple(dict.fromkeys(self._asked)),
            notes=tuple(self._notes),
        )

    def _wait_until_healthy(self) -> Waiting[None]:
        """Wait until the copy is healthy, and read its pre-upgrade state."""
        asked, guest = self._batch.before, self._guest
        not_tried = "upgrade not attempted, because the restored copy was already unhealthy"

        def is_over() -> bool:
            return asked.is_done_polling(self._copy) or not self._batch.is_booting

        yield from self._session.wait_until(lambda: is_over() or asked.was_ever_healthy(guest))
        if asked.was_ever_healthy(guest):
            self._session.took["boot"] = round(self._session.now() - self._batch.started_at, 1)
            self._inspector.before = inspection = yield from self._inspector.inspect_until_stable(
                self._inspector.inspect
            )
            if inspection.problems:
                causes, others = self._inspector.problems_with_logs(inspection)
                raise UpgradeAbortedError(
                    f"{not_tried}: {'; '.join([*causes, *others])}", proven=False
                )
            yield from self._session.wait_until(is_over)
        facts = asked.facts.get(guest)
        if facts is None or not facts.stayed:
            problems = find_copy_problems(self._inventory, guest, facts) if facts else ()
            error = facts and (facts.interfaces.error or facts.running.error)
            why = "; ".join(problems) or error or "the copy was not observed to stay up"
            raise UpgradeAbortedError(f"{not_tried}: {why}", proven=False)
        if (
            self._inspector.before.state is None
            or self._inspector.before.projects.keys() != self._inspector.projects.keys()
        ):
            why = "; ".join(self._inspector.before.unseen)
            raise UpgradeAbortedError(
                f"could not read the copy before the upgrade: {why}", proven=False
            )
        self.was_read = True

    def _install_packages(self) -> Waiting[None]:
        """Install and remove the planned packages."""
        upgrade = self._upgrade
        before = InstalledPackages.read((yield from self._session.run_script_part("packages")))
        differing = before.differing_packages(upgrade.installed)
        if matter := packages_in_upgrade(differing, upgrade):
            raise self._outdated_backup_error(
                f"different packages than {self._guest} has now ({join_first_names(matter)})"
            )
        if differing:
            self._notes.append(
                "the backup differs from the guest in unrelated packages: "
                f"{join_first_names(differing)}"
            )
        wanted = [f"./{it.file}" for it in upgrade.packages] + [f"{it}-" for it in upgrade.removed]
        code, log = yield from self._run_job("packages", SHELL("apt", WANTED=shlex.join(wanted)))
        if code and log.package is not None:
            raise self._failure_of_job(f"the upgrade failed in {log.package}", log)
        if code:
            wrong = f"apt failed before upgrading any package: {log.words}"
        else:
            after = InstalledPackages.read((yield from self._session.run_script_part("packages")))
            wrong = join_first_names(deviations_from_plan(before, after, upgrade))
        if wrong and differing:
            raise self._outdated_backup_error(
                f"different packages ({join_first_names(differing)}), and then {wrong}"
            )
        if wrong:
            raise UpgradeAbortedError(
                f"the copy was not upgraded as planned: {wrong}", proven=False
            )
        self._removed_manual = removed_manual_packages(before, after)
        self._session.failed += [
            f"{name} was installed manually, and the upgrade removes it"
            for name in self._removed_manual
        ]

    def _load_images(self) -> Waiting[None]:
        """Load the new images, and have Compose recreate their containers."""
        images = self._upgrade.images
        steps = [
            SHELL("load", FILE=f"image-{number}.tar", NOT_LOADED=NOT_LOADED)
            for number in range(len(images))
        ]
        for name in dict.fromkeys(it.project for it in images):
            declared, containers = (
                self._inspector.projects[name],
                self._inspector.before.projects[name],
            )
            due = {service for it in images if it.project == name for service in it.services}
            if absent := due - {it.service for it in containers}:
                raise self._outdated_backup_error(
                    f"no container for {join_first_names(sorted(absent))} in compose/{name}"
                )
            steps.append(
                SHELL(
                    "up",
                    DIRECTORY=shlex.quote(declared.directory),
                    OPTIONS=shlex.join(containers[0].options),
                    SERVICES=shlex.join(sorted({*due, *declared.services})),
                )
            )
        code, log = yield from self._run_job("images", "".join(steps))
        if code == NOT_LOADED and NO_ROOM.search(log.words):
            raise UpgradeAbortedError(
                f"the copy has no disk space for the container images: {log.words}", proven=False
            )
        if code == NOT_LOADED:
            inspection = self._inspector.inspect_containers()
            if inspection.problems:
                raise self._failure_of_containers(inspection)
            raise UpgradeAbortedError(f"docker load failed: {log.words}", proven=False)
        if code:
            raise self._failure_of_job("docker compose up failed", log)
        # A reboot must not interrupt a container that is migrating its data.
        with self._session.timed_step("start containers"):
            inspection = yield from self._inspector.inspect_until_stable(
                self._inspector.inspect_containers
            )
        if inspection.problems:
            raise self._failure_of_containers(inspection)
        if old := services_on_old_images(self._upgrade, inspection.projects):
            raise self._outdated_backup_error(
                f"a Compose file that names other images ({join_first_names(old)})"
            )

    def _reboot_and_check(self) -> Waiting[None]:
        """Reboot the copy, and check that it is healthy and that nothing stopped working."""
        budget_s = self._inventory.rehearse.boot_budget
        self._session.report_progress("is rebooting")
        with self._session.timed_step("reboot"):
            try:
                self._session.shell.start_reboot(math.ceil(budget_s))
            except DriverError as error:
                raise UpgradeAbortedError(
                    f"could not reboot the copy: {error}", proven=False
                ) from error
            output = yield from self._session.retry_until_result(
                self._session.shell.poll_reboot_output, 2 * budget_s + SILENCE_S
            )
        if output[-1:] == [NOT_SHUT_DOWN] and "can't lock file" in "".join(output):
            raise UpgradeAbortedError(
                f"could not reboot the copy: {join_last_lines(output[:-1])}", proven=False
            )
        if output[-1:] == [NOT_SHUT_DOWN]:
            self._came_back = False
            raise UpgradeAbortedError(
                f"the copy did not shut down: {join_last_lines(output[:-1])}", proven=True
            )
        if output[-1:] == [NOT_STARTED]:
            why = explain_restore_failure("\n".join(output))
            raise UpgradeAbortedError(why, proven=not SAYS_NOTHING.search(why))
        began = self._session.now()
        inspection = yield from self._inspector.inspect_until_stable(
            self._inspector.inspect_after_reboot
        )
        waited_s = (
            self._session.now() - began - (0.0 if inspection.problems else self._inventory.hold)
        )
        self._session.took["come back"] = round(max(waited_s, 0.0), 1)
        if inspection.problems:
            raise self._failure_after_reboot(inspection)
        if inspection.unseen:
            raise UpgradeAbortedError(
                *(f"after the upgrade, {it}" for it in inspection.unseen), proven=False
            )
        if inspection.result is None or not inspection.result.changes.rebooted:
            raise UpgradeAbortedError("the copy's reboot could not be confirmed", proven=False)
        summary = inspection.result.describe_pass(self._inventory.compare)
        if summary != inspection.result.coverage.describe():  # it also names what was excluded
            self._notes.append(summary)
        self._came_back = True

    def _failure_after_reboot(self, inspection: GuestInspectionResult) -> UpgradeAbortedError:
        """Build the failure for a copy that has problems after its reboot."""
        end = _classify_failure(*self._inspector.problems_with_logs(inspection))
        if down := self._batch.unrecovered_dependencies(self._copy):
            why = (
                f"the guest depends on {join_first_names(down)}, whose copy did not recover "
                "after the test upgrade"
            )
            return UpgradeAbortedError(f"{end.reasons[0]}; {why}", proven=False)
        if end.proven:
            self._came_back = False
        for item in inspection.result.results() if inspection.result else ():
            self._notes.append(f"{item.item} has the path '{item.path}' in `tolerate:`")
        if others := [it for it in self._upgrade.removed if it not in self._removed_manual]:
            removed = f"{end.reasons[0]} (the upgrade removes {join_first_names(others)})"
            return UpgradeAbortedError(removed, *end.reasons[1:], proven=end.proven)
        return end

    def _failure_of_job(self, what: str, log: UpgradeLogSummary) -> UpgradeAbortedError:
        """Build the failure for a job that went wrong, after reading its changes so far."""
        causes, others = self._inspector.problems_with_logs(self._inspector.inspect())
        reason = f"{what}: {log.words}"
        if NO_NETWORK.search(log.words):
            return _classify_failure({reason: True}, [])
        return _classify_failure({reason: False, **causes}, others)

    def _failure_of_containers(self, inspection: GuestInspectionResult) -> UpgradeAbortedError:
        """Build the failure for containers that do not run with their new images."""
        self._inspector.read_state(inspection)
        return _classify_failure(*self._inspector.problems_with_logs(inspection))

    def _outdated_backup_error(self, what: str) -> UpgradeAbortedError:
        point = self._copy.point
        again = back_up_guest(point.vmid, point.archive.partition(":")[0])
        return UpgradeAbortedError(
            f"the backup has {what}; make a new one on {point.node}: {again}", proven=False
        )

    def _run_job(self, name: str, script: str) -> Waiting[tuple[int, UpgradeLogSummary]]:
        """Transfer a parcel to the copy and run a script on it; return exit code and log."""
        with self._session.timed_step(f"hand in {name}"):
            yield from self.files.transfer(name, script)
        self._session.report_progress(f"is installing {name}")
        with self._session.timed_step(f"install {name}"):
            yield from self._session.run_script_part("start", name, PLACES[name])
            ended = yield from self._wait_for_job(name)
        log = UpgradeLogSummary.read((yield from self._session.run_script_part("report", name)))
        self._asked += log.asked
        if isinstance(ended, str):
            who = log.package or ("apt" if name == "packages" else "docker")
            if who == "apt":
                raise UpgradeAbortedError(
                    f"apt {ended} before the first package: {log.words}", proven=False
                )
            raise self._failure_of_job(f"{who} {ended}", log)
        if ended == DAMAGED:
            raise UpgradeAbortedError(
                f"files were corrupted in transfer to the copy: {log.words}", proven=False
            )
        yield from self._session.run_script_part("clean", PLACES[name])
        return int(ended), log

    def _wait_for_job(self, name: str) -> Waiting[int | str]:
        """Wait for a job; return its exit code, or a description of why it has not finished."""
        budget_s = self._inventory.rehearse.upgrade_budget
        job = UpgradeJobTracker(self._session.now() + budget_s, prompt_s=self._inventory.hold)
        while True:
            polled_at = self._session.now()
            output = yield from self._session.run_script_part(
                "poll", name, within_s=job.deadline - polled_at
            )
            match job.update(output, polled_at):
                case UpgradeJobState.ENDED:
                    return job.exit_code
                case UpgradeJobState.LOST:
                    raise UpgradeAbortedError(
                        "the upgrade was interrupted by a kill or a reboot", proven=False
                    )
                case UpgradeJobState.PROMPTING:
                    return "is waiting for terminal input"
                case UpgradeJobState.TIMED_OUT:
                    limit = format_duration(budget_s)
                    return f"hangs, or takes longer than {limit} (upgrade_budget)"
            yield from self._session.pause(POLL_S)


def _classify_failure(causes: Causes, others: list[str]) -> UpgradeAbortedError:
    """Return the exception that ends a failed upgrade of a copy.

    If every logged cause is a lack of network access, which a copy never has, the upgrade is
    unproven rather than failed.
    """
    if causes and all(causes.values()):
        why = f"the upgrade needs network access, which a copy does not have: {next(iter(causes))}"
        return UpgradeAbortedError(why, proven=False)
    return UpgradeAbortedError(*causes, *others, proven=True)
