"""Find the cause of each loss in the twin's logs, and attribute it to the host or to the twin."""

import re
import shlex
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace

from blackstart.copies.twin.blame import declared
from blackstart.copies.twin.blame.decision import FailureAttribution, own_fault
from blackstart.copies.twin.blame.inquiry import (
    TWIN_SECTIONS,
    SuspectService,
    SuspectServiceObserver,
)
from blackstart.copies.twin.blame.live import LiveHostFacts
from blackstart.copies.twin.blame.missing_resources import inherit_lacks, may_need_backend
from blackstart.copies.twin.blame.services import (
    TwinServiceStatus,
    UnitOrContainer,
    parse_statuses,
    services_behind,
    status_sections,
)
from blackstart.copies.twin.loss import (
    CONTAINERS,
    DATA,
    GUESTS,
    NO_HARDWARE,
    OTHER_KERNEL,
    SERVICES,
    SLOW,
    TORN,
    UNITS,
    TwinLimitation,
    TwinRegression,
)
from blackstart.copies.twin.machine import TwinVm
from blackstart.copies.twin.screen import printable
from blackstart.drivers import sections
from blackstart.drivers.base import CommandRunner
from blackstart.errors import DriverError
from blackstart.observe.hoststate.agent.jobs import READ_HANGS, TIMED_OUT
from blackstart.observe.hoststate.diagnosing.assessment import EVIDENCE_LINES
from blackstart.observe.hoststate.losses import logs
from blackstart.observe.hoststate.losses.grouping import owner_of
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.subjects.answers import FROM_OUTSIDE
from blackstart.runtime.redaction import quote_log

SH = sections.ShellScriptFile(__file__)
MOST_EXPLAINED = 40
OTHER_PROCESSOR = TwinLimitation("the twin's processor lacks an instruction")
NOT_EXAMINED = TwinLimitation("the service could not be examined in the twin", transient=True)

_KERNEL_TROUBLE = (
    "EXT4-fs error|XFS .*([Cc]orrupt|Metadata)|BTRFS.*(error|critical)|JBD2: .*(Invalid|error)"
    "|Out of memory: Killed"
)
DAMAGED_FILE_SYSTEM = re.compile(
    r"EXT4-fs error|XFS .*(corrupt|Metadata)|BTRFS.*(error|critical)|JBD2: .*(Invalid|error)"
    r"|UNEXPECTED INCONSISTENCY|manual fsck|fsck failed|Structure needs cleaning|open_ctree failed"
    r"|cannot import .*(I/O error|corrupt)|checksum verification failed",
    re.IGNORECASE,
)
_DAMAGED_DATA = re.compile(
    r"corrupt|checksum|image is malformed|valid checkpoint|invalid (record|page|magic)|Bad message",
    re.IGNORECASE,
)
_NEEDS_KERNEL = re.compile(
    r"Failed to (find|insert) module|[Mm]odule \S+ (is )?not found|unknown filesystem type"
    r"|Unknown device type|(Operation|Protocol|Address family) not supported"
    r"|/(proc/device-tree|sys/(firmware|class|devices))|/dev/(vcio|vchiq|spi)|vcgencmd"
)
_KILLED_FOR_MEMORY = re.compile(r"Out of memory|oom-kill|deadlocked on memory")
_KILLED_FOR_INSTRUCTION = re.compile(
    r"Illegal instruction|status=4/ILL|invalid opcode|kill init! exitcode=0x0*4\b"
    r"|CPU does not support x86-64-v\d"
)
_AWAITED_DEVICE = re.compile(
    r"(?:Timed out waiting for device|ALERT!).*?(/dev/\S+?)\.?(?= |$)", re.MULTILINE
)
_HARDWARE_HELPERS = re.compile(
    r"(smartd|smartmontools|lm[-_]sensors|fancontrol|thermald|irqbalance|mcelog|rasdaemon|tlp|tuned"
    r"|cpufrequtils|loadcpufreq|cpupower|hddtemp|hd-idle|bluetooth|bolt|fwupd|upower"
    r"|ipmievd|openipmi"
    r"|watchdog(-mux)?|wd_keepalive|qemu-guest-agent|open-vm-tools|vgauth|hv-\w+-daemon"
    r"|microcode|rngd|rng-tools\S*|kdump(-tools)?|ksm(tuned)?|qemu-kvm|nvidia-persistenced|alsa-\w+"
    r"|rpi-[\w@-]+|hciuart|bthelper@\w+|raspi-config|armbian-[\w-]+|serial-getty@\w+"
    r"|systemd-(backlight@.*|rfkill|pcr\w+|tpm2\S*|boot-random-seed))\.(service|socket)"
)
_TIMED_OUT = re.compile(f"{TIMED_OUT}|{READ_HANGS}|statement timeout")
_RUNNING_JOB = re.compile(r"\d+ +(\S+) +\S+ +running")
_JOBS = ("units", "mounts")
"""The parts of a state whose items systemd starts during the boot."""
_PROCESSES = ("units", "user_units", "containers", "podman")
"""The parts of a state whose items can be started again."""


