"""Guards on the site's current state: health, guest locks, leftovers and ``never_down`` groups."""

import shlex
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import partial

from blackstart.drills.preconditions.dependents import BlastRadius
from blackstart.drills.preconditions.locks import lock_problems
from blackstart.drills.preconditions.never_down import never_down_problems
from blackstart.drills.preconditions.watched_machines import probe_problems
from blackstart.drills.safety.guards.base import (
    GuardResult,
    SafetyGuardApproval,
    SafetyGuardContext,
    skipped_hosts_note,
)
from blackstart.drills.safety.guards.undeclared import undeclared_problems
from blackstart.model.faults.drift_mark import MARK, print_marker_command
from blackstart.model.faults.table import kind_of
from blackstart.model.hosts.service_units import DHCP_SERVER_UNITS, DNS_SERVER_UNITS, MAAS_DHCP
from blackstart.model.hypervisors.guest_ids import guest_id_and_tool, missing_agent_hint
from blackstart.model.network.maas_health import describe_dead_services, without_probed_services
from blackstart.model.outages.impact import OperationImpact, SimpleDisruptiveOperation, impact
from blackstart.model.outages.subjects import mounts_to_probe, subject, subjects_at
from blackstart.model.site.without_ssh import (
    is_nas_without_login,
    node_names_and_address,
    nodes_without_login,
)
from blackstart.model.snapshots.differences import tolerates
from blackstart.model.snapshots.facts import ABSENT, Mount, Observed
from blackstart.model.values.ip_addresses import canonical_address
from blackstart.observe.probes.once import probe_once
from blackstart.pace import paced
from blackstart.runtime.invocation import blackstart_command
lazy from blackstart.drills.preconditions.problem import PreconditionSeverity
lazy from blackstart.model.hosts.fstab import server_in

Mounted = Mapping[str, Observed[tuple[Mount, ...]]]


@dataclass(frozen=True, slots=True)
class InferredNasHealth:
    """The health of each NAS without a login, as inferred from its clients' mounts.

    ``ill`` has the reasons to refuse a drill, and ``well`` the evidence of health.
    """

    ill: tuple[str, ...]
    well: tuple[str, ...]

    @classmethod
    def by(cls, request: SafetyGuardContext) -> InferredNasHealth:
        """Read the mounts of every node, and of every running guest with ``ssh: true``."""
        inventory = request.site.inventory
        without_login = nodes_without_login(inventory)
        closed = tuple(name for name in without_login if is_nas_without_login(inventory, name))
        if not closed:
            return cls((), ())
        guests = [name for name, guest in inventory.guests.items() if guest.ssh and guest.running]
        clients: Mounted = {
            **{
                name: facts.mounts
                for name, facts in request.facts.hosts.items()
                if name not in without_login
            },
            **request.site.circumstances.mounts(guests),
        }
        ill = [
            f"the mounts on {host} could not be read ({seen.error or 'no value'})"
            for host, seen in clients.items()
            if seen.value is None
        ]
        well: list[str] = []
        for nas in closed:
            places = dict(_client_mounts_of_nas(request, nas, clients))
            mute = [place for place, answers in places.items() if not answers]
            if mute:
                ill.append(f"these mounts from {nas} do not respond: {', '.join(mute)}")
            elif places:
                well.append(f"the mounts from {nas} respond: {', '.join(places)}")
        if well:
            well[-1] += skipped_hosts_note("the internal state of", closed)
        return cls(tuple(ill), tuple(well))


def _client_mounts_of_nas(
    request: SafetyGuardContext, nas: str, clients: Mounted
) -> Iterator[tuple[str, bool]]:
    """Yield each place where a share of this NAS is mounted, and whether the mount responds."""
    names = node_names_and_address(request.site.inventory, nas)
    for host, seen in clients.items():
        for item in seen.value or ():
            if canonical_address(server_in(item.source, item.fstype)).lower() in names:
                yield f"{item.target} on {host}", item.answers
    for name, mount in mounts_to_probe(request.site.inventory).items():
        declared = request.facts.mounts.get(name)
        if mount.server == nas and declared is not None and declared.value:
            answers = all(item.answers for item in declared.value)
            yield f"{mount.path} on {mount.host}", answers


