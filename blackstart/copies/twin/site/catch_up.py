"""Bring a site's booted twins to the state in which the real site runs.

A drill needs a healthy site to begin with, and a first boot loses whatever would not survive a cold
start. So whatever runs on the real site and not on its twin is started by hand, as the owner once
did; the drills then show whether it returns. What cannot be started is reported with its cause.

Unlike ``verify --twin``, the diagnosis blames every failed name lookup on the missing internet,
even for a mistyped name. It also does not use earlier twins as evidence.
"""

import re
import shlex
import time
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from functools import partial

from blackstart.copies.twin.blame.decision import kind_of
from blackstart.copies.twin.blame.examiner import TwinFailureDiagnoser
from blackstart.copies.twin.blame.live import LiveHostFacts
from blackstart.copies.twin.frozen import CONSENT as SNAPSHOTS
from blackstart.copies.twin.judge import WARM_UP_S, excuse_late, may_warm_up
from blackstart.copies.twin.loss import (
    COMPLETE,
    GUESTS,
    LOGIN,
    MOUNTS,
    NETWORK,
    NO_NAS,
    NO_NETWORK,
    UNITS,
    TwinLimitation,
    TwinRegression,
)
from blackstart.copies.twin.site.running import TwinVmSupervisor
from blackstart.copies.twin.states import TWIN_PARTS
from blackstart.drills.faults.running_guests import running_guests
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import DriverError
from blackstart.model.faults.deadman import UNIT_PREFIX, DeadManTimer
from blackstart.model.hosts.units import mount_unit
from blackstart.model.site.hosting import node_of
from blackstart.observe.hoststate.changes import RecoveryPendingReason
from blackstart.observe.hoststate.diagnosing.assessment import RecoveryAssessment
from blackstart.observe.hoststate.reading.site_readers import reader_for
from blackstart.observe.hoststate.waiting.wait_policy import (
    RecoverySample,
    RecoveryWaitPolicy,
    StopPollingDecision,
    next_step,
)
from blackstart.pace import paced

LEAST_BOOT_S = paced(300.0)
COMMAND_S = paced(60.0)
PATIENCE_S = paced(5.0)
"""How long something must be missing before it is started by hand, and between two attempts."""
GIVE_UP_S = paced(20.0)
"""How long nothing may change before what is still missing is reported."""
MOST_ATTEMPTS = 3
NOT_LISTED = TwinLimitation("the guests of host and twin could not be compared", transient=True)
Key = tuple[str, str, str]
"""A machine, a check and its subject."""


@dataclass(slots=True)
class FirstBootDifferences:
    """How the twins' first boot differed from the real site; each loss is paired with its machine.

    Attributes:
        started: What ran only after it was started by hand.
        failures: What could not be started, although the twin lacks nothing that it needs.
        lacking: What could not be started, perhaps because of the twin. Its units are masked.
        is_usable: Whether every twin has come up far enough for drills.
    """

    started: list[tuple[str, TwinRegression]] = field(default_factory=list)
    failures: list[tuple[str, TwinRegression]] = field(default_factory=list)
    lacking: list[tuple[str, TwinRegression]] = field(default_factory=list)
    is_usable: bool = True


def is_accepted(
    twins: TwinVmSupervisor, machine: str, check: str = COMPLETE, item: str = ""
) -> bool:
    """Report whether the inventory's ``accept:`` covers a check's item on a machine today."""
    today = datetime.now(UTC).date()
    accepted = (it for it in twins.plan.real.accept if it.item in (None, item))
    return any((it.check, it.target) == (check, machine) and today <= it.until for it in accepted)


