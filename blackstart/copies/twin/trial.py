"""Try one host: boot its twin as after a power cut, reboot it, and confirm what is lost."""

import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import Future
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager, suppress
from dataclasses import dataclass, field, replace
from functools import cached_property, partial
from math import ceil
from pathlib import Path

from blackstart.copies.twin import emulator, generic_kernel, hardware, judge, probes, screen, stored
from blackstart.copies.twin.blame.examiner import OTHER_PROCESSOR
from blackstart.copies.twin.blame.live import LiveHostFacts
from blackstart.copies.twin.blocks import DiskBlockCache
from blackstart.copies.twin.boot import (
    TwinBootExpectations,
    TwinBootResult,
    TwinBootWatcher,
    twin_target,
)
from blackstart.copies.twin.comparison import MachineBaseline
from blackstart.copies.twin.dns_replay import recorded_replies
from blackstart.copies.twin.emulator import ARM, QemuInstallation
from blackstart.copies.twin.guests.hypervisor import RunningGuestReader
from blackstart.copies.twin.host import HostDisk, HostHardwareProfile, describe
from blackstart.copies.twin.hosted import split_tolerated
from blackstart.copies.twin.loss import (
    BOOTS,
    COMPLETE,
    LOGIN,
    REBOOTS,
    RESEMBLES,
    SERVICES,
    UNCHANGED,
    TwinLimitation,
    TwinRegression,
)
from blackstart.copies.twin.machine import TwinVm, TwinVmSpec
from blackstart.copies.twin.reader import RemoteDiskReader
from blackstart.copies.twin.resources import TwinResourceLimiter
from blackstart.copies.twin.states import BootStateReader
from blackstart.copies.twin.upgrade.session import TwinSshSession
from blackstart.drivers.ssh.connection import SshTarget
from blackstart.drivers.ssh.runner import SshRunner
from blackstart.drivers.timeouts import in_background
from blackstart.errors import DriverError, Unproven
from blackstart.model.hosts.races import RaceTestResult
from blackstart.model.site.inventory import Inventory
from blackstart.observe.hoststate.agent.protocols import DirectSocketTransport
from blackstart.observe.hoststate.diagnosing.assessment import RecoveryAssessment
from blackstart.observe.hoststate.model import (
    FailedCheck,
    HostState,
    StateReadErrorKind,
    error_kind,
    error_reason,
)
from blackstart.observe.hoststate.reading.external_requests import ExternalHostConnector
from blackstart.observe.hoststate.reading.host_reader import HostStateReader
from blackstart.pace import paced
from blackstart.runtime.permissions import private_directory, write_private

DEFAULT_LIMIT = 4 << 30
SYNC_S = paced(120.0)
CONNECT_S = paced(60.0)
LEAST_BOOT_S = 600.0
EMULATION_FACTOR = 3
FRESH_S = paced(120.0)
"""For how long after the checks a twin uses their state of the host, instead of reading it."""


@dataclass(frozen=True, slots=True)
class TwinRunSettings:
    """What the twins of one run share.

    Attributes:
        find_emulator: Takes a host's architecture, and returns the QEMU for it.
        records: The directory for screenshots and for the lists of chunks to prefetch.
        authorities: The CA file of each service that declares one.
        limit: The most bytes that a twin may read from its host, and write.
        keep_blocks: A directory in which the blocks are kept for the next run.
        passphrase: Takes the host's name and a prompt, and returns what to type or ``None``.
        find_races: Gets the twin after its usual boots and any change, and may boot it again.
        visit: Gets the twin of the last boot, once its result is final.
        boot_guests: Gets the trial once its twin is closed, and returns what the host's virtual
            machines lose in twins of their own.
        states: The hosts' states that the checks have read.
        failed_checks: The checks that have failed for each host, which may explain a loss.
    """

    inventory: Inventory
    find_emulator: Callable[[str], QemuInstallation]
    records: Path
    resources: TwinResourceLimiter = field(default_factory=TwinResourceLimiter)
    authorities: Mapping[str, Path] = field(default_factory=dict)
    limit: int = DEFAULT_LIMIT
    keep_blocks: Path | None = None
    passphrase: Callable[[str, str], str | None] = lambda _host, _prompt: None
    find_races: Callable[[TwinBootTest], None] | None = None
    visit: Callable[[TwinBootTest], None] | None = None
    boot_guests: Callable[[TwinBootTest], Iterable[TwinRegression]] | None = None
    states: Mapping[str, HostState] = field(default_factory=dict)
    failed_checks: Mapping[str, tuple[FailedCheck, ...]] = field(default_factory=dict)