class TwinFailureDiagnoser:
    """Explains the losses of one boot. It starts failed services again, so it changes the twin.

    Args:
        before: The host's state.
        live: What else is known about the host.
        provoke: Repeats the requests to the twin's services.
    """

    def __init__(
        self,
        machine: TwinVm,
        before: HostState,
        live: LiveHostFacts | None = None,
        provoke: Callable[[], object] | None = None,
    ) -> None:
        self.machine, self.before, self._provoke = machine, before, provoke
        self._inquiry = SuspectServiceObserver(machine, before, live or LiveHostFacts())
        self._restarted: dict[tuple[str, str], TwinRegression] = {}

    def explain(
        self, losses: Sequence[TwinRegression], runner: CommandRunner, name: str
    ) -> list[TwinRegression]:
        """Add the evidence and the cause to each loss, and the twin's lack if there is one.

        A service that an earlier call has started again keeps its loss, even if it seems to run.
        """
        new = [it for it in losses if it.key not in self._restarted]
        earlier = [*self._restarted.values()]
        if not new:
            return earlier
        behind = {it.key: self._services(it) for it in new[:MOST_EXPLAINED]}
        services = [*dict.fromkeys(it for group in behind.values() for it in group)]
        output, statuses = self._read(new[:MOST_EXPLAINED], services, runner, name)
        lines = {it.key: output.get(f"loss{number}", []) for number, it in enumerate(new)}
        log = {
            it.key: logs.messages(lines[it.key], of_unit=bool(it.unit) or it.check == GUESTS)
            for it in new
        }
        suspects: dict[UnitOrContainer, SuspectService] = {}
        for loss in sorted(new, key=lambda it: it.check in (UNITS, CONTAINERS)):
            for service in behind.get(loss.key, ()):
                status = statuses.get(service)
                suspects[service] = SuspectService(
                    service, _has_stopped(loss, status), status, log[loss.key]
                )
        provoke = (
            self._provoke
            if any(it.check == SERVICES and behind.get(it.key) for it in new)
            else None
        )
        rulings = self._inquiry.judge([*suspects.values()], runner, name, provoke)
        kernel = output.get("kernel", [])
        general = self.lack_of_machine("\n".join(kernel))
        explained = []
        needs: dict[tuple[str, str], set[str]] = {it.key: set() for it in earlier}
        for loss in new:
            own = [suspects[it] for it in behind.get(loss.key, ())]
            ruling = self._rule(loss, lines[loss.key], log[loss.key], own, rulings)
            # A disabled unit stays down on the host too, whatever else the twin lacks.
            is_disabled = loss.check == UNITS and bool(loss.fix)
            needs[loss.key] = {
                *(() if is_disabled else declared.required_units(lines[loss.key])),
                *self._local_needs(loss, own, new, suspects),
            }
            evidence = (*log[loss.key][-EVIDENCE_LINES:], *map(clean, ruling.evidence))
            explained.append(
                replace(
                    loss,
                    cause=self._cause(loss, log[loss.key]),
                    evidence=(*evidence, *loss.evidence, *(kernel if general else ())),
                    lack=ruling.lack or (None if is_disabled else general),
                    pending=loss.pending and not self._has_exited(own),
                )
            )
        observed = [
            key
            for key, group in behind.items()
            if group and all(self._inquiry.has_packets_of(suspects[it]) for it in group)
        ]
        result = inherit_lacks([*earlier, *explained], needs, self.before, observed)
        unread = (it for number, it in enumerate(new) if f"loss{number}" not in output)
        result = _excuse_unexamined(result, {it.key for it in unread if self._services(it)})
        for loss in result:
            runs = (self._inquiry.runs.get(it) for it in behind.get(loss.key, ()))
            if loss.final and any(it and it.restarted for it in runs):
                self._restarted[loss.key] = loss
        return [it for it in result if not _waits_for_lost_units(it, lines.get(it.key, ()), result)]

    def _services(self, loss: TwinRegression) -> list[UnitOrContainer]:
        """Return the services whose dependencies could explain a loss."""
        problem = loss.problem
        if problem is None or loss.lack is not None or _HARDWARE_HELPERS.fullmatch(loss.unit):
            return []
        if loss.fix and loss.check != CONTAINERS:  # it is disabled, or was started by hand
            return []
        is_open = problem.part in (*_PROCESSES, "ports") or may_need_backend(problem, self.before)
        sockets = self._inquiry.live.usage.sockets
        return services_behind(problem, self.before, sockets) if is_open else []

    def _read(
        self,
        losses: Sequence[TwinRegression],
        services: Sequence[UnitOrContainer],
        runner: CommandRunner,
        name: str,
    ) -> tuple[dict[str, list[str]], dict[UnitOrContainer, TwinServiceStatus]]:
        """Return the logs, by the name of their section, and the status of each service."""
        queries = {f"loss{n}": self._query(it) for n, it in enumerate(losses)}
        queries["kernel"] = SH("kernel", PATTERN=shlex.quote(_KERNEL_TROUBLE))
        texts = [sections.shell_section(key, 60, text) for key, text in queries.items() if text]
        wanted = [*TWIN_SECTIONS, *status_sections(services), *texts]
        with suppress(DriverError):
            answers = sections.run(runner, name, wanted, timeout_s=sections.max_duration_s(wanted))
            self._inquiry.look_around(
                [line for it in TWIN_SECTIONS for line in answers[it.name].lines]
            )
            output = {it.name: _clean_lines(answers[it.name].lines) for it in texts}
            return output, parse_statuses(services, answers)
        return {}, {}

    def _cause(self, loss: TwinRegression, log: Sequence[str]) -> str:
        problem = loss.problem
        if problem is None or problem.part == "guests":
            return quote_log(logs.best_line(log))
        explanation = logs.explain(problem, log, self.before, loss.state)
        return explanation.removeprefix(problem.text).lstrip(": ")

    def _query(self, loss: TwinRegression) -> str:
        if loss.problem is not None and loss.check == GUESTS:
            return SH("guest", NAME=shlex.quote(loss.subject))
        if owner := owner_of(loss.problem) if loss.problem else loss.unit:
            return logs.log_script(owner, self.before)
        return (
            "systemctl list-jobs --no-legend --full | grep running" if loss.check == UNITS else ""
        )

    def _local_needs(
        self,
        loss: TwinRegression,
        own: Sequence[SuspectService],
        losses: Sequence[TwinRegression],
        suspects: Mapping[UnitOrContainer, SuspectService],
    ) -> Iterator[str]:
        """Yield the lost units and containers that a loss may follow from."""
        for suspect in own:
            if suspect.stopped and own_fault(suspect.log):
                continue
            yield from self._inquiry.local_needs(suspect.service)
            if suspect.status is not None and suspect.status.runs_containers:
                yield from (it.subject for it in losses if it.check == CONTAINERS)
            if loss.check == CONTAINERS and not (suspect.status and suspect.status.has_started):
                starters = (
                    it for it in suspects.values() if it.status and it.status.runs_containers
                )
                yield from (it.service.name for it in starters)

    def lack_of_machine(self, text: str) -> TwinLimitation | None:
        """Return a lack that affects the whole twin, given its kernel log or console."""
        if DAMAGED_FILE_SYSTEM.search(text) and self.machine.cache.changed():
            return TORN
        if _KILLED_FOR_MEMORY.search(text) and (lack := self._lack_of_memory()):
            return lack
        if _KILLED_FOR_INSTRUCTION.search(text):
            return OTHER_PROCESSOR
        plan, awaited = self.machine.plan, _AWAITED_DEVICE.findall(text)
        if not awaited or not plan.host.block_devices.issuperset(awaited):
            return None
        if any(it.startswith(declared.HARDWARE_NAMES) for it in awaited):
            return TwinLimitation("this disk has another name in the twin")
        # udev may need longer than systemd waits for a device that the host does have.
        return SLOW if "Timed out waiting" in text and not plan.emulator.kvm else None

    def _lack_of_memory(self) -> TwinLimitation | None:
        own, of_host = self.machine.plan.memory_mib, self.machine.plan.host.memory_mib
        reason = f"the twin has only {own} of the host's {of_host} MiB of memory"
        return TwinLimitation(reason) if own < of_host else None

    def _rule(
        self,
        loss: TwinRegression,
        lines: Sequence[str],
        log: Sequence[str],
        suspects: Sequence[SuspectService],
        rulings: Mapping[UnitOrContainer, FailureAttribution],
    ) -> FailureAttribution:
        """Return why a loss may be the twin's own; ``lines`` is the output of its query."""
        around = self._inquiry.around
        if loss.lack is not None:
            return FailureAttribution(loss.lack)
        if loss.check == GUESTS:
            return declared.storage_of_guest(lines, around)
        if _HARDWARE_HELPERS.fullmatch(loss.unit) and not own_fault(log):
            is_required = any(
                it.part == "units" and not _HARDWARE_HELPERS.fullmatch(it.subject)
                for it in loss.consequences
            )
            return FailureAttribution(replace(NO_HARDWARE, minor=not is_required))
        is_running = loss.problem is not None and loss.check in (SERVICES, DATA)
        found = [rulings[it.service] for it in suspects]
        if not is_running:
            found.append(declared.needs_of_unit(loss, lines, self.before, around))
        elif loss.problem and not suspects and may_need_backend(loss.problem, self.before):
            found.append(declared.needs_of_unknown_backend(around))
        if excuse := next((it for it in found if it.lack), None):
            return excuse
        evidence = tuple(line for it in found for line in it.evidence)
        if is_running:
            return FailureAttribution(self._lack_of_running_service(loss, log), evidence)
        is_own = (loss.fix and loss.check != CONTAINERS) or own_fault(log)
        return FailureAttribution(
            None if is_own else self._lack_of_resources(lines, log, suspects), evidence
        )

    def _lack_of_resources(
        self, lines: Sequence[str], log: Sequence[str], suspects: Sequence[SuspectService]
    ) -> TwinLimitation | None:
        """Return how the twin's memory, processor, kernel or disks may have stopped a service."""
        results = {it.status.result for it in suspects if it.status}
        results |= {it.removeprefix("Result=") for it in lines if it.startswith("Result=")}
        if "oom-kill" in results and (lack := self._lack_of_memory()):
            return lack
        if "illegal instruction" in results:
            return OTHER_PROCESSOR
        plan, errors = self.machine.plan, "\n".join(filter(logs.ERROR.search, log))
        if plan.kernel and _NEEDS_KERNEL.search("\n".join(log)):
            return OTHER_KERNEL
        is_damaged = _DAMAGED_DATA.search(errors) or DAMAGED_FILE_SYSTEM.search(errors)
        if is_damaged and self.machine.cache.changed():
            return TORN
        has_timed_out = "timeout" in results or re.search(r"time(d )?out", errors, re.IGNORECASE)
        is_slow = has_timed_out and not plan.emulator.kvm and not self._has_exited(suspects)
        return SLOW if is_slow else None

    def _has_exited(self, suspects: Sequence[SuspectService]) -> bool:
        """Return whether a service also ended by itself when it was started in the idle twin."""
        return any(run.exited for it in suspects if (run := self._inquiry.runs.get(it.service)))

    def _lack_of_running_service(
        self, loss: TwinRegression, log: Sequence[str]
    ) -> TwinLimitation | None:
        """Return how the twin's disks or speed may have cost an answer or data."""
        if _DAMAGED_DATA.search("\n".join(log)) and self.machine.cache.changed():
            return TORN
        is_emulated = not self.machine.plan.emulator.kvm
        # A service that answers within the twin, and not from the network, is not merely slow.
        problems = filter(None, (loss.problem, *loss.consequences))
        is_blocked = all(it.subject.endswith(FROM_OUTSIDE) for it in problems)
        return SLOW if is_emulated and not is_blocked and _has_timed_out(loss) else None