LOOK_S = paced(10.0)


class SiteHealthyGuard:
    """Requires a healthy site, so that a drill neither worsens nor hides an existing problem."""

    name = "healthy"

    def refuse(self, request: SafetyGuardContext) -> GuardResult:
        """Refuse if a host, guest, mount, Compose service or MAAS is down or unreadable.

        A node without a login must answer its probes, and its clients' mounts must respond.
        """
        without_login = nodes_without_login(request.site.inventory)
        ill_hosts = [
            f"{name} does not respond ({facts.boot_id.error})"
            for name, facts in request.facts.hosts.items()
            if not facts.boot_id.known and name not in without_login
        ]
        ill_hosts += _failed_probes(request, without_login)
        ill_guests = dict(self._guest_problems(request))
        unseen_hosts = set(request.site.inventory.nodes) - set(request.facts.hosts)
        ill_hosts += [f"{name} was not inspected" for name in sorted(unseen_hosts)]
        ill_hosts += self._mount_problems(request)
        ill_hosts += self._maas_problems(request)
        ill_hosts += () if ill_guests else _compose_problems(request)
        ill_hosts += dict.fromkeys(undeclared_problems(request))
        served = InferredNasHealth.by(request)
        ill_hosts += served.ill
        if ill_hosts:
            return "the site is not healthy: " + "; ".join([*ill_hosts, *ill_guests.values()])
        hints = "".join(_missing_agent_hint(request, name) for name in ill_guests)
        if len(ill_guests) == 1:
            ((name, said),) = ill_guests.items()
            return (
                f"{said}; fix that guest first ({_start_or_console_command(request, name)}, and "
                "check its logs); "
                f"rebooting the hypervisor would also take down every healthy guest{hints}"
            )
        if ill_guests:
            return "the site is not healthy: " + "; ".join(ill_guests.values()) + hints
        return SafetyGuardApproval("; ".join(served.well)) if served.well else None

    def _maas_problems(self, request: SafetyGuardContext) -> Iterable[str]:
        maas = request.facts.maas
        # A twin's MAAS may still be starting, and misses the controllers that have no twin.
        if maas is None or request.site.twin:
            return
        if not maas.is_admin_key.known:
            yield f"the API of MAAS could not be read ({maas.is_admin_key.error})"
        tolerated = partial(tolerates, request.site.inventory, request.facts.taken_at)
        racks = without_probed_services(request.site.inventory, maas.racks.value or ())
        yield from describe_dead_services(racks, tolerated)

    def _mount_problems(self, request: SafetyGuardContext) -> Iterable[str]:
        for name, mount in mounts_to_probe(request.site.inventory).items():
            seen = request.facts.mounts.get(name)
            where = f"mount {name} ({mount.path} on {mount.host})"
            if seen is None or seen.value is None:
                yield f"{where} could not be read ({seen.error if seen else 'no data'})"
            elif not seen.value:
                yield f"{where} is not mounted"
            elif not all(item.answers for item in seen.value):
                yield f"{where} does not respond"

    def _guest_problems(self, request: SafetyGuardContext) -> Iterable[tuple[str, str]]:
        """Yield the name and problem of each declared guest that is not running and booted."""
        for name, guest in request.site.inventory.guests.items():
            if not guest.running:
                continue
            facts = request.facts.guests.get(name)
            if facts is None or not facts.status.known:
                error = facts.status.error if facts is not None else "no data"
                yield name, f"the status of guest {name} could not be read ({error})"
            elif facts.status.value != "running":
                yield name, f"guest {name} is {facts.status.value}"
            elif facts.booted.value is None:
                agent = guest_id_and_tool(request.site.inventory, name).tool.agent
                yield (
                    name,
                    f"guest {name} is running, but its boot state could not be read "
                    f"({facts.booted.error or 'no response'}); a virtual machine needs a guest "
                    f"agent for that (qemu-guest-agent, and {agent})",
                )
            elif not facts.booted.value:
                yield name, f"guest {name} is running but has not booted"


