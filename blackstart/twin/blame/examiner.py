"""Find the cause of each loss in the twin's logs, and tell the host's faults from the twin's."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from ipaddress import ip_address

from blackstart.drivers import sections
from blackstart.drivers.base import CommandRunner
from blackstart.errors import DriverError
from blackstart.hoststate import logs
from blackstart.hoststate.assessment import EVIDENCE_LINES
from blackstart.hoststate.causes import owner_of
from blackstart.hoststate.changes import Problem, join_first_names
from blackstart.hoststate.model import HostState
from blackstart.twin.blame.lacks import inherit_lacks, may_need_backend, remote_mounts
from blackstart.twin.loss import (
    CONTAINERS,
    DATA,
    GUESTS,
    NO_HARDWARE,
    NO_NAS,
    NO_NETWORK,
    OTHER_KERNEL,
    SERVICES,
    SLOW,
    TORN,
    UNITS,
    Lack,
    Loss,
)
from blackstart.twin.machine import Machine
from blackstart.twin.screen import printable

SH = sections.ShellFile(__file__)
MOST_EXPLAINED = 40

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
_NEEDS_NETWORK = re.compile(
    r"failure in name resolution|Name or service not known|(could not|failed to|unable to) resolve"
    r" (host|server|address|')|no such host|host not found|Network is unreachable|No route to host"
    r"|EAI_AGAIN|E(HOST|NET)UNREACH|lookup \S+ on \S+:53|(no|waiting for) quorum",
    re.IGNORECASE,
)
_NEEDS_HARDWARE = re.compile(
    r"/dev/(tty(USB|ACM|AMA|S[1-9])|serial/|dri|nvidia|bus/usb|kvm|kfd|tpm|video|ipmi|snd|apex|hidraw"
    r"|i2c|gpio|dvb|watchdog|vfio|sr\d)|dev-(tty|serial|dri|tpm|virtio)\S*\.device|sys-subsystem-"
    r"(bluetooth|net-devices-wl)|No such device(?! or)|no (\w+ ){0,2}(devices?|sensors|adapters?) "
    r"(found|detected|available)|NVIDIA|NVML|KVM|\bTPM|\bUSB\b|\bIPMI|Driver not connected"
)
_NEEDS_KERNEL = re.compile(
    r"Failed to (find|insert) module|[Mm]odule \S+ (is )?not found|unknown filesystem type"
    r"|Unknown device type|(Operation|Protocol|Address family) not supported"
    r"|/(proc/device-tree|sys/(firmware|class|devices))|/dev/(vcio|vchiq|spi)|vcgencmd"
)
_OTHER_DISK_NAME = re.compile(r"by(-|\\x2d)(id|path)\b")
_NEEDS_MEMORY = re.compile(r"Out of memory|oom-kill|OOMKilled=true|Cannot allocate memory")
_NEEDS_PROCESSOR = re.compile(r"Illegal instruction|status=4/ILL|\bAVX|x86-64-v\d|invalid opcode")
_HARDWARE_HELPERS = re.compile(
    r"(smartd|smartmontools|lm[-_]sensors|fancontrol|thermald|irqbalance|mcelog|rasdaemon|tlp|tuned"
    r"|cpufrequtils|loadcpufreq|cpupower|hddtemp|hd-idle|bluetooth|bolt|fwupd|upower"
    r"|ipmievd|openipmi"
    r"|watchdog(-mux)?|wd_keepalive|qemu-guest-agent|open-vm-tools|vgauth|hv-\w+-daemon"
    r"|microcode|rngd|rng-tools\S*|kdump(-tools)?|ksm(tuned)?|qemu-kvm|nvidia-persistenced|alsa-\w+"
    r"|rpi-[\w@-]+|hciuart|bthelper@\w+|raspi-config|armbian-[\w-]+|serial-getty@\w+"
    r"|systemd-(backlight@.*|rfkill|pcr\w+|tpm2\S*|boot-random-seed))\.(service|socket)"
)
_UPS_DRIVERS = re.compile(r"(nut-driver(@.+)?|apcupsd)\.service")
_TIMED_OUT = re.compile(r"timed out|a read hangs|within its timeout|statement timeout")
_DEPENDENCIES = ("Requires=", "Requisite=", "BindsTo=")


@dataclass(frozen=True, slots=True)
class Examiner:
    """Explains the losses of one boot; ``before`` is the host's state."""

    machine: Machine
    before: HostState

    def explain(self, losses: Sequence[Loss], runner: CommandRunner, name: str) -> list[Loss]:
        """Add the evidence and the cause to each loss, and the twin's lack if there is one."""
        if not losses:
            return []
        queries = {f"loss{n}": self._query(it) for n, it in enumerate(losses[:MOST_EXPLAINED])}
        queries["kernel"] = SH("kernel", PATTERN=shlex.quote(_KERNEL_TROUBLE))
        wanted = [sections.shell_section(key, 60, text) for key, text in queries.items() if text]
        output: dict[str, list[str]] = {}
        with suppress(DriverError):
            answers = sections.run(runner, name, wanted, timeout_s=sections.max_duration_s(wanted))
            output = {key: [*map(clean, answer.lines)] for key, answer in answers.items()}
        kernel = output.get("kernel", [])
        general = self.lack_of_machine("\n".join(kernel))
        explained, needs = [], {}
        for number, loss in enumerate(losses):
            lines = output.get(f"loss{number}", [])
            needs[loss.key] = _dependencies(lines)
            log = logs.messages(lines, of_unit=bool(loss.unit) or loss.check == GUESTS)
            lack = loss.lack or self._lack(loss, lines, log) or general
            evidence = (*log[-EVIDENCE_LINES:], *loss.evidence, *(kernel if general else ()))
            cause = self._cause(loss.problem, log)
            explained.append(replace(loss, cause=cause, evidence=evidence, lack=lack))
        return inherit_lacks(explained, needs, self.before)

    def _cause(self, problem: Problem | None, log: Sequence[str]) -> str:
        if problem is None or problem.part == "guests":
            return logs.best_line(log)
        return logs.explain(problem, log, self.before).removeprefix(problem.text).lstrip(": ")

    def _query(self, loss: Loss) -> str:
        if loss.problem is not None and loss.check == GUESTS:
            return SH("guest", NAME=shlex.quote(loss.subject))
        if owner := owner_of(loss.problem) if loss.problem else loss.unit:
            return logs.log_script(owner, self.before)
        return "systemctl list-jobs --no-legend | grep running" if loss.check == UNITS else ""

    def lack_of_machine(self, text: str) -> Lack | None:
        """Return a lack that affects the whole twin, given its kernel log or console."""
        if DAMAGED_FILE_SYSTEM.search(text) and self.machine.cache.changed():
            return TORN
        plan = self.machine.plan
        if _NEEDS_MEMORY.search(text) and plan.memory_mib < plan.host.memory_mib:
            return Lack(
                f"the twin has only {plan.memory_mib} of the host's "
                f"{plan.host.memory_mib} MiB of memory"
            )
        if _NEEDS_PROCESSOR.search(text):
            return Lack("the twin's processor lacks an instruction")
        if re.search(rf"(Timed out waiting|ALERT!).*{_OTHER_DISK_NAME.pattern}", text):
            return Lack("this disk has another name in the twin")
        # udev may need longer than systemd waits for a device that the host does have.
        awaited = re.findall(r"Timed out waiting for device.*?(/dev/\S+?)\.?$", text, re.MULTILINE)
        existing = awaited and plan.host.block_devices.issuperset(awaited)
        return SLOW if existing and not plan.emulator.kvm else None

    def _lack(self, loss: Loss, lines: Sequence[str], log: Sequence[str]) -> Lack | None:
        if _HARDWARE_HELPERS.fullmatch(loss.unit):
            is_required = any(
                it.part == "units" and not _HARDWARE_HELPERS.fullmatch(it.subject)
                for it in loss.consequences
            )
            return replace(NO_HARDWARE, minor=not is_required)
        if loss.problem is not None and loss.check in (SERVICES, DATA):
            return self._lack_of_running_service(loss.problem, log)
        if loss.fix and loss.check != CONTAINERS:  # it is disabled, or was started by hand
            return None
        text, errors = "\n".join(lines), "\n".join(filter(logs.ERROR.search, log))
        if "Dependency failed" in text:
            errors += "\n" + " ".join(it for it in _dependencies(lines) if it.endswith(".device"))
        remote = [*map(re.escape, remote_mounts(self.before))]
        skipped = "ConditionResult=no" in lines and re.search(
            r"^Condition(Virtualization|Security|ACPower|Firmware|Path\w+=[|!]*/(dev|sys))",
            text,
            re.M,
        )
        timed_out = "Result=timeout" in lines or re.search(r"time(d )?out", errors, re.IGNORECASE)
        rules = (
            (remote and re.search(rf"({'|'.join(remote)})(?![\w.-])", text), NO_NAS),
            (_NEEDS_NETWORK.search("\n".join(log)), NO_NETWORK),
            (skipped or _NEEDS_HARDWARE.search(errors), NO_HARDWARE),
            (_UPS_DRIVERS.fullmatch(loss.unit), Lack("the twin has no UPS")),
            (self.machine.plan.kernel and _NEEDS_KERNEL.search("\n".join(log)), OTHER_KERNEL),
            (_OTHER_DISK_NAME.search(errors), Lack("this disk has another name in the twin")),
            (_DAMAGED_DATA.search(errors) and self.machine.cache.changed(), TORN),
            (timed_out and not self.machine.plan.emulator.kvm, SLOW),
        )
        lack = next((lack for applies, lack in rules if applies), None)
        return lack or self.lack_of_machine(text)

    def _lack_of_running_service(self, problem: Problem, log: Sequence[str]) -> Lack | None:
        """Return why an answer or data may be lost only in the twin.

        A running service logs many errors in a twin, so they excuse only a server error.
        """
        text = "\n".join(log)
        if may_need_backend(problem, self.before):
            others = self.machine.network.unanswered - {*self.machine.plan.host.name_servers}
            if local := sorted(it for it in others if not ip_address(it).is_global):
                return Lack(f"the twin cannot reach {join_first_names(local, 3)}")
            if _NEEDS_NETWORK.search(text):
                return NO_NETWORK
            if _NEEDS_HARDWARE.search("\n".join(filter(logs.ERROR.search, log))):
                return NO_HARDWARE
        if _DAMAGED_DATA.search(text) and self.machine.cache.changed():
            return TORN
        is_emulated = not self.machine.plan.emulator.kvm
        return SLOW if is_emulated and _TIMED_OUT.search(problem.text) else None


def clean(line: str) -> str:
    """Make a line of the twin's output fit to print and to store."""
    return logs.clean(printable(line))


def _dependencies(lines: Iterable[str]) -> set[str]:
    listed = (line.partition("=")[2] for line in lines if line.startswith(_DEPENDENCIES))
    return {name.strip('"').replace("\\\\", "\\") for text in listed for name in text.split()}


def console_cause(errors: Sequence[str], last_lines: Sequence[str]) -> str:
    """Return the console line that best explains a stuck boot: systemd's first failure, if any."""
    failed = [line for line in errors if re.search(r"\[ ?(FAILED|TIME) ?\]", line)]
    return next(iter(failed or errors[-1:] or last_lines[-1:]), "")
