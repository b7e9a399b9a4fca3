"""Decide what a twin's boots show. These functions use no clock, no ssh and no QEMU."""

import re
from collections.abc import Collection, Hashable, Mapping, Sequence
from dataclasses import dataclass, replace

from blackstart.copies.twin.console import StuckBootState
from blackstart.copies.twin.loss import (
    BOOTS,
    CONTAINERS,
    GUESTS,
    LOGIN,
    NETWORK,
    OTHER_KERNEL,
    PORTS,
    RESEMBLES,
    SERVICES,
    SLOW,
    TwinLimitation,
    TwinRegression,
)
from blackstart.observe.hoststate.changes import RecoveryPendingReason, join_first_names
from blackstart.pace import paced

DEAD_END_S = 8.0
"""How long a dead end must stay on the console. The UEFI shell counts down for five seconds."""
IDLE_AT_PROMPT_S = paced(40.0)
IDLE_S = paced(150.0)
"""Longer than systemd waits for a device or for the network."""
AT_PROMPT_S = paced(240.0)
LOADER_SILENCE_S = paced(60.0)
CALM_S = 10.0
WARM_UP_S = 180.0
"""The longest time for which a service in an idle twin may answer with an error."""
MOST_BOOTS = 3
"""Of each kind: one to find a loss, one to confirm it, and one if the twin spoilt the first."""
STALLED_S = 30.0
"""A boot that waits this long for blocks may hit timeouts, or mix older and newer blocks."""
NO_LOGIN = "no login"
ONCE = TwinLimitation("this failure happened in only one of the twin's boots", transient=True)
STILL_STARTING = TwinLimitation(
    "the service or container was still starting in the twin", transient=True
)
_LEFT_BY_A_POWER_CUT = re.compile(
    r"\bpid|\block|stale|already (running|exists)|unclean|not (cleanly|properly)", re.IGNORECASE
)


# --- Until the login.


@dataclass(frozen=True, slots=True)
class PreLoginObservation:
    """A twin that accepts no login yet. ``TwinConsole`` defines the durations.

    Attributes:
        prompt_s: How long the console has shown a login prompt; ``None`` if it shows none.
        has_loader: Whether the firmware has started a boot loader.
        has_address: Whether the twin answers ARP or neighbour discovery for ``address``.
        refusal: Why the last login failed.
        same_path: Whether ssh reaches the real host at ``address``, too.
        missing_controllers: The drivers of the host's disk controllers that QEMU lacks.
        renamed_nics: The NICs that have another name in the twin.
        missing_nic_drivers: The drivers that QEMU lacks, if the host selects NICs by driver.
    """

    address: str
    port: int
    interface: str
    dead_end: StuckBootState | None = None
    silent_s: float = 0.0
    idle_s: float = 0.0
    calm_s: float = 0.0
    prompt_s: float | None = None
    timed_out: bool = False
    has_loader: bool = True
    has_kernel: bool = True
    has_sent_frames: bool = True
    has_address: bool = True
    refusal: str = "no answer"
    same_path: bool = True
    kvm: bool = True
    generic_kernel: bool = False
    missing_controllers: Sequence[str] = ()
    renamed_nics: Sequence[str] = ()
    missing_nic_drivers: Sequence[str] = ()


def no_login(check: str, text: str, lack: TwinLimitation | None = None) -> TwinRegression:
    """Return the loss of a twin that will not accept a login."""
    return TwinRegression(check, NO_LOGIN, text, final=True, lack=lack)


def classify_boot(twin: PreLoginObservation) -> TwinRegression | None:
    """Return why a boot will not lead to a login, or ``None`` while it still may."""
    if twin.dead_end is not None and twin.silent_s > DEAD_END_S:
        return no_login(BOOTS, twin.dead_end.text, _lack_at_dead_end(twin, twin.dead_end))
    if not twin.has_kernel:
        if twin.has_loader and twin.silent_s > (LOADER_SILENCE_S if twin.kvm else IDLE_S):
            return no_login(BOOTS, "the boot loader hangs")
        return no_login(BOOTS, "no kernel was loaded", SLOW) if twin.timed_out else None
    is_idle = twin.idle_s > (IDLE_S if twin.prompt_s is None else IDLE_AT_PROMPT_S)
    if not is_idle and (twin.prompt_s or 0) > AT_PROMPT_S:
        return classify_unreachable(twin, None if twin.calm_s > CALM_S else SLOW)
    # A boot loader that waits for a key keeps the processor busy.
    if is_idle or (twin.silent_s > 2 * IDLE_S and not twin.has_sent_frames):
        return classify_unreachable(twin, None)
    return classify_unreachable(twin, SLOW) if twin.timed_out else None


