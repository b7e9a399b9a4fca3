"""Take a read-only snapshot of a whole Proxmox VE cluster, for checks.

Requests go in rounds: the cluster, then each online node, then storage content and guest
configurations, and finally follow-ups that earlier responses made necessary. The requests of a
round run in parallel, within the remaining time.
"""

from collections.abc import Callable, Iterable
from functools import partial
from typing import Any

from blackstart.drivers.base import Clock
from blackstart.drivers.proxmox.access import PERMISSIONS, grant_all_command, request_as_fact
from blackstart.drivers.proxmox.api import CircuitBreaker, ProxmoxClientProtocol, interleave_by_node
from blackstart.drivers.proxmox.pvesh import workers_for
from blackstart.drivers.proxmox.queries import ProxmoxRequestFactory, Questions
from blackstart.drivers.proxmox.responses import Json, infer_storage_from_cluster, is_template
from blackstart.drivers.reachability import UnreachableEndpoints
from blackstart.drivers.timeouts import gather
from blackstart.errors import DriverError
from blackstart.model.hypervisors.guest_volumes import (
    GuestVolume,
    mapped_devices,
    pinned_machine_version,
    volid_without_template,
    volumes_opened_at_start,
)
from blackstart.model.hypervisors.proxmox_facts import (
    BackupJob,
    GuestNextStartConfig,
    HypervisorFacts,
    ProxmoxFacts,
    ProxmoxGuest,
    ProxmoxStorageConfig,
    ProxmoxStorageState,
    ProxmoxVolume,
    offline_node_facts,
    unknown_proxmox_facts,
)
from blackstart.model.repairs.proxmox_privileges import PRIVILEGES
from blackstart.model.values.ip_addresses import address_or_none
from blackstart.model.values.observed import Observed, unknown_fact
from blackstart.pace import paced, scaled_monotonic

WORKERS = 8
DEADLINE_S = paced(42.0)
Asked = dict[str, Observed[Any]]
Plans = dict[str, GuestNextStartConfig]
Ask = Callable[[Questions], Asked]
Content = dict[str, Observed[tuple[ProxmoxVolume, ...]]]