class TwinBootTest:
    """The twin of one host. Other threads may read its attributes to show progress.

    Attributes:
        stage: What happens now.
        estimate: How long it will take, once its emulator is known.
        boots: The kind of each boot so far.
        unconfirmed: The first failures, known before another boot has confirmed them.
        losses: What is lost or unproven, after ``run``.
        compared: The checks that were carried out.
        logged_in: Whether the unchanged twin accepted a login in its last boot.
        assessment: The comparison of that boot.
        screenshot: The screen of a twin that got stuck.
        kernel: The generic kernel of an arm64 twin.
        guests: The host's running guests, once it has been read.
        booted_guests: The virtual machines that were booted in twins of their own.
        guest_gaps: What was not compared inside each guest, by its id.
        tolerated: The losses of guests that ``tolerate:`` covers.
        repaired: The losses that a change of the twin has repaired.
        races: The result of ``--races`` so far.
    """

    def __init__(
        self, name: str, target: SshTarget, runner: SshRunner, settings: TwinRunSettings
    ) -> None:
        self.name, self._target, self.runner, self.settings = name, target, runner, settings
        self.stage = "waiting"
        self.estimate = ""
        self.boots: list[str] = []
        self.unconfirmed: Sequence[TwinRegression] = ()
        self.losses: list[TwinRegression] = []
        self.compared: set[str] = set()
        self.logged_in = False
        self.assessment: RecoveryAssessment | None = None
        self.screenshot: Path | None = None
        self.emulator: QemuInstallation | None = None
        self.kernel: generic_kernel.GenericArm64Kernel | None = None
        self.cache: DiskBlockCache | None = None
        self.guests: RunningGuestReader | None = None
        self.booted_guests: list[str] = []
        self.guest_gaps: dict[str, Sequence[str]] = {}
        self.tolerated: Sequence[TwinRegression] = ()
        self.repaired: tuple[TwinRegression, ...] = ()
        self.races: RaceTestResult | None = None
        self.last = TwinBootResult(logged_in=False)
        self._created = time.monotonic()
        self._began: float | None = None
        self._ended: float | None = None
        self._running = ExitStack()
        self._passphrases: dict[str, str] = {}

    @cached_property
    def caches(self) -> stored.OpenBlockCaches:
        """The disk blocks of this twin, and of its guests' twins."""
        return stored.OpenBlockCaches(self.settings.records, self.settings.keep_blocks)

    @property
    def seconds(self) -> float:
        """How long it has run."""
        return (self._ended or time.monotonic()) - self._began if self._began else 0.0

    def run(self) -> None:
        """Boot and compare. Whatever prevents that becomes an unproven loss."""
        try:
            self._run()
        except (Unproven, DriverError, OSError) as error:
            lack = TwinLimitation(str(error).removeprefix(f"{self.name}: "))
            what = "the twin's test did not finish" if self.boots else "no twin was booted"
            self.losses.append(TwinRegression(BOOTS, "trial", what, lack=lack))
            self.compared.clear()
        finally:
            self._ended = time.monotonic()
            self.stage = "done"

    def _run(self) -> None:
        self.stage = "reading the host"
        settings, host = self.settings, self._describe()
        if not host.segments:
            raise Unproven("the host has no address on a wired NIC, and a twin has no Wi-Fi")
        qemu = self.emulator = settings.find_emulator(host.architecture)
        if host.architecture == ARM:
            generic_kernel.root_device(host)
            self.kernel = generic_kernel.find(self._report)
        duration_record = settings.records / f"{self.name}.seconds"
        self.estimate = describe_estimate(duration_record, kvm=qemu.kvm)
        memory_mib = settings.resources.memory_for(host)
        self.stage = "waiting"
        with settings.resources.reserve(memory_mib), ExitStack() as stack:
            self._began, self.stage = time.monotonic(), "reading the host"
            self._host, self.expected = host, self._read_host(host)
            assert self.guests is not None
            self.cache = stack.enter_context(self._open_disks(host))
            stack.enter_context(self._running)
            self._plan = self._plan_for(self._with_network(host), qemu, memory_mib)
            self._try()
            if self.last.logged_in:
                save_duration(duration_record, self.seconds)
            self.logged_in, self.assessment = self.last.logged_in, self.last.assessment
            if REBOOTS in self.compared:
                self.expected.live.remember(self.losses, self.assessment)
            self._try_change()
            self.losses += [*self.guests.gaps(self.losses), *self._differences()]
            if settings.find_races is not None:
                settings.find_races(self)
            self.caches.store(self.name)
            self._visit()
        if self.logged_in and settings.boot_guests is not None:
            self.losses += [*settings.boot_guests(self)]
        self.guest_gaps |= self.guests.uncompared
        self.losses, self.tolerated = split_tolerated(self.losses, self.expected.baseline)

    def _with_network(self, host: HostHardwareProfile) -> HostHardwareProfile:
        """Add what the twin's gateway must offer: the guests' leases, and the host's DNS."""
        assert self.guests is not None
        state = self.expected.baseline.state
        return replace(
            host,
            segments=(*host.segments, *self.guests.segments),
            search_domains=state.clients.value.host.settings.search if state.clients.value else (),
            dns_replies=recorded_replies(state),
        )

    def _visit(self) -> None:
        """Hand the twin to the user, whose time does not count."""
        if self.settings.visit is not None and self._began is not None:
            self._ended = time.monotonic()
            with suppress(Unproven, DriverError):  # the result stands
                self.settings.visit(self)
            self._began, self._ended = self._began + time.monotonic() - self._ended, None

    def _plan_for(
        self, host: HostHardwareProfile, qemu: QemuInstallation, memory_mib: int
    ) -> TwinVmSpec:
        assert self.cache is not None
        uefi = host.efi is not None and self.kernel is None
        return TwinVmSpec(
            host=host,
            emulator=qemu,
            devices=hardware.devices(host, boot_order(self.cache)),
            memory_mib=memory_mib,
            cpus=self.settings.resources.cpus,
            firmware=emulator.uefi_firmware(self._report) if uefi else None,
            kernel=self.kernel,
        )

    def _report(self, stage: str) -> None:
        self.stage = f"boot {len(self.boots)} ({self.boots[-1]}): {stage}" if self.boots else stage

    # --- The host.

    def _describe(self) -> HostHardwareProfile:
        return describe(self.runner, self.name)

    def _read_host(self, host: HostHardwareProfile) -> TwinBootExpectations:
        inventory, login = self.settings.inventory, host.login
        addresses = [str(own.ip) for segment in host.segments for own in segment.addresses]
        same_path = login is not None and login.server in addresses
        ipv4_first = sorted(addresses, key=lambda address: ":" in address)
        address = login.server if login and same_path else ipv4_first[0]
        port = login.port if login else self._target.port
        if not self.boots:  # later reads must remember which requests the host has refused
            is_direct = self._target.jump is None and self._target.address == address
            outside = ExternalHostConnector(DirectSocketTransport(), address) if is_direct else None
            self._states = BootStateReader(
                HostStateReader(self.runner, self.name, inventory.compare, outside=outside)
            )
        node = inventory.nodes.get(self.name)
        budget_s = max(LEAST_BOOT_S, 2 * node.boot_budget if node else 0)
        kvm = self.emulator is not None and self.emulator.kvm
        state = self._read_baseline()
        baseline = MachineBaseline(self.name, state, host, inventory)
        self.guests = self.guests or RunningGuestReader(self.runner, baseline)
        return TwinBootExpectations(
            name=self.name,
            target=self._target,
            address=address,
            port=port,
            same_path=same_path,
            baseline=baseline,
            guests=self.guests,
            live=LiveHostFacts.read(self.runner, self.name, state, self.settings.records),
            probes=[*probes.declared(inventory, addresses, self.settings.authorities)],
            warm_up_s=min(judge.WARM_UP_S, node.boot_budget if node else judge.WARM_UP_S),
            hold_s=inventory.hold,
            timeout_s=paced(budget_s) * (1 if kvm else EMULATION_FACTOR),
        )

    def _read_baseline(self) -> HostState:
        known = self.settings.states.get(self.name)
        if known is not None and not self.boots and time.monotonic() - self._created < FRESH_S:
            state = self._states.adopt_baseline(known)
        else:
            state = self._states.read_baseline()
        checks = self.settings.failed_checks.get(self.name, ())
        return state.model_copy(update={"failed_checks": checks})

    def _sync(self) -> None:
        """Flush the host's page cache, so that its disks have the latest changes."""
        self.runner.run(self.name, "sync", timeout_s=SYNC_S)

    def _open_disks(self, host: HostHardwareProfile) -> AbstractContextManager[DiskBlockCache]:
        return self.open_files([f"/dev/{disk.name}" for disk in host.disks], host.disks, self.name)

    def open_files(
        self, paths: Sequence[str], files: Sequence[HostDisk], record: str
    ) -> AbstractContextManager[DiskBlockCache]:
        """Open disks or images of the host for reading; ``record`` names what is stored of them."""
        self._sync()
        stream = partial(self.runner.stream, self.name, timeout_s=CONNECT_S)
        cache = DiskBlockCache(RemoteDiskReader(stream, paths), files, self.settings.limit)
        return self.caches.using(cache, record)

    # --- The boots.

    def _try(self) -> None:
        self.losses = boot_until_confirmed(self._power_on)
        if not self.last.logged_in:
            self.compared = {BOOTS} if all(it.check != BOOTS for it in self.losses) else set()
            return
        self.compared = {BOOTS, LOGIN, COMPLETE, RESEMBLES, UNCHANGED}
        self.compared |= self.expected.baseline.checks
        if self.expected.probes:
            self.compared.add(SERVICES)
        if judge.needs_clean_reboot(self.losses):
            after_reboot = boot_until_confirmed(self.reboot, known=self.losses)
            self.compared.add(REBOOTS)
            self.losses = judge.judge_trial(
                self.losses, after_reboot, logged_in=self.last.logged_in
            )

    def _try_change(self) -> None:
        """Change the running twin and add what that loses. A subclass overrides this."""

    def _power_on(self) -> TwinBootResult:
        """Boot a fresh twin. A second one starts from the host as it is now."""
        assert self.cache is not None
        self._running.close()
        newer = None
        if self.boots:
            failures = [loss for loss in self.last.losses if loss.lack is None]
            self.unconfirmed = self.unconfirmed or failures
            self.stage = "fetching the disk blocks that changed on the host"
            self._sync()
            self.cache.refresh()
            # This boot reads mostly cached blocks, so the host has time to be read meanwhile.
            newer = in_background(partial(self._read_host, self._host))
        self.machine = self._running.enter_context(TwinVm(self._plan, self.cache))
        outcome = self.follow("power cut", newer)
        if newer is not None:
            self.expected = newer.result()
        if self._plan.has_basic_cpu and any(it.lack == OTHER_PROCESSOR for it in outcome.losses):
            self._plan = replace(self._plan, full_cpu=True)
            return self._power_on()
        return outcome

    def reboot(self) -> TwinBootResult:
        """Reboot the running twin and compare it. One without a login is reset."""
        if not self.last.logged_in:
            self.machine.restart()
            return self.follow("reboot")
        self.stage = f"shutting down for boot {len(self.boots) + 1}"
        stuck = self.new_boot().reboot()
        return self.follow("reboot") if stuck is None else self._record(stuck)

    def follow(
        self, kind: str, newer: Future[TwinBootExpectations] | None = None
    ) -> TwinBootResult:
        """Follow the boot that has just begun. ``TwinBootWatcher.follow`` describes ``newer``."""
        self.boots.append(kind)
        assert self.cache is not None
        before_s = self.cache.waited_s
        outcome = self.new_boot().follow(newer)
        return self._record(replace(outcome, waited_s=self.cache.waited_s - before_s))

    def new_boot(self) -> TwinBootWatcher:
        """Return a follower of the twin's present boot."""
        return TwinBootWatcher(self.machine, self.expected, self._report, self.passphrase_source())

    def passphrase_source(self) -> Callable[[str], str]:
        """Return a function that answers the prompts of one boot, asking the user only once."""
        tried: set[str] = set()

        def passphrase(prompt: str) -> str:
            if prompt in tried or prompt not in self._passphrases:
                self._passphrases[prompt] = self.settings.passphrase(self.name, prompt) or ""
            tried.add(prompt)
            return self._passphrases[prompt]

        return passphrase

    @contextmanager
    def session(self) -> Iterator[TwinSshSession]:
        """Log in to the twin. A modification never uses the runner of the real host."""
        machine = self.machine
        with closing(SshRunner({self.name: twin_target(machine, self.expected)})) as runner:
            yield TwinSshSession(
                runner,
                self.name,
                self._target.address,
                report=lambda stage: setattr(self, "stage", stage),
                has_stopped=machine.has_stopped,
                slowness=1 if machine.plan.emulator.kvm else EMULATION_FACTOR,
            )

    def _record(self, outcome: TwinBootResult) -> TwinBootResult:
        self.last = outcome
        self.screenshot = self.save_screenshot(outcome, self.name) or self.screenshot
        return outcome

    def save_screenshot(self, outcome: TwinBootResult, record: str) -> Path | None:
        """Write the screen of a twin that got stuck, and return the file."""
        with suppress(OSError):  # the console's text is in the finding
            if outcome.screenshot:
                file = self.settings.records / f"{record}.png"
                private_directory(file.parent)
                write_private(file, screen.to_png(outcome.screenshot))
                return file
        return None

    def _differences(self) -> Iterator[TwinRegression]:
        """Yield what this twin could not show about its host."""
        host = self._plan.host
        gaps = {}
        if self.kernel is not None:
            gaps["the host's boot loader, kernel or initrd"] = "an arm64 twin has a generic kernel"
        if disks := self._plan.devices.other_controllers:
            drivers = ", ".join(sorted({disk.driver or disk.name for disk in disks}))
            gaps[f"the initrd's driver for the disk controller ({drivers})"] = (
                "QEMU cannot emulate it"
            )
        for path in hardware.lost_disk_names(host):
            gaps[f"the use of {path}"] = "this disk has another name in the twin"
        if (host.efi or {}).get("SecureBoot") == b"\1":
            gaps["Secure Boot"] = "the twin's firmware does not check signatures"
        if self._target.jump is not None or self._target.address != self.expected.address:
            gaps["whether the host's ports are reachable"] = (
                "this computer has no direct route to the host"
            )
        answers = self.expected.baseline.state.answers
        if error_kind(answers) in (StateReadErrorKind.UNAVAILABLE, StateReadErrorKind.NOT_READ):
            gaps["whether the services keep their answers and data"] = error_reason(answers)
        for what, reason in gaps.items():
            yield TwinRegression(
                RESEMBLES, what, f"{what} was not tested", lack=TwinLimitation(reason, minor=True)
            )