def _compose_problems(request: SafetyGuardContext) -> Iterator[str]:
    """Yield what would leave a declared Compose project unproven after the fault."""
    if request.site.twin:
        return
    inventory = request.site.inventory
    for name, facts in request.facts.compose.items():
        project, containers = inventory.compose[name], facts.containers.value
        if containers is None:
            yield f"the containers of {name} could not be read ({facts.containers.error})"
            continue
        running = {container.service for container in containers if container.state == "running"}
        if down := [service for service in project.services if service not in running]:
            yield (
                f"the Compose project {name} on {project.host} does not run {', '.join(down)} "
                f"(start it in {project.directory}, or remove it from the Compose file)"
            )
        if project.sentinel and facts.sentinel_sha256.value == ABSENT:
            yield f"the sentinel file {project.sentinel} of {name} does not exist (create it)"


def _missing_agent_hint(request: SafetyGuardContext, guest: str) -> str:
    facts = request.facts.guests.get(guest)
    silent = facts is not None and facts.status.value == "running" and facts.booted.value is False
    return missing_agent_hint(request.site.inventory, guest) if silent else ""


def _start_or_console_command(request: SafetyGuardContext, guest: str) -> str:
    """Return the command that starts or resumes a guest, or opens its console if it is running."""
    inventory, facts = request.site.inventory, request.facts.guests.get(guest)
    own, node = guest_id_and_tool(inventory, guest), inventory.guests[guest].node
    name = shlex.quote(str(own.id))
    if facts is not None and facts.status.value not in (None, "running"):
        line = dict(own.tool.waking).get(facts.status.value, own.tool.start)
        return f"{line.format(id=name)} on {node}"
    return f"{own.tool.console.format(id=name)} on {node}"


def _failed_probes(request: SafetyGuardContext, nodes: tuple[str, ...]) -> list[str]:
    """Describe the pings, DNS queries and requests that these nodes do not answer.

    DHCP is left to the steady state, because only one probe at a time can listen for offers.
    """
    inventory = request.site.inventory
    subjects = [subject("node", name) for name in nodes]
    served = (name for node in nodes for name in subjects_at(inventory, node))
    subjects += (name for name in served if name.startswith(("dns/", "service/")))
    problems = probe_problems(probe_once(request.site, subjects))
    return [problem.text for problem in problems if problem.effect is PreconditionSeverity.BLOCKS]


class GuestsUnlockedGuard:
    """Requires that no affected guest is locked, since it would not start again (qm(1))."""

    name = "guest-locks"

    def refuse(self, request: SafetyGuardContext) -> GuardResult:
        """Refuse if a guest in the blast radius has a lock in its configuration."""
        problems = lock_problems(BlastRadius(request.impact), request.facts)
        if unreadable := [problem.text for problem in problems if not problem.fix]:
            return unreadable[0]
        if locked := [
            f"{problem.text}; to unlock it, run {problem.fix} on {problem.host}"
            for problem in problems
        ]:
            return f"{'; '.join(locked)}; unlock a guest only if no task is still working on it"
        return SafetyGuardApproval(
            f"no affected guest is locked ({len(request.impact.guests)} checked)"
        )


