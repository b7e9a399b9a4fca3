"""Find the cause of each loss in the twin's logs, and tell the host's faults from the twin's."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace

from blackstart.drivers import sections
from blackstart.drivers.base import CommandRunner
from blackstart.errors import DriverError
from blackstart.redaction import redact
from blackstart.twin.loss import (
    CONTAINERS,
    NO_HARDWARE,
    NO_NAS,
    NO_NETWORK,
    OTHER_KERNEL,
    SLOW,
    TORN,
    UNITS,
    Lack,
    Loss,
)
from blackstart.twin.machine import Machine
from blackstart.twin.screen import printable
from blackstart.twin.snapshot import NETWORK_FILE_SYSTEMS, SH, Snapshot

EVIDENCE_LINES = 12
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
_ERROR = re.compile(
    r"error|fail|fatal|emerg|cannot|can't|could not|couldn't|unable|denied|invalid|no such"
    r"|not found|bad |unknown|refus|in use|no space|cycle|exception|missing|timed out|not exist"
    r"|unavailable",
    re.IGNORECASE,
)
_SYSTEM_ERROR = re.compile(
    r"Address already in use|Cannot assign requested address|No space left|Permission denied"
    r"|No such file or directory|Read-only file system"
)
"""Texts of errno(3). They name a cause more often than a warning that was logged before them."""
_BOILERPLATE = re.compile(
    r"Failed to start|Failed with result|Start request repeated|restart job|process exited"
    r"|Traceback|^(Start|Stopp)(ing|ed) "
)
_JOURNAL_LINE = re.compile(r"\[ *[\d.]+\] (\S+?)(?:\[\d+\])?: +(.*)")
_DEPENDENCIES = ("Requires=", "Requisite=", "BindsTo=")


@dataclass(frozen=True, slots=True)
class Examiner:
    """Explains the losses of one boot; ``before`` is the host's snapshot."""

    machine: Machine
    before: Snapshot

    def explain(self, losses: Sequence[Loss], runner: CommandRunner, name: str) -> list[Loss]:
        """Add the evidence and the cause to each loss, and the twin's lack if there is one."""
        if not losses:
            return []
        queries = {f"loss{n}": self._query(it) for n, it in enumerate(losses[:MOST_EXPLAINED])}
        queries["kernel"] = SH("kernel", PATTERN=shlex.quote(_KERNEL_TROUBLE))
        wanted = [sections.shell_section(key, 60, text) for key, text in queries.items() if text]
        logs: dict[str, list[str]] = {}
        with suppress(DriverError):
            answers = sections.run(runner, name, wanted, timeout_s=sections.max_duration_s(wanted))
            logs = {key: [*map(clean, answer.lines)] for key, answer in answers.items()}
        kernel = logs.get("kernel", [])
        general = self.lack_of_machine("\n".join(kernel))
        explained, needs = [], {}
        for number, loss in enumerate(losses):
            lines = logs.get(f"loss{number}", [])
            needs[loss.key] = _dependencies(lines)
            log = _log(lines, of_unit=bool(loss.unit))
            lack = loss.lack or self._lack(loss, lines, log) or general
            evidence = (*log[-EVIDENCE_LINES:], *loss.evidence, *(kernel if general else ()))
            explained.append(replace(loss, cause=best_line(log), evidence=evidence, lack=lack))
        return _inherit_lacks(explained, needs)

    def _query(self, loss: Loss) -> str:
        if loss.unit:
            return SH("unit", UNIT=shlex.quote(loss.unit))
        if loss.check == CONTAINERS:
            docker = (self.before.state.containers.value or {}).get(loss.subject)
            engine, name = ("docker", docker.name) if docker else ("podman", loss.subject)
            return SH("container", ENGINE=engine, NAME=shlex.quote(name))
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
            return replace(NO_HARDWARE, minor=True)
        if loss.fix:  # it is disabled, or was started by hand
            return None
        text, errors = "\n".join(lines), "\n".join(filter(_ERROR.search, log))
        if "Dependency failed" in text:
            errors += "\n" + " ".join(it for it in _dependencies(lines) if it.endswith(".device"))
        remote = [
            re.escape(path)
            for path, mount in (self.before.mounts or {}).items()
            if NETWORK_FILE_SYSTEMS.fullmatch(mount.type)
        ]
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


def clean(line: str) -> str:
    """Make a line of the twin's output fit to print and to store."""
    return redact(printable(line).strip())[:300]


def _dependencies(lines: Iterable[str]) -> set[str]:
    listed = (line.partition("=")[2] for line in lines if line.startswith(_DEPENDENCIES))
    return {name.strip('"').replace("\\\\", "\\") for text in listed for name in text.split()}


def _log(lines: Sequence[str], *, of_unit: bool) -> list[str]:
    """Return each distinct message once: a unit that restarts repeats them."""

    def messages() -> Iterator[str]:
        for line in lines:
            if match := _JOURNAL_LINE.fullmatch(line):
                if "restart job" not in line:
                    yield f"{match[1]}: {match[2]}"
            elif not of_unit and "OOMKilled=" in line:
                yield line.partition("OOMKilled=")[0].strip()
            elif not of_unit:
                yield line

    return [*filter(None, dict.fromkeys(messages()))]


def best_line(log: Sequence[str]) -> str:
    """Return the line that most likely names the cause, or nothing."""
    errors = [line for line in log if _ERROR.search(line)]
    specific = [line for line in errors if not _BOILERPLATE.search(line.partition(": ")[2] or line)]
    exceptions = [line for line in specific if re.search(r"\w(Error|Exception): ", line)]
    from_kernel = filter(_SYSTEM_ERROR.search, specific)
    return next(iter([*reversed(exceptions), *from_kernel, *specific, *errors]), "")


def console_cause(errors: Sequence[str], last_lines: Sequence[str]) -> str:
    """Return the console line that best explains a stuck boot: systemd's first failure, if any."""
    failed = [line for line in errors if re.search(r"\[ ?(FAILED|TIME) ?\]", line)]
    return next(iter(failed or errors[-1:] or last_lines[-1:]), "")


def _inherit_lacks(losses: list[Loss], needs: dict[tuple[str, str], set[str]]) -> list[Loss]:
    """Pass a unit's lack on to the units that require it."""
    for _ in losses:
        lacks = {loss.unit: loss.lack for loss in losses if loss.unit and loss.lack}
        for index, loss in enumerate(losses):
            if loss.lack is None and (needed := sorted(needs[loss.key] & lacks.keys())):
                losses[index] = replace(loss, lack=replace(lacks[needed[0]], minor=False))
    return losses
