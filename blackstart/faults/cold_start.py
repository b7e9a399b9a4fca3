"""Whole-site cold start: every machine loses its power and gets it back, storage last.

No target can undo this, because all are off. So each machine has a witness: its own controller,
which cuts the power and restores it by its timer, in one command. Where a controller has no timer,
a person must attend, and the harness sends the second command. Storage comes back last because that
is the worst order: every hypervisor boots and wants its mounts while the storage is still off.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from blackstart.drivers.base import Site
from blackstart.drivers.time import wait_for
from blackstart.errors import DriverError, Rejected
from blackstart.faults.base import Plan, Proof, Reversibility
from blackstart.faults.reboot import BITE_WINDOW_S, Sighting, look_at
from blackstart.invocation import program
from blackstart.model.inventory import Inventory, NfsMount
from blackstart.model.subjects import subject
from blackstart.pace import paced

# --- Watches machines that lose their power: were they off, and did they boot again?
#
# Neither an accepted command nor a controller's word is a proof; a new boot id is. Whether the
# machine was seen off distinguishes a power cut from a reboot.

POLL_S = 2.0
LATE_S = paced(30.0)
"""Seconds after its time at which a machine that is still off will not come back."""


@dataclass
class PowerLossWatch:
    """Watches ``plan.nodes_down`` from now on.

    Machines whose controller has no timer are switched on when their time is over, and added to
    ``switched_on``.
    """

    site: Site
    plan: Plan
    switched_on: set[str]
    _began: float = 0.0
    _was_off: set[str] = field(default_factory=set)
    _power_restored: set[str] = field(default_factory=set)
    _confirmed: dict[str, str] = field(default_factory=dict)

    def proof(self) -> Proof:
        """Wait until the fault has an effect on every machine, or certainly has none on one.

        Raises ``DriverError`` when a machine that the harness must switch on does not start.
        """
        self._began = self.site.clock.monotonic()
        budgets = self.plan.parameters["boot_budget_s"]
        bound = max(self._time(host) + budgets[host] for host in self.plan.nodes_down)
        proof = wait_for(self.site.clock, self._look, bound_s=bound, poll_s=POLL_S)
        left = ", ".join(host for host in self.plan.nodes_down if host not in self._confirmed)
        return proof or Proof(False, f"no new boot within {bound:.0f} s: {left}")

    def _look(self) -> Proof | None:
        wrong = [
            self._look_at(host) for host in self.plan.nodes_down if host not in self._confirmed
        ]
        said = "; ".join(text for text in wrong if text is not None)
        if said:
            return Proof(False, said)
        if len(self._confirmed) < len(self.plan.nodes_down):
            return None
        return Proof(True, "; ".join(self._confirmed.values()))

    def _look_at(self, host: str) -> str | None:
        """Why the fault will have no effect on a machine; ``None`` while it may, or once it has."""
        passed = self.site.clock.monotonic() - self._began
        if self._is_off(host):
            return self._still_off(host, passed)
        before = self.plan.prior["boot_id"][host]
        try:
            seen = look_at(self.site, host)
        except DriverError:
            self.site.runner.forget(host)
            return None
        if seen.boot_id != before:
            off = "seen off" if host in self._was_off else "not seen off"
            by = self._by_whom(host)
            self._confirmed[host] = (
                f"{host}: {off}, on by {by}, boot id {before} became {seen.boot_id}"
            )
        elif host in self._was_off:
            return f"{host}: its controller said off, and it runs on with boot id {before}"
        elif passed > BITE_WINDOW_S:
            return f"{host} runs on with boot id {before} {passed:.0f} s after its power was cut"
        return None

    def _is_off(self, host: str) -> bool:
        """The controller's state, until it has said off and then on."""
        if host in self._power_restored:
            return False
        try:
            state = self.site.power.state(host)
        except DriverError:
            return False
        if state == "off":
            self._was_off.add(host)
        elif host in self._was_off:
            self._power_restored.add(host)
        return state == "off"

    def _still_off(self, host: str, passed: float) -> str | None:
        ours = self.plan.parameters["back_on_by"][host] == "command"
        if ours and passed >= self._time(host) and host not in self.switched_on:
            self.site.power.power_on(host)
            self.switched_on.add(host)
            return None
        if passed < self._time(host) + LATE_S:
            return None
        return (
            f"{host} is off {passed:.0f} s after its power was cut for {self._time(host):.0f} s: "
            "nothing has switched it on again, and it has not come back by itself"
        )

    def _by_whom(self, host: str) -> str:
        if host in self.switched_on:
            return "the harness"
        timed = self.plan.parameters["back_on_by"][host] == "timer"
        return "its controller's timer" if timed else "something else"

    def _time(self, host: str) -> float:
        """Seconds for which a machine is without power on purpose."""
        return float(self.plan.parameters["off_s"][host])