class NoLeftoverTimersGuard:
    """Requires that no other drill's dead-man timer, which could undo this fault, is installed."""

    name = "leftovers"

    def refuse(self, request: SafetyGuardContext) -> GuardResult:
        """Refuse if an affected host has files or units of a dead-man timer."""
        hosts = dict.fromkeys((*request.affected_nodes_with_login, request.plan.undo_host))
        found = [
            f"{host}: {', '.join(traces)}"
            for host in hosts
            if host is not None and (traces := request.site.deadmen.traces(host))
        ]
        if found and request.site.twin:
            return (
                f"there is a dead-man timer on the twin of {'; '.join(found)}; an earlier drill of "
                "this run left it, or it was copied during a drill of the real site; run this "
                "drill again by itself, on new twins"
            )
        if found:
            return (
                f"another drill left a dead-man timer on {'; '.join(found)}; on the machine that "
                f"ran that drill, run: {blackstart_command('recover')}"
            )
        return SafetyGuardApproval(
            "no leftover dead-man timer on "
            f"{', '.join(host for host in hosts if host) or 'any host'}"
        )


class NoReplayDriftGuard:
    """Requires that no incident replay has misconfigured the rack, which would skew the result."""

    name = "drift"

    def refuse(self, request: SafetyGuardContext) -> GuardResult:
        """Refuse while a replay's marker file is on the rack; other sites always pass."""
        inventory = request.site.inventory
        if inventory.rack is None:
            return None
        keeper = [*inventory.nodes][-1]
        seen = request.site.runner.run(keeper, print_marker_command(MARK), timeout_s=LOOK_S)
        if not seen.ok:
            return (
                f"could not determine whether an incident replay has modified the rack ({keeper}: "
                f"{seen.describe_failure()})"
            )
        if seen.stdout.strip():
            return (
                f"the misconfiguration {seen.stdout.strip()} is still applied to the rack by an "
                "incident replay that is running or was killed; wait for the replay to finish, "
                f"or run: {blackstart_command('rack reset')}"
            )
        return SafetyGuardApproval(
            f"no incident replay has modified the rack (checked on {keeper})"
        )


class NeverDownGroupGuard:
    """Requires that every ``never_down`` group has a member outside the blast radius."""

    name = "never-down"

    def refuse(self, request: SafetyGuardContext) -> GuardResult:
        """Refuse if the fault would leave a group without a working member, except in a cold start.

        A member that the facts do not show counts as working, because the probes test it next.
        """
        groups = request.site.inventory.never_down
        problems = [
            problem
            for effect in _independent_impacts(request)
            for problem in never_down_problems(effect, request.facts)
            if problem.effect not in (PreconditionSeverity.UNPROVEN, PreconditionSeverity.GAP)
        ]
        if not problems:
            return (
                SafetyGuardApproval(
                    f"every never_down group keeps a running member ({len(groups)} declared)"
                )
                if groups
                else None
            )
        named = "; ".join(
            f"{problem.key} ({', '.join(groups[problem.key].any_of)})" for problem in problems
        )
        if kind_of(request.plan.fault).takes_all_down:
            return SafetyGuardApproval(
                f"a cold start deliberately takes down these never_down groups: {named}"
            )
        fixes = "; ".join(dict.fromkeys(problem.fix for problem in problems))
        if clients := ", ".join(request.lease_clients):
            fixes += f", or give one a static address: the leases of {clients} would end"
        return f"the fault would take down every member of a never_down group: {named}; {fixes}"


def _independent_impacts(request: SafetyGuardContext) -> list[OperationImpact]:
    """Return what a fault takes down; if it stops only DHCP, the server and its clients apart.

    The server's other services, such as DNS, keep answering while its clients are offline.
    """
    plan, dhcp_only = request.plan, {*DHCP_SERVER_UNITS, *MAAS_DHCP} - {*DNS_SERVER_UNITS}
    if not request.lease_clients or not plan.stopped_services <= dhcp_only:
        return [request.impact]
    return [
        impact(SimpleDisruptiveOperation(blast_radius=hosts), request.site.inventory, request.facts)
        for hosts in ((plan.target,), request.lease_clients)
    ]
