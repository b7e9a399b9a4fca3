"""The accumulator to which each subject adds its differences."""

import shlex
from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from blackstart.model.faults.internet_cut import InternetCut
from blackstart.model.network.address_map import address_map
from blackstart.model.results.fixes import Fix
from blackstart.model.site.inventory import Inventory
from blackstart.observe.hoststate.changes import (
    ANY_CONTAINER,
    StateRegression,
    UncomparedItem,
    join_first_names,
)
from blackstart.observe.hoststate.fault_window import FaultWindow
from blackstart.observe.hoststate.kubernetes.model import ENGINE
from blackstart.observe.hoststate.model import LONGEST_BOOT_S, HostState
lazy from blackstart.model.repairs.containers import control_containers


@dataclass(frozen=True, slots=True)
class OfflineScope:
    """The circumstances of a state that was read while a host had no internet.

    Attributes:
        domains: The site's own domains.
        restarted: The units and containers that the drill has restarted during the cut.
        local_names: The names that pointed into the site before the cut.
    """

    cut: InternetCut
    domains: tuple[str, ...] = ()
    restarted: frozenset[str] = frozenset()
    local_names: frozenset[str] = frozenset()


@dataclass(frozen=True, slots=True)
class StateComparisonOptions:
    """The circumstances of a comparison.

    Attributes:
        isolated: Whether the later state is that of a copy without a network.
        self_contained: The services that logged no network error in an earlier boot of that copy,
            so that its isolation does not explain their errors.
        older: Whether the later state is that of a backup, which may hold less data.
        omit: The parts that the caller judges in another way.
        floating: The addresses that move between hosts.
        peers: The names of the site's hosts by address, and of its services by ``ADDRESS:PORT``.
        nodes: The node of each guest.
        allows_stops: Whether a deliberate stop by the owner is only a warning.
        labels: How messages refer to the earlier and the later state.
        fault: The drill's fault, if one lies between the states.
        interrupted_jobs: The services of timers that an unclean stop cut off.
        recent_drills: How many seconds before the later state each earlier drill began and ended.
        offline: The cut, if the later state was read during one.
    """

    isolated: bool = False
    older: bool = False
    omit: frozenset[str] = frozenset()
    floating: frozenset[str] = frozenset()
    allows_stops: bool = False
    labels: tuple[str, str] = ("before", "now")
    peers: Mapping[str, str] = field(default_factory=dict, hash=False)
    self_contained: frozenset[str] = frozenset()
    fault: FaultWindow | None = None
    interrupted_jobs: tuple[str, ...] = ()
    nodes: Mapping[str, str] = field(default_factory=dict, hash=False)
    recent_drills: tuple[tuple[float, float], ...] = ()
    offline: OfflineScope | None = None