class ProxmoxFactsReader:
    """A callable that takes a snapshot of a cluster. Read-only and thread-safe."""

    def __init__(
        self,
        api: ProxmoxClientProtocol,
        clock: Clock,
        *,
        deadline_s: float = DEADLINE_S,
        reachability: UnreachableEndpoints | None = None,
    ) -> None:
        self._api = api
        self._reachability = reachability or UnreachableEndpoints()
        self._clock = clock
        self._deadline_s = deadline_s
        self._questions = ProxmoxRequestFactory(api, clock)

    def __call__(self) -> ProxmoxFacts:
        """Read all facts within ``deadline_s`` seconds; an unreadable fact has an error."""
        until = scaled_monotonic() + self._reachability.cap_timeout(self._deadline_s)
        ask = partial(self._run_round, until=until, breaker=CircuitBreaker())
        taken_at = self._clock.wall()
        cluster = ask(self._questions.cluster_requests())
        online: Observed[dict[str, bool]] = cluster["online"]
        if online.value is None:
            why = online.error or "no answer"
            return unknown_proxmox_facts(
                self._api.who, taken_at, online.source, why, online.because
            )
        up = tuple(node for node, alive in online.value.items() if alive)
        nodes = self._read_nodes(up, ask)
        content, plans = self._read_content_and_configs(up, nodes, cluster, ask)
        cluster["guests"], plans = _separate_templates(cluster["guests"], plans)
        late = ask(self._follow_up_requests(up, cluster, plans, content))
        return ProxmoxFacts(
            grant_command=self._grant_command(late, ask),
            token_id=self._api.who,
            taken_at=taken_at,
            hypervisors={
                node: _assemble_node_facts(node, nodes, late)
                if alive
                else offline_node_facts(online.source, node)
                for node, alive in online.value.items()
            },
            next_start_configs={
                path: plan.model_copy(update={"start_error": late.get(f"start {path}")})
                for path, plan in plans.items()
            },
            volumes_by_storage=content,
            token_privileges={
                key.removeprefix("rights "): seen
                for key, seen in late.items()
                if key.startswith("rights ")
            },
            **cluster,
        )

    def _grant_command(self, late: Asked, ask: Ask) -> str:
        """Return the command that grants the token's missing privileges; empty if it has all."""
        rights = (seen.value for key, seen in late.items() if key.startswith("rights "))
        if all(has is None or PRIVILEGES.issubset(has) for has in rights):
            return ""
        return (
            ask({"grant": (PERMISSIONS, partial(grant_all_command, self._api))})["grant"].value
            or ""
        )

    def _run_round(self, questions: Questions, until: float, breaker: CircuitBreaker) -> Asked:
        """Run requests in parallel, alternating between nodes; a timeout becomes an error."""
        sources = {key: f"api GET {path}" for key, (path, _) in questions.items()}
        asking = {
            key: partial(request_as_fact, self._api, sources[key], breaker.wrap_request(path, ask))
            for key, (path, ask) in questions.items()
        }
        paths = ((key, path) for key, (path, _) in questions.items())
        found = gather(
            {key: asking[key] for key in interleave_by_node(paths)},
            workers=workers_for(self._api, WORKERS),
            timeout_s=max(until - scaled_monotonic(), 0.01),
        )
        return {
            key: unknown_fact(sources[key], answer) if isinstance(answer, DriverError) else answer
            for key, answer in found.items()
        }

    def _read_nodes(self, up: tuple[str, ...], ask: Ask) -> dict[str, Asked]:
        """Read the facts of all online nodes in one round, and return them by node."""
        asked = ask(
            {
                f"{node} {name}": question
                for node in up
                for name, question in self._questions.node_requests(node).items()
            }
        )
        found = {
            node: {
                key.removeprefix(f"{node} "): seen
                for key, seen in asked.items()
                if key.startswith(f"{node} ")
            }
            for node in up
        }
        if any(facts["storages"].value is None for facts in found.values()):
            heard = ask({"storages": self._questions.all_storage_request()})["storages"]
            for node, facts in found.items():
                facts["storages"] = _storage_with_fallback(facts["storages"], heard, node)
        return found

    def _read_content_and_configs(
        self, up: tuple[str, ...], nodes: dict[str, Asked], cluster: Asked, ask: Ask
    ) -> tuple[Content, Plans]:
        """Read the content of active storage and the configurations of guests.

        Inactive storage is skipped, because listing it would mount it.
        """
        shared = {store.name for store in cluster["storages"].value or () if store.shared}
        places: dict[str, list[str]] = {}
        for node in up:
            states: tuple[ProxmoxStorageState, ...] = nodes[node]["storages"].value or ()
            for store in states:
                if store.active:
                    key = store.name if store.name in shared else f"{node}/{store.name}"
                    places.setdefault(key, []).append(f"{node}/{store.name}")
        rows: tuple[ProxmoxGuest, ...] = cluster["guests"].value or ()
        awake = [row for row in rows if row.node in up and not row.template]
        questions = {
            f"content {key}": self._questions.storage_content_request(*found[0].split("/", 1))
            for key, found in places.items()
        }
        for row in awake:
            questions |= self._questions.guest_requests(row)
        asked = ask(questions)
        content = {
            place: asked[f"content {key}"] for key, found in places.items() for place in found
        }
        plans = {
            row.path: GuestNextStartConfig(
                config=asked[f"config {row.path}"], pending=asked[f"pending {row.path}"]
            )
            for row in awake
        }
        return content, plans

    def _follow_up_requests(
        self, up: tuple[str, ...], cluster: Asked, plans: Plans, content: Content
    ) -> Questions:
        """Build the follow-up requests that earlier responses made necessary."""
        rows: tuple[ProxmoxGuest, ...] = cluster["guests"].value or ()
        paths = _paths_to_check_privileges(rows, plans, content) | _backup_pool_paths(
            cluster["backup_jobs"].value or (), rows
        )
        questions = dict(self._questions.privilege_requests(sorted(paths)))
        for row in rows:
            if row.path in plans and not row.running:
                questions[f"start {row.path}"] = self._questions.start_error_request(row)
        definitions: tuple[ProxmoxStorageConfig, ...] = cluster["storages"].value or ()
        servers = (server for store in definitions for server in store.servers)
        by_name = any(address_or_none(server) is None for server in servers)
        for node in up:
            here = [plans[row.path] for row in rows if row.node == node and row.path in plans]
            used = (mapped_devices(plan.config.value or {}) for plan in here)
            kinds = {kind for devices in used for _, kind, _ in devices}
            if kinds:
                questions[f"{node} mappings"] = self._questions.mappings_request(node, kinds)
            if any(pinned_machine_version(plan.config.value or {}) for plan in here):
                questions[f"{node} machines"] = self._questions.machine_types_request(node)
            if by_name:
                questions[f"{node} host_names"] = self._questions.host_names_request(node)
        return questions