def _lack_at_dead_end(twin: PreLoginObservation, dead_end: StuckBootState) -> TwinLimitation | None:
    if twin.generic_kernel and dead_end.before_init:
        return OTHER_KERNEL
    if dead_end.finds_no_disk and twin.missing_controllers:
        return TwinLimitation(
            f"QEMU lacks the disk controller ({', '.join(twin.missing_controllers)})"
        )
    return None


def classify_unreachable(twin: PreLoginObservation, lack: TwinLimitation | None) -> TwinRegression:
    """Return whether a twin without a login has lost ssh, its address or the whole boot."""
    if not twin.same_path:
        lack = lack or TwinLimitation(
            "ssh reaches the real host through a VPN or NAT that the twin lacks"
        )
    if twin.has_address:
        text = f"ssh to {twin.address} port {twin.port} fails: {twin.refusal}"
        return no_login(LOGIN, text, lack)
    if not twin.has_sent_frames and twin.prompt_s is None:
        return no_login(BOOTS, "the boot stops before the network is up", lack)
    if names := ", ".join(twin.renamed_nics):
        lack = lack or TwinLimitation(
            f"the twin cannot give a NIC the name {names}, which it has on the host"
        )
    if drivers := ", ".join(twin.missing_nic_drivers):
        lack = lack or TwinLimitation(
            f"the host selects NICs by driver, and the twin lacks the drivers {drivers}"
        )
    text = f"address {twin.address} does not come up on {twin.interface}, so ssh is lost"
    return no_login(NETWORK, text, lack)


# --- A guest without a login.


@dataclass(frozen=True, slots=True)
class OmittedVmDevices:
    """What a virtual machine has, and its twin lacks.

    Attributes:
        boot_medium: It boots from the network, or from a device that is passed through.
        shares: It mounts directories of its hypervisor.
    """

    boot_medium: bool = False
    pci: bool = False
    usb: bool = False
    shares: bool = False
    tpm: bool = False


@dataclass(frozen=True, slots=True)
class NoLoginTwinObservation:
    """The twin of a guest without a login. Other attributes are as in ``PreLoginObservation``.

    Attributes:
        stopped: How it has ended by itself.
        passphrase: The prompt at which it waits.
        in_boot_sector: Whether the BIOS has read a boot sector, and that has read nothing.
        missing_address: The live guest's address, if the twin lacks it.
        missing: What answers on the live guest and not in the twin.
        has_answered: Whether a port, a declared service or the guest agent answers.
        dropped: The machines that it tried in vain to reach.
    """

    stopped: str = ""
    dead_end: StuckBootState | None = None
    passphrase: str = ""
    silent_s: float = 0.0
    idle_s: float = 0.0
    prompt_s: float | None = None
    timed_out: bool = False
    kvm: bool = True
    has_loader: bool = True
    has_kernel: bool = True
    in_boot_sector: bool = False
    missing_address: str = ""
    missing: Sequence[str] = ()
    has_answered: bool = False
    dropped: Sequence[str] = ()

    @property
    def has_booted(self) -> bool:
        """Whether something shows the end of the boot. An address does not: initrds have one."""
        return self.has_answered or self.prompt_s is not None

    @property
    def is_up(self) -> bool:
        """Whether it has booted, and has everything that the live guest has."""
        is_complete = not (self.missing_address or self.missing)
        return self.has_booted and is_complete and self.dead_end is None