@dataclass
class HostStateChangesBuilder:
    """Accumulates the result of a comparison; ``fields`` are passed to ``HostStateChanges``.

    The keyword arguments of the methods are fields of ``StateRegression``.
    """

    before: HostState
    after: HostState
    rules: StateComparisonOptions = field(default_factory=StateComparisonOptions)
    fields: dict[str, Any] = field(default_factory=dict)
    notes: list[str] = field(default_factory=list)
    moves: list[str] = field(default_factory=list)
    lost: list[StateRegression] = field(default_factory=list)
    unread: list[StateRegression] = field(default_factory=list)
    pending: list[StateRegression] = field(default_factory=list)
    warnings: list[StateRegression] = field(default_factory=list)
    gaps: list[UncomparedItem] = field(default_factory=list)
    uncompared: list[str] = field(default_factory=list)
    ages: dict[str, float] = field(default_factory=dict)
    counts: Counter[str] = field(default_factory=Counter)

    @property
    def rebooted(self) -> bool:
        """Return whether the two states are from different boots."""
        old, new = self.before.system.value, self.after.system.value
        first, second = self.before.units.value, self.after.units.value
        return bool(old and new and old.boot_id != new.boot_id) or bool(
            first and second and first.started != second.started
        )

    @property
    def booting(self) -> bool:
        """Return whether the later state was read during a boot that may still finish."""
        units = self.after.units.value
        return units is not None and units.booting and units.age_s < LONGEST_BOOT_S

    def add_loss(self, part: str, text: str, fix: str, subject: str = "", **more: Any) -> None:
        """Record a loss."""
        self.lost.append(StateRegression(part=part, text=text, fix=fix, subject=subject, **more))

    def add_restart_loop(self, part: str, text: str, fix: str, subject: str) -> None:
        """Record a unit or container that restarts in a loop."""
        self.add_loss(part, text, fix, subject, looping=True, after="restarts in a loop")

    def add_pending(self, part: str, text: str, subject: str = "", **more: Any) -> None:
        """Record something that only a later comparison can decide."""
        self.pending.append(StateRegression(part=part, text=text, subject=subject, **more))

    def add_missing(self, part: str, text: str, fix: str, subject: str = "", **more: Any) -> None:
        """Record something as missing: a loss, or pending while the system is booting."""
        if self.booting:
            more["final"] = False
            self.add_pending(part, f"{text}, but the system is still booting", subject, **more)
        else:
            self.add_loss(part, text, fix, subject, **more)

    def add_doubt(self, part: str, text: str, subject: str, *, fix: str, **more: Any) -> None:
        """Record an observed sign of a loss, with what would settle it.

        In a twin or a restored backup, the copy itself may explain the sign, so it is a warning.
        """
        if self.rules.isolated or self.rules.older:
            self.add_warning(part, text, subject, fix=fix, **more)
        else:
            self.add_pending(part, text, subject, fix=fix, is_doubt=True, **more)

    def add_warning(self, part: str, text: str, subject: str, *, fix: str, **more: Any) -> None:
        """Record a difference that may be intended, with what the owner should do or check."""
        self.warnings.append(
            StateRegression(part=part, text=text, fix=fix, subject=subject, **more)
        )

    def add_change(self, part: str, text: str, subject: str, **more: Any) -> None:
        """Record a difference that needs no action. A verdict names it, but does not warn."""
        self.add_warning(part, text, subject, fix="", **more)

    def add_unless_maintained(
        self, part: str, text: str, subject: str, *, fix: str, **more: Any
    ) -> None:
        """Record a warning, or only a change if maintenance or an upgrade may have made it."""
        is_maintained = self.rules.allows_stops or self.before.packages.known
        self.add_warning(part, text, subject, fix="" if is_maintained else fix, **more)

    def add_gap(self, owner: str, item: str, reason: str) -> None:
        """Record that an item of a unit or container was not compared."""
        self.gaps.append(UncomparedItem(owner, item, reason))

    def add_note(self, what: str, names: Iterable[str]) -> None:
        """Record a list of harmless differences, unless it is empty."""
        if text := join_first_names(names):
            self.notes.append(f"{what}: {text}")

    def container_command(self, owner: str, verb: str) -> Fix:
        """Return an engine's command for ``container KEY``: ``restart``, or one that only reads."""
        key = owner.removeprefix("container ")
        known = (self.after.engines.value or {}).get(key) or (self.before.engines.value or {}).get(
            key
        )
        engine, name = (known.engine, known.name) if known else ("docker", key)
        for cluster in (self.after.kubernetes.value, self.before.kubernetes.value):
            if cluster and (known is None or engine == ENGINE) and cluster.log_command(key):
                return (
                    cluster.restart_command(key) if verb == "restart" else cluster.log_command(key)
                )
        if verb == "restart":
            fix = control_containers(verb, name, engine=engine)
        else:
            fix = Fix.advice("", f"{engine} {verb} {shlex.quote(name)}")
        if known and known.user:  # root's Podman does not see a rootless container
            login = ["runuser", "-l", "-s", "/bin/sh", known.user, "-c"]
            return fix.wrapped(lambda line: shlex.join([*login, line]))
        return fix

    def is_user_unit(self, owner: str) -> bool:
        """Return whether a service belongs to a user's systemd, and not to that of the system."""
        units = self.before.units.value.units if self.before.units.value else {}
        has_users = any(name.startswith("user@") for name in units)
        return has_users and owner.endswith(".service") and owner not in units

    def log_command(self, owner: str) -> Fix:
        """Return the command that shows the log of a unit or container."""
        if owner.startswith("container "):
            return self.container_command(owner, "logs --tail 50")
        if self.is_user_unit(owner):
            return Fix.advice("", f"journalctl -n 50 {shlex.quote(f'_SYSTEMD_USER_UNIT={owner}')}")
        is_unit = owner.endswith(".service") and owner != ANY_CONTAINER
        command = f"journalctl -b -n 50 -u {shlex.quote(owner)}" if is_unit else "ss -lntup"
        return Fix.advice("", command)


def display_name(owner: str) -> str:
    """Return the name of a unit or container for the start of a message."""
    return owner.removesuffix(".service") or "the host"


def rules_for(
    inventory: Inventory,
    host: str,  # noqa: ARG001
    peers: Mapping[str, str] | None = None,
) -> StateComparisonOptions:
    """Return the rules for a host that stays where it is, as in a drill or an upgrade."""
    return StateComparisonOptions(
        floating=frozenset(str(it.address) for it in inventory.virtual_addresses.values()),
        peers={**address_map(inventory).machines_by_address(), **(peers or {})},
        nodes=address_map(inventory).nodes,
    )