def boot_order(cache: DiskBlockCache) -> list[int]:
    """Order the disks for a BIOS: those with boot code first, and among them that of /boot."""

    def rank(index: int) -> tuple[bool, int]:
        for future in cache.request(index, 0, 512):
            future.result()
        sector = cache.read(index, 0, 512)
        has_code = sector[510:] == b"\x55\xaa" and len(sector[:440].strip(b"\0")) > 100
        return not has_code, cache.disks[index].boot_rank

    return sorted(range(len(cache.disks)), key=rank)


def boot_until_confirmed(
    boot: Callable[[], TwinBootResult], known: Sequence[TwinRegression] = ()
) -> list[TwinRegression]:
    """Boot until two boots agree, and return the losses. ``known`` failures need only one boot."""
    confirmed = {loss.key for loss in known if loss.lack is None}
    boots: list[dict[tuple[str, str], TwinRegression]] = []
    excused: dict[tuple[str, str], TwinRegression] = {}
    waited_s = 0.0
    while not boots or judge.needs_another_boot(boots, confirmed):
        outcome = boot()
        losses = {loss.key: loss for loss in outcome.losses}
        if boots and outcome.logged_in:
            excused |= judge.excuse_stalled_boot(boots[-1], waited_s, losses, outcome.waited_s)
            boots[-1] = {key: it for key, it in boots[-1].items() if key not in excused}
        boots.append(losses)
        waited_s = outcome.waited_s
    return [*judge.confirm(boots, confirmed).values(), *excused.values()]


def describe_estimate(record: Path, *, kvm: bool) -> str:
    """Return the expected duration, without that of an upgrade, a change, races or guests."""
    with suppress(OSError, ValueError):
        minutes = ceil(int(record.read_text()) / 60)
        return f"about {minutes} min to boot and compare, as for its last twin"
    usual = "a few minutes" if kvm else "3 to 25 min without KVM"
    return f"usually {usual} to boot and compare"


def save_duration(record: Path, seconds: float) -> None:
    """Store a twin's duration for the next estimate."""
    with suppress(OSError):  # the next estimate is then only rougher
        private_directory(record.parent)
        write_private(record, f"{seconds:.0f}\n")