def _has_stopped(loss: TwinRegression, status: TwinServiceStatus | None) -> bool:
    """Return whether a service has not started or has ended, rather than runs without working."""
    if loss.problem is None or loss.problem.part not in _PROCESSES:
        return status is not None and not status.is_running
    return status is None or not status.is_up or status.restarts > 0


def _excuse_unexamined(
    losses: list[TwinRegression], unexamined: Collection[tuple[str, str]]
) -> list[TwinRegression]:
    """Make the losses of unexamined services unproven, unless another loss is a failure."""
    if any(not (it.lack or it.pending or it.key in unexamined) for it in losses):
        return losses
    return [
        replace(it, lack=it.lack or NOT_EXAMINED) if it.key in unexamined else it for it in losses
    ]


def _waits_for_lost_units(
    loss: TwinRegression, jobs: Sequence[str], losses: Sequence[TwinRegression]
) -> bool:
    """Return whether a loss is an unfinished boot whose running jobs all have their own losses."""
    if loss.problem is None or loss.problem.key != "units" or not loss.pending or loss.lack:
        return False
    running = {match[1] for it in jobs if (match := _RUNNING_JOB.fullmatch(it))}
    problems = (problem for it in losses for problem in (it.problem, *it.consequences) if problem)
    return bool(running) and running <= {owner_of(it) for it in problems if it.part in _JOBS}


def _clean_lines(lines: Sequence[str]) -> list[str]:
    return logs.clean_lines([printable(line) for line in lines])


def clean(line: str) -> str:
    """Make a line of the twin's output fit to print and to store."""
    return logs.clean(printable(line))


def _has_timed_out(loss: TwinRegression) -> bool:
    """Return whether a service did not stop in time, or the reader recorded a timeout for it."""
    if (problem := loss.problem) is None:
        return False
    servers = (loss.state.databases.value if loss.state else None) or {}
    error = servers[problem.subject].failed if problem.subject in servers else problem.after
    return problem.part == "killed" or _TIMED_OUT.search(error) is not None


def console_cause(errors: Sequence[str], last_lines: Sequence[str]) -> str:
    """Return the console line that best explains a stuck boot: systemd's first failure, if any."""
    failed = [line for line in errors if re.search(r"\[ ?(FAILED|TIME) ?\]", line)]
    return next(iter(failed or errors[-1:] or last_lines[-1:]), "")