def classify_appliance(
    twin: NoLoginTwinObservation, omitted: OmittedVmDevices
) -> TwinRegression | None:
    """Return why a guest without a login will not serve; ``None`` if it does, or still may."""
    if twin.is_up and not twin.stopped:
        return None
    if not twin.has_kernel:
        medium = omitted.boot_medium and TwinLimitation(
            "the twin lacks the device that the guest boots from"
        )
        return _classify_firmware(twin, medium or None, _lack_of_tpm(omitted))
    devices = None
    if omitted.pci or omitted.shares:
        devices = TwinLimitation("the twin lacks the guest's PCI devices or shared directories")
    if twin.dead_end is not None and (twin.stopped or twin.silent_s > DEAD_END_S):
        return no_login(BOOTS, twin.dead_end.text, devices)
    devices = devices or _lack_of_tpm(omitted)
    if twin.stopped:
        return no_login(BOOTS, f"the system {twin.stopped}", devices)
    return _classify_system(twin, omitted, devices)


def _classify_system(
    twin: NoLoginTwinObservation, omitted: OmittedVmDevices, devices: TwinLimitation | None
) -> TwinRegression | None:
    network = (
        TwinLimitation(f"the twin cannot reach {join_first_names(twin.dropped, 3)}")
        if twin.dropped
        else None
    )
    if twin.passphrase and twin.silent_s > IDLE_AT_PROMPT_S:
        return no_login(BOOTS, "the boot waits for a passphrase", devices or network)
    is_idle = twin.idle_s > (IDLE_AT_PROMPT_S if twin.has_booted else IDLE_S)
    if not (is_idle or twin.timed_out or (twin.prompt_s or 0) > AT_PROMPT_S):
        return None
    lack = devices or (None if is_idle else SLOW)
    if twin.missing_address:
        return no_login(NETWORK, f"address {twin.missing_address} does not come up", lack)
    if twin.missing:
        usb = TwinLimitation("the twin lacks the guest's USB devices") if omitted.usb else None
        return no_login(SERVICES, join_first_names(twin.missing, 3), lack or network or usb)
    unseen = TwinLimitation("it shows no login prompt, and has no guest agent and no known port")
    return no_login(BOOTS, "the end of the boot was not observed", unseen)


def _lack_of_tpm(omitted: OmittedVmDevices) -> TwinLimitation | None:
    return TwinLimitation("the twin lacks the guest's TPM") if omitted.tpm else None


def _classify_firmware(
    twin: NoLoginTwinObservation, medium: TwinLimitation | None, tpm: TwinLimitation | None
) -> TwinRegression | None:
    if twin.dead_end is not None and (twin.stopped or twin.silent_s > DEAD_END_S):
        return no_login(BOOTS, twin.dead_end.text, medium)
    if twin.stopped:
        return no_login(BOOTS, f"the system {twin.stopped} before a kernel is loaded", medium)
    if twin.in_boot_sector and twin.silent_s > 2 * DEAD_END_S:
        return no_login(BOOTS, "the boot sector starts no boot loader", medium)
    if twin.has_loader and twin.silent_s > (LOADER_SILENCE_S if twin.kvm else IDLE_S):
        return no_login(BOOTS, "the boot loader hangs", medium or tpm)
    return no_login(BOOTS, "no kernel was loaded", SLOW) if twin.timed_out else None


# --- After the login.


def status_of(loss: TwinRegression) -> RecoveryPendingReason:
    """Return how the waiting rule treats a loss. What the twin itself lacks cannot return."""
    if loss.pending:
        return RecoveryPendingReason.STARTING
    is_final = (loss.final and not loss.looping) or loss.lack is not None
    return (
        RecoveryPendingReason.FINAL
        if is_final and not may_warm_up(loss)
        else RecoveryPendingReason.MISSING
    )


def item_of(loss: TwinRegression) -> str:
    """Return the key of a loss in the waiting rule, which is also that of its service's age."""
    is_own = loss.problem is not None and loss.problem.subject == loss.subject
    return loss.problem.key if loss.problem and is_own else "/".join(loss.key)


def may_be_late(loss: TwinRegression) -> bool:
    """Return whether a loss may end in a busy twin although systemd has finished the boot."""
    is_server = loss.check in (PORTS, SERVICES, CONTAINERS, GUESTS)
    if loss.problem is not None and loss.problem.part in ("firewall", "databases"):
        is_server = not loss.problem.before  # otherwise it was read, and differs
    return is_server and not loss.final and loss.lack is None


def may_warm_up(loss: TwinRegression) -> bool:
    """Return whether a loss may end even in an idle twin, because its service is starting."""
    part = loss.problem.part if loss.problem else ""
    return part == "workloads" or (part in ("answers", "guests") and may_be_late(loss))