class TwinStateReconciler:
    """Compares the booted twins with the real site, and starts what is missing.

    Args:
        site: The drivers of the twins.
        report: Takes a line about the progress.
    """

    def __init__(
        self, twins: TwinVmSupervisor, site: SiteDrivers, report: Callable[[str], None]
    ) -> None:
        self._twins, self._site, self._report = twins, site, report
        self._plan, self._originals = twins.plan, twins.plan.survey.originals
        self._readers = {
            name: reader_for(site.inventory, site.runner, name, TWIN_PARTS)
            for name in self._originals
        }
        self._assessments: dict[str, RecoveryAssessment] = {}
        self._substituted: set[str] = set()
        self._missing_since: dict[Key, float] = {}
        self._attempts: Counter[Key] = Counter()
        self._started: dict[Key, TwinRegression] = {}
        self._matching: set[str] = set()
        self._examined: set[Key] = set()
        self._hopeless: dict[Key, TwinRegression] = {}

    def run(self) -> FirstBootDifferences:
        """Return once the twins run everything, or nothing more can be started."""
        self._disarm_copied_timers()
        result = self._judge(self._repair_and_wait() | self._hopeless)
        for name, assessment in sorted(self._assessments.items()):
            self._report(f"{name}: {assessment.coverage.describe()}")
            for gaps in assessment.coverage.describe_gaps():
                self._report(f"{name}: {gaps}")
            for warning in assessment.warnings:
                self._report(f"{name}: {warning.text}; that may be intended")
        for name, original in self._originals.items():
            if original.state.runs_systemd:
                self._run(name, "systemctl reset-failed '*'")
        return result

    def _repair_and_wait(self) -> dict[Key, TwinRegression]:
        """Start what is missing until the waiting rule has a result. Each drill then holds."""
        budgets = [guest.budget for guest in self._site.inventory.guests.values()]
        deadline = time.monotonic() + max(LEAST_BOOT_S, *budgets, 0)
        policy = RecoveryWaitPolicy(deadline, hold_s=0.0, settle_s=GIVE_UP_S, warm_up_s=WARM_UP_S)
        samples: list[RecoverySample] = []
        retry = False
        while True:
            began = time.monotonic()
            losses = self._without_hopeless(self._compare(last=retry))
            if self._twins.broken:
                return losses
            now, has_changed = time.monotonic(), self._missing_since.keys() != losses.keys()
            if losses and has_changed:
                (name, _, _), loss = next(iter(losses.items()))
                more = f" (and {len(losses) - 1} more)" if len(losses) > 1 else ""
                self._report(f"waiting for {name}: {loss.text}{more}")
            self._missing_since = {key: self._missing_since.get(key, now) for key in losses}
            is_busy = self._start_missing(losses) or any(it.pending for it in losses.values())
            if (is_busy or has_changed) and now < deadline:
                samples = []  # what depends on a repaired service gets its time anew
            # Whatever could be started by hand has been, so only a warm-up is left to wait for.
            problems = {
                "/".join(key): RecoveryPendingReason.MISSING
                if may_warm_up(loss)
                else RecoveryPendingReason.FINAL
                for key, loss in losses.items()
            }
            samples.append(RecoverySample(began, now, problems, has_retried=retry))
            step = next_step(samples, policy)
            if isinstance(step, StopPollingDecision):
                return losses
            retry = step.retries
            time.sleep(max(step.at - time.monotonic(), 0.0))
            self._twins.check_machines()

    def _judge(self, losses: Mapping[Key, TwinRegression]) -> FirstBootDifferences:
        """Sort the remaining losses into failures and lacks of the twins."""
        result = FirstBootDifferences(
            [(key[0], it) for key, it in self._started.items() if key not in losses]
        )
        explained = [
            (name, loss)
            for name in dict.fromkeys(key[0] for key in losses)
            for loss in self._explain(name, [it for key, it in losses.items() if key[0] == name])
        ]
        # A guest has no log here. If its node's twin was too slow, that may be why it is missing.
        doubts = {name: it.lack for name, it in explained if it.lack and it.lack.transient}
        for name, found in explained:
            doubt = doubts.get(node_of(self._plan.inventory, name))
            is_excused = doubt and found.lack is None and found.check in (GUESTS, LOGIN)
            loss = replace(found, lack=doubt) if is_excused else found
            if loss.lack is None and not is_accepted(self._twins, name, loss.check, loss.subject):
                result.failures.append((name, loss))
            else:
                result.lacking.append((name, loss))
                if (name, *loss.key) not in self._hopeless:
                    self._mask(name, loss)
        return result

    def _without_hopeless(self, losses: Mapping[Key, TwinRegression]) -> dict[Key, TwinRegression]:
        """Mask the units that have failed for lack of hardware, and return the other losses.

        Waiting cannot help those units, and one that restarts in a loop slows all twins down.
        """
        for key, loss in losses.items():
            if loss.final and key not in self._examined:
                self._examined.add(key)
                (explained,) = self._explain(key[0], [loss])
                lack = explained.lack
                if lack is not None and not lack.transient and kind_of(lack) is not NO_NETWORK:
                    self._hopeless[key] = explained
                    self._mask(key[0], explained)
        return {key: it for key, it in losses.items() if key not in self._hopeless}

    def _disarm_copied_timers(self) -> None:
        """Remove the dead-man timers of snapshots, which were armed when those were taken."""
        for name in self._plan.machines:
            if SNAPSHOTS in self._plan.real.may_break(name):
                with suppress(DriverError):  # the guard against leftovers then refuses
                    traces = " ".join(self._site.deadmen.traces(name))
                    for found in set(re.findall(rf"{UNIT_PREFIX}(twin-\w+)", traces)):
                        self._site.deadmen.disarm(DeadManTimer(found, name, 60))

    # --- Comparing.

    def _compare(self, *, last: bool = False) -> dict[Key, TwinRegression]:
        """Return the losses. A machine that has matched once is skipped, to spare its processor."""
        due = [name for name in self._originals if name not in self._matching]
        tasks = [(name, partial(self._compare_system, name, last=last)) for name in due]
        tasks += [(name, partial(self._missing_guests, name)) for name in self._plan.machines]
        pool = ThreadPoolExecutor(len(tasks))
        try:
            found = list(pool.map(lambda task: (task[0], task[1]()), tasks))
        finally:
            pool.shutdown(wait=False)  # after an interrupt, closing the connections ends it
        losses = {(name, *loss.key): loss for name, own in found for loss in own}
        self._matching |= {*due} - {key[0] for key in losses}
        stopped = {key[2] for key in losses if key[1] == GUESTS}
        moved = dict(self._moved_guests(stopped))
        losses = {key: it for key, it in losses.items() if key[0] not in {*stopped, *moved}}
        return losses | {(name, *loss.key): loss for name, loss in moved.items()}

    def _compare_system(self, name: str, *, last: bool) -> list[TwinRegression]:
        original, runner = self._originals[name], self._site.runner
        substituted = self._plan.substituted_mounts(name)
        try:
            if name not in self._substituted:
                for path in substituted:
                    runner.run(name, _empty_directory(path), timeout_s=COMMAND_S)
                self._substituted.add(name)
            for path in original.mount_servers.keys() - substituted:  # to trigger automounts
                runner.run(name, f"timeout -k 1 10 stat {shlex.quote(path)}/.", timeout_s=COMMAND_S)
            now = self._readers[name].read(original.state, last=last)
        except DriverError as error:
            runner.forget(name)
            return [
                TwinRegression(
                    LOGIN, "no login", f"ssh fails: {str(error).removeprefix(f'{name}: ')}"
                )
            ]
        losses, self._assessments[name] = self._plan.baseline(name).compare(now)
        return [
            self._without_false_lack(name, loss)
            for loss in losses
            if not (loss.check == MOUNTS and loss.subject in substituted)
        ]

    def _missing_guests(self, node: str) -> list[TwinRegression]:
        wanted = self._originals[node].guests
        try:
            running = {it.id for it in running_guests(self._site, node)} if wanted else set()
        except DriverError as error:
            text = f"its guests could not be listed: {str(error).removeprefix(f'{node}: ')}"
            return [TwinRegression(GUESTS, "", text, pending=True, lack=NOT_LISTED)]
        stopped = (name for name, guest in wanted.items() if guest.id not in running)
        return [TwinRegression(GUESTS, name, f"guest {name} does not run") for name in stopped]

    def _moved_guests(self, stopped: set[str]) -> Iterator[tuple[str, TwinRegression]]:
        """Yield each running guest that lacks its declared address."""
        guests = self._site.inventory.guests
        for name, facts in self._site.guests.observe().items() if guests else ():
            declared = guests.get(name)
            if declared is None or not declared.running or name in stopped:
                continue
            reported = (facts.interfaces.value or {}).get(declared.mac, ())
            has = [it.partition("/")[0] for it in reported]
            if facts.interfaces.known and str(declared.address) not in has:
                same_family = [it for it in has if (":" in it) == (declared.address.version == 6)]
                found = f"has {', '.join(same_family)} instead of" if same_family else "lacks"
                text = f"guest {name} {found} its address {declared.address}"
                fix = f"reserve {declared.address} for {declared.mac} in the DHCP server's files"
                yield (
                    name,
                    TwinRegression(
                        NETWORK, str(declared.address), text, fix=fix * bool(same_family)
                    ),
                )

    def _without_false_lack(self, name: str, loss: TwinRegression) -> TwinRegression:
        """Clear the excuses of a twin that is alone, because here the file server has one too."""
        if loss.check == MOUNTS and loss.subject in self._originals[name].mount_servers:
            unit = loss.unit or mount_unit(loss.subject)
            return replace(loss, unit=unit, lack=None)
        mounted = self._originals[name].mount_servers and not self._plan.substituted_mounts(name)
        if kind_of(loss.lack) is NO_NAS and mounted:
            return replace(loss, lack=None)
        if loss.lack is NO_NETWORK and loss.unit.endswith(".mount") and mounted:
            return replace(loss, lack=None)
        return loss

    def _explain(self, name: str, losses: list[TwinRegression]) -> list[TwinRegression]:
        """Add the cause from the twin's logs to each loss."""
        if name not in self._originals or any(it.check == LOGIN for it in losses):
            return losses
        machine = self._twins.machines[node_of(self._plan.inventory, name)]
        original = self._originals[name]
        examiner = TwinFailureDiagnoser(machine, original.state, LiveHostFacts(original.usage))
        explained = examiner.explain(losses, self._site.runner, name)
        found = (self._without_false_lack(name, loss) for loss in explained)
        found = (self._with_name_dependency(name, loss) for loss in found)
        return [excuse_late(it, slow=False) for it in found]

    def _with_name_dependency(self, name: str, loss: TwinRegression) -> TwinRegression:
        """Add to the cause of a lost mount that it needs DNS, which its log rarely says."""
        original = self._originals[name]
        for path, address in original.mount_servers.items():
            mount = (original.state.mounts.value or {}).get(path)
            if mount and loss.unit == mount_unit(path) and str(address) not in mount.source:
                needs = f"{mount.source} names its server, so the name must resolve during the boot"
                return replace(loss, cause="; ".join(filter(None, (loss.cause, needs))))
        return loss

    # --- Starting.

    def _start_missing(self, losses: Mapping[Key, TwinRegression]) -> bool:
        """Start what has been missing for a while, and report whether anything was tried."""
        tried = False
        for key, loss in losses.items():
            name, command = key[0], "" if loss.pending else self._start_command(key[0], loss)
            due = time.monotonic() - self._missing_since[key] > PATIENCE_S
            if command and due and self._attempts[key] < MOST_ATTEMPTS:
                if key not in self._started:
                    (self._started[key],) = self._explain(name, [loss])
                self._run(name, command)
                self._attempts[key] += 1
                self._missing_since[key], tried = time.monotonic(), True
        return tried

    def _start_command(self, name: str, loss: TwinRegression) -> str:
        part = loss.problem.part if loss.problem else ""
        if loss.check == GUESTS and not part:
            return self._originals[name].guests[loss.subject].start.command()
        if part == "user_units":
            user, _, unit = loss.subject.partition("/")
            start = ["systemctl", "--user", "-M", f"{user}@", "start", "--no-block", "--", unit]
            return shlex.join(start) if unit else ""
        if part in ("containers", "podman"):
            docker = (self._originals[name].state.containers.value or {}).get(loss.subject)
            engine, container = ("docker", docker.name) if docker else ("podman", loss.subject)
            return shlex.join([engine, "start", "--", container])
        has_stopped = part in ("units", "ports", "mounts")
        if has_stopped and loss.unit and not loss.unit.endswith(".scope"):  # a scope cannot start
            unit = shlex.quote(loss.unit)
            return f"systemctl reset-failed -- {unit}; systemctl start --no-block -- {unit}"
        return shlex.join(["mount", "--", loss.subject]) if part == "mounts" else ""

    def _mask(self, name: str, loss: TwinRegression) -> None:
        """Keep a unit that cannot run in a twin from failing again in every drill."""
        if loss.check == UNITS and loss.unit and not (loss.lack and loss.lack.transient):
            unit = shlex.quote(loss.unit)
            link = f"ln -sf /dev/null /etc/systemd/system/{unit}"
            self._run(name, f"systemctl stop -- {unit}; {link}; systemctl daemon-reload; sync")

    def _run(self, name: str, command: str) -> None:
        with suppress(DriverError):  # the next comparison, or the drill's guards, show the result
            self._site.runner.run(name, command, timeout_s=COMMAND_S)


def _empty_directory(path: str) -> str:
    """Return the command that replaces a network mount with a tmpfs, also for later boots."""
    unit = mount_unit(path)
    text = f"[Mount]\nWhat=tmpfs\nWhere={path.replace('%', '%%')}\nType=tmpfs\n"
    file, name = shlex.quote(f"/etc/systemd/system/{unit}"), shlex.quote(unit)
    return (
        f"printf %s {shlex.quote(text)} >{file}; sync; systemctl stop -- {name}; "
        f"systemctl daemon-reload; systemctl reset-failed -- {name}; systemctl start -- {name}"
    )
