"""The gate of a drill: the critical checks and open findings about what its plans take down."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, NamedTuple

import pytest

from blackstart.drills.faults.base import FaultPlan
from blackstart.drills.safety.guards.blockers import NoKnownBlockerGuard
from blackstart.drills.safety.options import BaselineReader, DrillOptions, GateResult
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import BlackstartError, Unproven
from blackstart.loader.site_directory import find_site_directories
from blackstart.model.faults.table import kind_of
from blackstart.model.hosts.boot import HostBootFacts
from blackstart.model.outages.impact import impact
from blackstart.model.repairs.display import append_fix
from blackstart.model.results.finding import Finding, GoNoGoDecision, Severity
from blackstart.model.site.inventory import Inventory
from blackstart.observe.clusters.merge import merge
from blackstart.observe.collect.host.boot import HostBootFactsCollector
from blackstart.observe.collect.snapshots import FACTS, HOSTS, require_snapshots
from blackstart.observe.hoststate.behaviour.site_addresses import completed_network
from blackstart.observe.hoststate.reading.cluster_states import survey_clusters
from blackstart.plugin.fact_fixtures import observed_views
from blackstart.plugin.gate_checks import run_critical_checks
from blackstart.plugin.known_state import confirm, open_blockers, run_verify
from blackstart.reports.history.verifications import describe_problem, read_result
from blackstart.runtime.directories import using_directories
from blackstart.runtime.invocation import blackstart_command, inventory_file
from blackstart.verify.verification.checks import find_checks
from blackstart.verify.verification.gate import SERVICE_CHECKS, decide_for_plan, stops_machines


class CheckedHosts(NamedTuple):
    """The results of the checks, and the inventory and snapshots that they were given."""

    inventory: Inventory
    snapshots: Mapping[str, Any]
    findings: Sequence[Finding]


_PLAN_CACHE = pytest.StashKey[dict[str | None, CheckedHosts]]()


def with_gate(config: pytest.Config, site: SiteDrivers, options: DrillOptions) -> DrillOptions:
    """Return a real drill's options with its gate.

    On the rack, a waiver skips the checks, which take minutes on emulated machines.
    """
    is_rack = site.inventory.rack is not None
    if is_rack and NoKnownBlockerGuard().name in options.waive:
        return options
    never_asks = config.getoption("refuse_blockers")
    gate = DrillGate(
        site,
        None if is_rack else options.drills,  # its machines are reset, so the past says nothing
        blocks_rehearsals=never_asks,
        plan_cache=config.stash.setdefault(_PLAN_CACHE, {}) if options.plan_only else None,
    )
    asks = config.getoption("confirm_blockers") and not (never_asks or options.unattended)
    return replace(options, gate=gate, confirm=partial(confirm, config) if asks else None)


def planned_snapshots(config: pytest.Config) -> Mapping[str, Any] | None:
    """Return the snapshots of the whole site, if the gate of a ``--plan`` has taken them."""
    checked = config.stash.get(_PLAN_CACHE, {}).get(None)
    return checked.snapshots if checked else None


@dataclass
class DrillGate:
    """Finds what stands against the plans of a drill.

    Attributes:
        drills: The directory with the site's record, if its open findings count.
        blocks_rehearsals: Whether they also refuse a fault that takes nothing down.
        plan_cache: For ``--plan``, the results for each host's services, and for the whole site.
    """

    site: SiteDrivers
    drills: Path | None
    blocks_rehearsals: bool = False
    plan_cache: dict[str | None, CheckedHosts] | None = None

    def __call__(self, plans: Sequence[FaultPlan], read_baselines: BaselineReader) -> GateResult:
        """Check the site, and return the blockers. It is one too if the checks could not run."""
        cache = {} if self.plan_cache is None else self.plan_cache
        decisions: list[GoNoGoDecision] = []
        blockers: list[str] = []
        try:
            for plan in plans if self.site.connect_for_checks else ():
                decisions += self._decide(plan, read_baselines, cache)
        except BlackstartError as error:
            retry = blackstart_command("verify")
            blockers.append(f"the checks could not run: {error}; inspect: {retry}")
        failures = [finding for decision in decisions for finding in decision.blockers]
        for failure in failures:
            problem = f"{failure.check} [{failure.target}]: {failure.problem}"
            blockers.append(append_fix(problem, failure.fix))
        for plan in plans:
            if self.drills and (self.blocks_rehearsals or not kind_of(plan.fault).beside):
                blockers += open_blockers(self.site, self.drills, plan, reported=failures)
        gaps = (gap for decision in decisions for gap in (*decision.unseen, *decision.unread))
        # The checks are "not applicable" to a NAS without a login, so none of them names it.
        unread_nodes = (
            f"{node} has no login, so it is judged only by its probes and clients"
            for plan in plans
            for node in plan.nodes_down
            if decisions and self.site.inventory.ssh_of(node) is None
        )
        return GateResult(
            [*dict.fromkeys(blockers)],
            [*dict.fromkeys((*unread_nodes, *map(describe_problem, gaps)))],
            max((decision.good for decision in decisions), default=0),
        )

    def _decide(
        self, plan: FaultPlan, read_baselines: BaselineReader, cache: dict[str | None, CheckedHosts]
    ) -> list[GoNoGoDecision]:
        """Run a plan's checks. Raises ``Unproven`` if one of its hosts gave no fact at all."""
        host = None if stops_machines(plan, self.site.inventory) else plan.target
        if host is not None and not plan.stopped_services:
            return []
        if host not in cache:
            cache[host] = (
                self._check_services(host, read_baselines)
                if host
                else self._check_site(read_baselines)
            )
        inventory, snapshots, findings = cache[host]
        boot_facts: Mapping[str, HostBootFacts] = snapshots[HOSTS]
        for name in boot_facts.keys() & {plan.target, *impact(plan, inventory).hosts}:
            if inventory.ssh_of(name) and not any(fact.known for _, fact in boot_facts[name]):
                raise Unproven(f"{name} could not be read ({boot_facts[name].units.error})")
        return [*decide_for_plan(plan, findings, inventory)]

    def _check_services(self, host: str, read_baselines: BaselineReader) -> CheckedHosts:
        inventory = self.site.inventory
        boot_facts = HostBootFactsCollector(inventory, self.site.runner, only=(host,))()
        values = {
            "inventory": inventory,
            "raw_facts": {HOSTS: boot_facts},
            "host_states": read_baselines(),
        }
        findings = run_critical_checks(values, SERVICE_CHECKS, host)
        return CheckedHosts(inventory, {HOSTS: boot_facts}, [*findings])

    def _check_site(self, read_baselines: BaselineReader) -> CheckedHosts:
        assert self.site.connect_for_checks is not None
        custom_findings = _run_custom_checks(self.site.inventory, self.drills)
        with self.site.connect_for_checks() as site:
            snapshots = require_snapshots(site, for_checks=True)
            # Read last, so that the baselines are recent and follow the checks' own commands.
            inventory, states = site.inventory, read_baselines()
            assert site.cluster_views is not None
            views, known, _ = survey_clusters(site.cluster_views, states)
        inventory = inventory.with_observed_network(completed_network(inventory, states))
        values = {
            "inventory": inventory,
            "raw_facts": snapshots,
            "host_states": states,
            "cluster_views": observed_views(views),
            "clusters": merge(inventory, views, known, snapshots[FACTS]),
        }
        findings = [*run_critical_checks(values), *custom_findings]
        return CheckedHosts(inventory, snapshots, findings)


def _run_custom_checks(inventory: Inventory, drills: Path | None) -> list[Finding]:
    """Run the user's checks, if there are any, with ``verify``. Raises ``Unproven``."""
    if drills is None or (file := inventory_file()) is None:
        return []
    with using_directories(find_site_directories(Path(file), inventory.site)[0]):
        if find_checks(only_own=False)[1] is None:
            return []
    with TemporaryDirectory() as scratch:
        output = Path(scratch, "result.json")
        error = run_verify(drills, "--only-own", f"--json={output}")
        if (result := read_result(output)) is None:
            raise Unproven(error)
    return [
        finding
        for finding in result.findings
        if finding.own is not None and finding.severity is Severity.CRITICAL
    ]