def _separate_templates(
    guests: Observed[tuple[ProxmoxGuest, ...]], plans: Plans
) -> tuple[Observed[tuple[ProxmoxGuest, ...]], Plans]:
    """Mark the templates that ``cluster/resources`` does not flag yet, and drop their plans."""
    templates = {path for path, plan in plans.items() if is_template(plan.config.value)}
    if not templates:
        return guests, plans
    rows = tuple(
        row.model_copy(update={"template": True}) if row.path in templates else row
        for row in guests.value or ()
    )
    others = {path: plan for path, plan in plans.items() if path not in templates}
    return Observed(source=guests.source, value=rows), others


def _assemble_node_facts(node: str, nodes: dict[str, Asked], late: Asked) -> HypervisorFacts:
    """Assemble a node's facts, with empty values for follow-ups that were not needed."""
    no_names: Observed[tuple[str, ...]] = Observed(
        source="no storage server is given by host name", value=()
    )
    no_devices: Observed[dict[str, Any]] = Observed(
        source="no guest uses a device mapping", value={}
    )
    no_pins: Observed[tuple[str, ...]] = Observed(
        source="no guest pins a QEMU machine version", value=()
    )
    return HypervisorFacts(
        **nodes[node],
        qemu_machine_versions=late.get(f"{node} machines", no_pins),
        mapped_devices=late.get(f"{node} mappings", no_devices),
        etc_hosts_names=late.get(f"{node} host_names", no_names),
    )


def _storage_with_fallback(
    stores: Observed[tuple[ProxmoxStorageState, ...]], heard: Observed[list[Json]], node: str
) -> Observed[tuple[ProxmoxStorageState, ...]]:
    """Return the node's own storage list or, if that failed, what the cluster knows of it."""
    told = infer_storage_from_cluster(heard.value or (), node) if stores.value is None else ()
    if not told:
        return stores
    return Observed(source=f"{heard.source}; {stores.source}: {stores.error}", value=told)


def _paths_to_check_privileges(
    rows: Iterable[ProxmoxGuest], plans: Plans, content: Content
) -> set[str]:
    """Return the ACL paths to check for volumes that are not listed.

    The token's privileges there show whether such a volume is missing or merely hidden.
    """
    found: set[str] = set()
    stores = {place.partition("/")[2] for place in content}
    saved = {
        volume.vmid
        for seen in content.values()
        for volume in seen.value or ()
        if volume.content == "backup"
    }
    for row in rows:
        plan = plans.get(row.path)
        if plan is None:
            continue
        missing = {
            item.store
            for item in volumes_opened_at_start(plan.config.value or {})
            if _is_volume_missing(item, row, content)
        }
        if missing or row.vmid not in saved:
            found.add(f"/vms/{row.vmid}")
        found |= {f"/storage/{store}" for store in missing}
        if row.vmid not in saved:
            found |= {f"/storage/{store}" for store in stores}
    return found


def _backup_pool_paths(jobs: Iterable[BackupJob], rows: Iterable[ProxmoxGuest]) -> set[str]:
    """Return the ACL paths of the pools that backup jobs cover, to check access to them.

    The result is empty if every guest's pool is known, because no hidden pool can matter then.
    """
    if all(row.pool for row in rows):
        return set()
    return {f"/pool/{job.pool}" for job in jobs if job.enabled and job.pool}


def _is_volume_missing(item: GuestVolume, row: ProxmoxGuest, content: Content) -> bool:
    seen = content.get(f"{row.node}/{item.store}")
    if item.store is None or seen is None or seen.value is None:
        return False
    return volid_without_template(item.volid) not in {
        volid_without_template(volume.volid) for volume in seen.value
    }
