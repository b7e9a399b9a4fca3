"""The ``image-sync`` fault: make MAAS import its boot images.

On an overcommitted hypervisor an import can use so much memory that the kernel kills the MAAS
guest, and DHCP with it. Where MAAS runs on a node, the kernel may kill any service there.

MAAS may also accept an import and do nothing, so the import is confirmed by its event log, its lock
or an incomplete image. Growing memory use is no evidence, because the page cache grows with every
file read.
"""

from dataclasses import dataclass, field, replace

from blackstart.drills.faults.base import (
    FaultConfirmation,
    FaultPlan,
    FaultReversibility,
    manual_command,
    poll_until_proven,
)
from blackstart.drills.faults.memory import UNREACHABLE_S
from blackstart.drills.faults.memory_readings import (
    read_memory_use,
    read_oom_kills,
    require_protected_sshd,
    start_actions_for_running_guests,
)
from blackstart.drills.faults.on_host import require_deadman
from blackstart.drills.faults.oom_victims import read_workloads
from blackstart.drills.faults.planned_undo import UndoStepReverter
from blackstart.drills.faults.running_guests import refuse_transient_guests, running_guests
from blackstart.drivers.base import ImageImportControl, SiteDrivers
from blackstart.errors import DriverError, Rejected
from blackstart.model.hypervisors.guest_ids import guest_id_and_tool
from blackstart.model.site.hosting import has_guests, maas_hosts
from blackstart.pace import paced
from blackstart.runtime.redaction import quote_log
lazy from blackstart.drills.faults.oom_return import prove_victims_returned
lazy from blackstart.drills.faults.restore.plan import undo_for_any_victim
lazy from blackstart.model.repairs.maas import stop_maas_image_import

BITE_S = paced(180.0)
"""Seconds to wait for an import to start; MAAS queues it for a worker, which asks the mirror."""
MIB = 1 << 20
QUIET_S = 30.0
"""Seconds without memory growth after which an import counts as ended if MAAS cannot say."""