# --- Whole-site cold start: every machine loses its power and gets it back, storage last.


@dataclass(slots=True)
class ColdStart:
    """Every machine of the site ``target`` at once.

    All are without power for ``off_s`` seconds, storage for ``nas_later_s`` more. ``switched_on``
    are the machines that this process had to switch on.
    """

    target: str
    off_s: float = 30.0
    nas_later_s: float = 120.0
    switched_on: set[str] = field(default_factory=set, init=False)

    @property
    def name(self) -> str:
        """``cold-start``; every machine must consent to it."""
        return "cold-start"

    def plan(self, site: Site) -> Plan:
        """Remember every boot id, and ask every controller what would switch it on again.

        Raises ``DriverError`` when a machine cannot be read. A machine that nothing could switch on
        again is recorded, and a guard refuses for it.
        """
        inventory, machines = site.inventory, in_order(site.inventory)
        back_on_by, unwitnessed = _witnesses(site, machines)
        held = all(by == "timer" for by in back_on_by.values()) and not unwitnessed
        return Plan(
            fault=self.name,
            target=self.target,
            reversibility=Reversibility.SELF_HEALING if held else Reversibility.IRREVERSIBLE,
            blast_radius=(*machines, *inventory.guests, *_mounts(inventory)),
            rescue=tuple(on_by_hand(inventory, host) for host in reversed(machines)),
            needs_out_of_band=True,
            nodes_down=machines,
            consents=machines,
            parameters={
                "off_s": {host: self._off_s(inventory, host) for host in machines},
                "boot_budget_s": {host: inventory.nodes[host].boot_budget for host in machines},
                "back_on_by": back_on_by,
                "unwitnessed": unwitnessed,
            },
            prior={
                "boot_id": {host: look_at(site, host).boot_id for host in machines},
                "restore_policy": {host: _restore_policy(site, host) for host in machines},
            },
            off_s=self.off_s,
            later_s=self._later_s(inventory),
        )

    def _off_s(self, inventory: Inventory, host: str) -> float:
        return self.off_s + (self.nas_later_s if _is_storage(inventory, host) else 0.0)

    def _later_s(self, inventory: Inventory) -> Mapping[str, float]:
        """What stays down longer than the rest on purpose: storage and its mounts."""
        stores = [host for host in inventory.nodes if _is_storage(inventory, host)]
        late = [subject("node", host) for host in stores]
        late += [name for name, mount in _mounts(inventory).items() if mount.server in stores]
        return dict.fromkeys(late, self.nas_later_s)

    def inject(self, site: Site, plan: Plan) -> None:
        """One command for each machine, each complete in itself.

        If the harness dies in between, some machines come back by their timers and the others were
        never off. Raises ``DriverError`` when a command failed, and ``Rejected`` when they took so
        long that the machines were never all off at once.
        """
        if plan.parameters["unwitnessed"]:
            raise Rejected(f"no witness for {', '.join(plan.parameters['unwitnessed'])}")
        began = site.clock.monotonic()
        off_s: Mapping[str, float] = plan.parameters["off_s"]
        for host in plan.nodes_down:
            if plan.parameters["back_on_by"][host] == "timer":
                site.power.off_for(host, off_s[host])
            else:
                site.power.off(host)
        took_s = site.clock.monotonic() - began
        if took_s >= min(off_s.values()):
            raise Rejected(
                f"switching everything off took {took_s:.0f} s: the first machine was back "
                "before the last one went, which is not a cold start"
            )

    def prove_active(self, site: Site, plan: Plan) -> Proof:
        """Every machine was off and has a new boot id, within its time without power plus its boot
        budget (seconds). The proof names each machine without an effect.
        """
        return PowerLossWatch(site, plan, self.switched_on).proof()

    def revert(self, site: Site, plan: Plan) -> None:
        """Switch on what is still off, storage first: the only change that can remain.

        A failure does not stop the next one. Raises ``Rejected`` with all failures.
        """
        wrong: list[str] = []
        for host in reversed(plan.nodes_down):
            try:
                if site.power.state(host) == "off":
                    site.power.power_on(host)
                    self.switched_on.add(host)
            except DriverError as error:
                wrong.append(str(error))
        if wrong:
            raise Rejected("; ".join(wrong))

    def prove_reverted(self, site: Site, plan: Plan) -> Proof:
        """Every controller says on, and every boot has ended, within the longest boot budget."""
        booted: dict[str, Sighting] = {}
        waits: dict[str, str] = {}

        def all_booted() -> tuple[()] | None:
            for host in plan.nodes_down:
                if host in booted:
                    continue
                try:
                    power, seen = site.power.state(host), look_at(site, host)
                except DriverError as error:
                    site.runner.forget(host)
                    waits[host] = str(error)
                    continue
                waits[host] = f"{host}: power {power}, systemd says {seen.state}"
                if power == "on" and seen.settled:
                    booted[host] = seen
            return () if len(booted) == len(plan.nodes_down) else None

        bound = max(plan.parameters["boot_budget_s"].values())
        if wait_for(site.clock, all_booted, bound_s=bound, poll_s=POLL_S) is None:
            left = "; ".join(waits[host] for host in plan.nodes_down if host not in booted)
            return Proof(False, f"not every boot had ended after {bound:.0f} s: {left}")
        return Proof(True, f"every machine is on and has booted; {self._by_whom(plan, booted)}")

    def _by_whom(self, plan: Plan, booted: Mapping[str, Sighting]) -> str:
        """How each machine came back: by itself, by its controller or by the harness."""
        by: dict[str, list[str]] = {}
        for host in plan.nodes_down:
            if booted[host].boot_id == plan.prior["boot_id"][host]:
                how = "never went down"
            elif host in self.switched_on:
                how = "switched on by the harness, not by itself"
            elif plan.parameters["back_on_by"][host] == "timer":
                how = "switched on by its controller's timer, as ordered"
            else:
                how = "switched on by something else"
            by.setdefault(how, []).append(host)
        said = [f"{how}: {', '.join(hosts)}" for how, hosts in by.items()]
        policies = ", ".join(f"{host} {it}" for host, it in plan.prior["restore_policy"].items())
        said.append(f"not tested is whether mains alone would do it (restore policy: {policies})")
        return "; ".join(said)


