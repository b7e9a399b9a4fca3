"""What a twin can lose, and the checks under which that is reported."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from blackstart.model.site.inventory import Tolerance
from blackstart.observe.hoststate.changes import StateRegression
from blackstart.observe.hoststate.model import HostState

BOOTS, LOGIN, REBOOTS = "twin_boots", "twin_accepts_login", "twin_reboots"
UNITS, PORTS, CONTAINERS = "twin_runs_units", "twin_opens_ports", "twin_runs_containers"
MOUNTS, NETWORK, MODULES = "twin_has_mounts", "twin_has_addresses", "twin_has_modules"
SERVICES, COMPLETE, RESEMBLES = "twin_serves", "twin_lacks_nothing", "twin_resembles_host"
GUESTS, DATA, RULES = "twin_runs_guests", "twin_has_data", "twin_has_network_settings"
CUSTOM, UNCHANGED = "twin_matches_custom_subjects", "twin_has_no_other_changes"
CLAIMS: Mapping[str, str] = {
    BOOTS: "A twin boots from the host's disks, as after a power cut.",
    LOGIN: "The twin accepts blackstart's ssh login at the host's address, with the host's key.",
    UNITS: "Every unit that runs on the host runs in its twin, and no other unit has failed.",
    PORTS: "The twin listens on the host's ports, and they are as reachable as the host's.",
    CONTAINERS: "Every container that runs on the host runs in its twin, and is as healthy.",
    MOUNTS: "The twin mounts the host's file systems.",
    NETWORK: "The twin has the host's addresses and routes.",
    MODULES: "The kernel that the twin boots has the modules that the host uses.",
    GUESTS: "The twin starts every guest that runs on the host, and each virtual machine boots.",
    SERVICES: "The twin's services answer and behave as the host's do, and as declared.",
    DATA: "The twin's services and containers have the host's databases and files.",
    RULES: "The twin has the host's firewall, sysctls, WireGuard peers, resolvers and MTUs.",
    CUSTOM: "The scripts of `compare.subjects` print the same on the host and in its twin.",
    UNCHANGED: "The twin has no other difference from its host, such as another page or image.",
    REBOOTS: "The twin shuts down and boots again.",
    COMPLETE: "The twin has everything that the host's services need.",
    RESEMBLES: "The twin has the host's kind of hardware and firmware.",
}
UPGRADE_INSTALLS, UPGRADE_BOOTS = "twin_upgrade_installs", "twin_upgrade_boots"
UPGRADE_KEEPS = "twin_upgrade_loses_nothing"
UPGRADE_CLAIMS: Mapping[str, str] = {
    UPGRADE_INSTALLS: "The pending packages install in the twin, and their scripts succeed.",
    UPGRADE_BOOTS: "The upgraded twin boots and accepts blackstart's ssh login.",
    UPGRADE_KEEPS: "Everything that worked in the twin before the upgrade works after it.",
}
"""The checks of ``--before upgrade``."""


@dataclass(frozen=True, slots=True)
class TwinLimitation:
    """Why a loss may be the twin's own and not the host's.

    Attributes:
        transient: Whether another boot may not have it.
        minor: Whether it only concerns a helper of the hardware, which serves nobody.
    """

    reason: str
    transient: bool = False
    minor: bool = False


TORN = TwinLimitation("the host changed disk blocks while the twin read them", transient=True)
SLOW = TwinLimitation("this computer may be too slow for the twin", transient=True)
NO_NETWORK = TwinLimitation("the twin cannot reach the internet or other machines")
NO_HARDWARE = TwinLimitation("the twin lacks the host's hardware")
OTHER_KERNEL = TwinLimitation("the twin runs a generic kernel, not the host's")
NO_NAS = TwinLimitation("the twin cannot reach a file server")
NO_PEERS = TwinLimitation("the twin has no Wi-Fi, no VPN peer and no cluster")


@dataclass(frozen=True, slots=True)
class TwinRegression:
    """Something that works on the host and not in its twin.

    Attributes:
        subject: The unit, port, container, mount point or address.
        unit: The unit whose journal may show the cause.
        fix: The removal of a cause that the host's state already shows, such as a disabled unit.
        advice: The fix for a cause that only the boot has shown.
        pending: Whether it is still starting.
        final: Whether waiting cannot bring it back.
        looping: Whether it restarts in a loop, which keeps the twin busy.
        cause: The line of the evidence that best explains it.
        lack: Why it proves nothing about the host.
        power_cut_only: Whether a clean reboot brought it back.
        problem: What the comparison of the states found, with its ``consequences``.
        host: The host or guest whose states were compared.
        item: Its name in ``accept:``. This, ``path`` and ``services`` are as in
            ``RecoveryItemResult``.
        expired: The ``tolerate:`` entry that covered it until it expired.
        state: The twin's state in which it was found.
        predicted_by: The checks that have failed for the same item on the host.
    """

    check: str
    subject: str
    text: str
    unit: str = ""
    fix: str = ""
    pending: bool = False
    final: bool = False
    looping: bool = False
    cause: str = ""
    evidence: tuple[str, ...] = ()
    lack: TwinLimitation | None = None
    power_cut_only: bool = False
    problem: StateRegression | None = None
    consequences: tuple[StateRegression, ...] = ()
    host: str = ""
    item: str = ""
    path: str | None = None
    services: tuple[str, ...] = ()
    expired: Tolerance | None = None
    state: HostState | None = field(default=None, compare=False, repr=False)
    advice: str = ""
    predicted_by: tuple[str, ...] = ()

    @property
    def key(self) -> tuple[str, str]:
        """Its identity across boots."""
        return self.check, self.subject

    @property
    def explanation(self) -> str:
        """Its text, followed by the cause."""
        if self.cause and self.problem is None:
            return f"{self.text} ({self.cause})"
        separator = " " if self.cause.startswith("(") else ": "
        return f"{self.text}{separator}{self.cause}" if self.cause else self.text