@dataclass(frozen=True)
class MaasImageSyncFault(UndoStepReverter):
    """Import boot images on the MAAS that runs on ``target``, a guest or a node."""

    target: str
    name: str = "image-sync"

    def plan(self, site: SiteDrivers) -> FaultPlan:
        """Plan the import, with an undo that starts what the OOM killer may kill.

        Raises ``Rejected`` if the target does not run MAAS, an import is already running, or
        the node's sshd could be killed. Raises ``DriverError`` if MAAS does not respond.
        """
        images = _require_image_driver(site)
        if self.target not in maas_hosts(site.inventory):
            raise Rejected(
                f"the inventory does not declare {self.target} as the host that runs MAAS"
            )
        if images.is_importing():
            raise Rejected("MAAS is already importing images; wait until that import has finished")
        node = self.node(site)
        require_protected_sshd(site, node)
        plan = FaultPlan(
            fault=self.name,
            target=self.target,
            reversibility=FaultReversibility.SELF_HEALING,
            blast_radius=tuple(site.inventory.guests_of(node)),
            manual_undo_commands=(f"# if the import is still running: {stop_maas_image_import()}",),
            parameters={"started_by": "the harness, not by themselves"},
            state_before={
                "last_import": images.last_import_id(),
                "incomplete": images.incomplete_images(),
            },
            undo_host=node,
            unreachable_s=UNREACHABLE_S,
        )
        return (self._plan_for_node if node == self.target else self._plan_for_guest)(site, plan)

    def node(self, site: SiteDrivers) -> str:
        """Return the node whose memory the import uses: the target, or its hypervisor."""
        guest = site.inventory.guests.get(self.target)
        return guest.node if guest is not None else self.target

    def _plan_for_guest(self, site: SiteDrivers, plan: FaultPlan) -> FaultPlan:
        inventory, node = site.inventory, self.node(site)
        starts, kernel = start_actions_for_running_guests(site, node), read_oom_kills(site, node)
        return replace(
            plan,
            manual_undo_commands=(
                *(manual_command(inventory, node, it.by_hand()) for it in starts),
                *plan.manual_undo_commands,
            ),
            parameters={"bound_s": inventory.guests[self.target].budget, **plan.parameters},
            state_before={**plan.state_before, "boot_id": kernel.boot_id, "newest": kernel.newest},
            undo=starts,
        )

    def _plan_for_node(self, site: SiteDrivers, plan: FaultPlan) -> FaultPlan:
        inventory, node = site.inventory, self.target
        guests = running_guests(site, node) if has_guests(inventory, node) else ()
        refuse_transient_guests(node, guests)
        starts = [guest.start for guest in guests]
        commands = ("systemctl --failed", *(it.by_hand() for it in starts))
        workloads = read_workloads(site, node, until_oom=False)
        return replace(
            plan,
            blast_radius=(node, *plan.blast_radius),
            manual_undo_commands=(
                *(manual_command(inventory, node, it) for it in commands),
                *plan.manual_undo_commands,
            ),
            parameters={"bound_s": inventory.nodes[node].boot_budget, **plan.parameters},
            undo=(*undo_for_any_victim(site, node, workloads), *starts),
        )

    def inject(self, site: SiteDrivers, plan: FaultPlan) -> None:
        """Start the import, provided that the node's dead-man timer is armed.

        Raises ``DriverError`` if MAAS rejects the request or the timer has fired.
        """
        site.deadmen.renew(require_deadman(plan))
        _require_image_driver(site).start_import()

    def prove_active(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm the import by MAAS's status, an incomplete image, or an OOM kill of its guest."""
        signs = [self._check_oom_kill] if self.target in site.inventory.guests else []
        signs.append(self._check_maas_reports_import)

        def check_import_began() -> FaultConfirmation:
            details = []
            for sign in signs:
                try:
                    holds, detail = sign(site, plan)
                except DriverError as error:
                    holds, detail = False, str(error)
                if holds:
                    return FaultConfirmation(True, detail)
                details.append(detail)
            return FaultConfirmation(False, "; ".join(details))

        return poll_until_proven(
            site,
            check_import_began,
            bound_s=BITE_S,
            otherwise=f"no image import started within {BITE_S:.0f} s",
        )

    def _check_oom_kill(self, site: SiteDrivers, plan: FaultPlan) -> tuple[bool, str]:
        node = site.inventory.guests[self.target].node
        kernel = read_oom_kills(site, node)
        if kernel.boot_id != plan.state_before["boot_id"]:
            return False, f"{node} has rebooted"
        own = guest_id_and_tool(site.inventory, self.target).id
        new = (kill for kill in kernel.kills if kill.number > plan.state_before["newest"])
        line = next((kill.line for kill in new if kill.killed_process_of(own)), None)
        if line is None:
            return False, f"the kernel of {node} killed no guest"
        return True, f"the kernel of {node} killed {self.target}: {quote_log(line)}"

    def _check_maas_reports_import(self, site: SiteDrivers, plan: FaultPlan) -> tuple[bool, str]:
        images = _require_image_driver(site)
        if images.is_importing() or images.last_import_id() > plan.state_before["last_import"]:
            return True, "MAAS reports an image import"
        fresh = sorted({*images.incomplete_images()} - {*plan.state_before["incomplete"]})
        if fresh:
            return True, f"these MAAS images have become incomplete: {', '.join(fresh)}"
        return False, "MAAS reports no image import"

    def prove_healed(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Wait for whatever the OOM killer has killed to return, before the undo starts it."""
        return prove_victims_returned(site, plan)

    def revert(self, site: SiteDrivers, plan: FaultPlan) -> None:
        """Start what was killed and stop the import. Raises ``DriverError`` if a start fails.

        A freshly started MAAS does not respond yet, so ``prove_reverted`` checks that no import
        runs.
        """
        super().revert(site, plan)
        try:
            _require_image_driver(site).stop_import()
        except DriverError:
            return

    def prove_reverted(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm within the host's budget that nothing stays killed and the import has ended.

        If MAAS does not respond, memory use that has stopped growing counts as the end of the
        import.
        """
        proof = super().prove_reverted(site, plan)
        if not proof.holds:
            return proof
        quiet, bound_s = (
            MemorySettledCondition(site, self.target),
            float(plan.parameters["bound_s"]),
        )

        def check_import_ended() -> FaultConfirmation:
            try:
                _require_image_driver(site).stop_import()
                if _require_image_driver(site).is_importing():
                    return FaultConfirmation(False, "MAAS is still importing images")
            except DriverError as error:
                if not quiet():
                    return FaultConfirmation(False, str(error))
                stable = f"the memory use of {self.target} has not grown for {QUIET_S:.0f} s"
                return FaultConfirmation(True, f"{proof.detail}; {stable} ({error})")
            return FaultConfirmation(True, f"{proof.detail}; MAAS is not importing images")

        unknown = "could not confirm that the MAAS image import has ended"
        return poll_until_proven(site, check_import_ended, bound_s=bound_s, otherwise=unknown)


def _read_vitals(site: SiteDrivers, host: str) -> tuple[bool, int]:
    """Return whether a host is running, and the bytes of memory that it uses."""
    if host in site.inventory.nodes:
        memory = read_memory_use(site, host)
        return True, (memory.total_mib - memory.available_mib) * MIB
    vitals = site.guests.uptime_and_memory(host)
    return vitals.running, vitals.memory


@dataclass
class MemorySettledCondition:
    """A polled condition: the memory use of a guest or node has not grown for 30 s."""

    site: SiteDrivers
    guest: str
    _peak_memory: int = 0
    _grew_at: float | None = field(default=None)

    def __call__(self) -> bool:
        """Poll once. A stopped guest counts as quiet, and one that cannot be read does not."""
        try:
            running, memory = _read_vitals(self.site, self.guest)
        except DriverError:
            return False
        now = self.site.clock.monotonic()
        if self._grew_at is None or memory > self._peak_memory + MIB:
            self._peak_memory, self._grew_at = memory, now
        return not running or now - self._grew_at >= QUIET_S


@dataclass
class MaasImageImportFinished:
    """A ``hold_until`` condition that becomes true when the MAAS image import has ended.

    MAAS does not always report a running import, so all of these must hold: the host's memory use
    is stable, MAAS reports no import, and no image is newly incomplete. The import has also ended
    if the guest is off.
    """

    site: SiteDrivers
    plan: FaultPlan
    _quiet: MemorySettledCondition = field(init=False)

    def __post_init__(self) -> None:
        self._quiet = MemorySettledCondition(self.site, self.plan.target)

    def __call__(self) -> bool:
        """Poll once, and return ``False`` if MAAS or the hypervisor does not respond."""
        quiet, images = self._quiet(), _require_image_driver(self.site)
        try:
            if not _read_vitals(self.site, self.plan.target)[0]:
                return True
            whole = {*images.incomplete_images()} <= {*self.plan.state_before["incomplete"]}
            return quiet and whole and not images.is_importing()
        except DriverError:
            return False


def _require_image_driver(site: SiteDrivers) -> ImageImportControl:
    if site.images is None:
        raise Rejected("the inventory declares no MAAS (`maas:`)")
    return site.images


def sync_maas_images(guest: str) -> MaasImageSyncFault:
    """Import boot images on the MAAS that runs on a guest or node."""
    return MaasImageSyncFault(guest)