def _is_storage(inventory: Inventory, host: str) -> bool:
    return inventory.nodes[host].role == "nas"


def _mounts(inventory: Inventory) -> dict[str, NfsMount]:
    return {subject("mount", name): mount for name, mount in inventory.mounts.items()}


def in_order(inventory: Inventory) -> tuple[str, ...]:
    """All machines, storage last, otherwise as declared."""
    return tuple(sorted(inventory.nodes, key=lambda host: _is_storage(inventory, host)))


def _witnesses(site: Site, machines: tuple[str, ...]) -> tuple[dict[str, str], dict[str, str]]:
    """What would switch each machine on again, or why nothing would."""
    back_on_by: dict[str, str] = {}
    unwitnessed: dict[str, str] = {}
    for host in machines:
        try:
            back_on_by[host] = site.power.back_on_by(host)
        except DriverError as error:
            unwitnessed[host] = str(error)
    return back_on_by, unwitnessed


def _restore_policy(site: Site, host: str) -> str:
    try:
        return site.power.restore_policy(host)
    except DriverError:
        return "unknown"


def on_by_hand(inventory: Inventory, host: str) -> str:
    """How a person switches a machine on without the harness. Asks for the password."""
    if inventory.rack is not None:
        return f"{program()} rack power {host} on"
    known = [access.on_by_hand() for access in inventory.nodes[host].controllers.values()]
    return "  # or: ".join(known) or f"# press the power button of {host}"


def cold_start(site: str, *, off_s: float = 30.0, nas_later_s: float = 120.0) -> ColdStart:
    """A cold start of the site with this name; times in seconds."""
    return ColdStart(site, off_s, nas_later_s)