def excuse_late(loss: TwinRegression, *, slow: bool) -> TwinRegression:
    """Make a loss unproven if it was still starting, or may have been in a ``slow`` twin."""
    if loss.pending and loss.lack is None:
        return replace(loss, lack=STILL_STARTING)
    return replace(loss, lack=SLOW) if slow and may_be_late(loss) else loss


# --- Several boots.


def _failures[K: Hashable](boot: Mapping[K, TwinRegression]) -> set[K]:
    return {key for key, loss in boot.items() if loss.lack is None}


def _confirmed[K: Hashable](
    boots: Sequence[Mapping[K, TwinRegression]], known: Collection[K]
) -> set[K]:
    failures = _failures(boots[-1])
    earlier = _failures(boots[-2]) if len(boots) > 1 else set()
    # In a race, such as for a port, each boot may lose something else.
    return failures if earlier - failures else failures & {*earlier, *known}


def excuse_stalled_boot[K: Hashable](
    boot: Mapping[K, TwinRegression],
    waited_s: float,
    following: Collection[K],
    following_waited_s: float,
) -> dict[K, TwinRegression]:
    """Return a warning for each failure that occurred only while the twin waited for blocks.

    The warning has a key of its own, so that it hides no later failure of the same service.
    """
    if waited_s < STALLED_S or following_waited_s > waited_s / 2:
        return {}
    reason = f"that boot waited {waited_s:.0f} s for the host's disks, and the next did not fail"
    return {
        key: TwinRegression(
            RESEMBLES,
            f"{loss.check}/{loss.subject}",
            f"in one boot, {loss.explanation}",
            evidence=loss.evidence,
            lack=TwinLimitation(reason, minor=True),
        )
        for key, loss in boot.items()
        if loss.lack is None and key not in following
    }


def needs_another_boot[K: Hashable](
    boots: Sequence[Mapping[K, TwinRegression]], known: Collection[K] = ()
) -> bool:
    """Return whether a failure is not confirmed yet, or the twin spoilt its only boot."""
    confirmed = _confirmed(boots, known)
    if len(boots) == 1:
        is_spoilt = any(loss.lack and loss.lack.transient for loss in boots[0].values())
        return is_spoilt or _failures(boots[0]) != confirmed
    return len(boots) < MOST_BOOTS and bool(_failures(boots[-1])) and not confirmed


def confirm[K: Hashable](
    boots: Sequence[Mapping[K, TwinRegression]], known: Collection[K] = ()
) -> dict[K, TwinRegression]:
    """Return the losses of several boots. A failure that only one of them showed is unproven.

    The failures in ``known`` are confirmed already.
    """
    confirmed = _confirmed(boots, known)
    earlier = {key: it for boot in boots[:-1] for key, it in boot.items() if it.lack is None}
    return {
        key: loss if loss.lack or key in confirmed else replace(loss, lack=ONCE)
        for key, loss in {**earlier, **boots[-1]}.items()
    }


def needs_clean_reboot(power_cut: Sequence[TwinRegression]) -> bool:
    """Return whether a clean reboot can change the verdict that these losses lead to.

    It cannot if one failure has a known reason that a power cut does not explain.
    """
    failures = (loss for loss in power_cut if loss.lack is None and loss.check != BOOTS)
    return all(_LEFT_BY_A_POWER_CUT.search(it.cause) for it in failures if it.cause or it.fix)


def judge_trial(
    power_cut: Sequence[TwinRegression], reboot: Sequence[TwinRegression], *, logged_in: bool
) -> list[TwinRegression]:
    """Combine the losses of both kinds of boot; ``logged_in`` refers to the clean reboot."""
    after_cut = {loss.key: loss for loss in power_cut}
    after_reboot = {loss.key for loss in reboot}
    losses = [
        it
        if it.check == RESEMBLES
        else replace(it, power_cut_only=logged_in and it.key not in after_reboot)
        for it in power_cut
    ]
    return losses + [
        replace(loss, text=f"after a clean reboot, {loss.text}")
        for loss in reboot
        if loss.key not in after_cut or (after_cut[loss.key].lack and not loss.lack)
    ]
