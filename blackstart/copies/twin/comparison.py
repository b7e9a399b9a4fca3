"""Compare a twin with its host through ``hoststate``, and assign each loss to a check.

Automatic IPv6 addresses are not compared, because a twin has no IPv6 router. Units and Docker
containers are compared only on a host with systemd.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, replace
from datetime import UTC, datetime

from blackstart.copies.twin.blame.missing_resources import lack_of_problem
from blackstart.copies.twin.emulator import ARM
from blackstart.copies.twin.host import HostHardwareProfile
from blackstart.copies.twin.loss import (
    CONTAINERS,
    CUSTOM,
    DATA,
    GUESTS,
    MODULES,
    MOUNTS,
    NETWORK,
    NO_NAS,
    NO_PEERS,
    PORTS,
    RULES,
    SERVICES,
    UNITS,
    TwinLimitation,
    TwinRegression,
)
from blackstart.model.site.inventory import Inventory
from blackstart.observe.hoststate.changes import StateRegression
from blackstart.observe.hoststate.changes_builder import rules_for
from blackstart.observe.hoststate.comparing.tolerances import path_of
from blackstart.observe.hoststate.diagnosing import assessment
from blackstart.observe.hoststate.diagnosing.assessment import (
    RecoveryAssessment,
    assess,
    services_of,
)
from blackstart.observe.hoststate.losses.grouping import (
    RegressionCauseGroup,
    group_by_cause,
    owner_of,
)
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.subject_base import HostStateTopicFlag, HostStateTopicGroup
from blackstart.observe.hoststate.subjects.categories import (
    category_of,
    known_categories,
    parts_with,
)

CHECKS: Mapping[HostStateTopicGroup, str] = {
    HostStateTopicGroup.SYSTEM: UNITS,
    HostStateTopicGroup.UNITS: UNITS,
    HostStateTopicGroup.PORTS: PORTS,
    HostStateTopicGroup.CONTAINERS: CONTAINERS,
    HostStateTopicGroup.GUESTS: GUESTS,
    HostStateTopicGroup.MOUNTS: MOUNTS,
    HostStateTopicGroup.ADDRESSES: NETWORK,
    HostStateTopicGroup.SERVICES: SERVICES,
    HostStateTopicGroup.DATABASES: DATA,
    HostStateTopicGroup.DIRECTORIES: DATA,
    HostStateTopicGroup.NETWORK_SETTINGS: RULES,
    HostStateTopicGroup.MODULES: MODULES,
    HostStateTopicGroup.CLUSTERS: UNITS,
    HostStateTopicGroup.OTHER: CUSTOM,
}
"""The check for each category. A twin has its host's packages and files, so they have none."""
NOT_COMPARED = TwinLimitation("host and twin could not be compared", transient=True)
_LABELS = ("on the host", "in the twin")


@dataclass(frozen=True, slots=True)
class MachineBaseline:
    """A real machine, as its twin must come back.

    Attributes:
        host: Its hardware, or that of its node.
        omit: The parts of the state that are not compared.
        self_contained: See ``StateComparisonOptions``.
    """

    name: str
    state: HostState
    host: HostHardwareProfile
    inventory: Inventory
    omit: Collection[str] = ()
    self_contained: frozenset[str] = frozenset()

    @property
    def checks(self) -> set[str]:
        """Return the checks for which the machine's state could be read."""
        unasked = (
            set()
            if self.inventory.compare.requests
            else parts_with(HostStateTopicFlag.NEEDS_REQUESTS)
        )
        known = known_categories(self.state, self._omitted | unasked)
        return {check for category, check in CHECKS.items() if category in known}

    @property
    def _omitted(self) -> frozenset[str]:
        has_other_kernel = self.host.architecture == ARM
        return frozenset({*self.omit, *(("modules",) if has_other_kernel else ())})

    def compare(self, twin: HostState) -> tuple[list[TwinRegression], RecoveryAssessment]:
        """Return one loss for each cause, and the assessment that they come from."""
        rules = replace(
            rules_for(self.inventory, self.name),
            isolated=True,
            omit=self._omitted,
            labels=_LABELS,
            self_contained=self.self_contained,
        )
        result = assess(
            self.name,
            self.state,
            _within_boot_time(twin),
            rules,
            tolerate=self.inventory.tolerate,
            today=datetime.now(UTC).date(),
        )
        is_booting = twin.units.value is not None and twin.units.value.booting
        losses = [*self._unread(result, twin)]
        for found in result.losses:
            for cause in self._separate(
                RegressionCauseGroup(found.problem, found.consequences), twin
            ):
                if not _is_unused_driver(cause.problem, twin):
                    loss = self._loss(found, cause, twin)
                    pending = cause.problem in result.changes.pending or is_booting
                    losses.append(replace(loss, pending=pending and not loss.final))
        return losses, result

    def _lack(self, problem: StateRegression, twin: HostState) -> TwinLimitation | None:
        return lack_of_problem(problem, self.host, self.state, twin)

    def _separate(
        self, cause: RegressionCauseGroup, twin: HostState
    ) -> Iterator[RegressionCauseGroup]:
        """Split up the losses of one service, if the twin itself causes only some of them."""
        lack = self._lack(cause.problem, twin)
        others = [
            it
            for it in cause.consequences
            if (it.part == cause.problem.part and self._lack(it, twin) != lack)
            or (it.part == "units" and it.fix_is_preventive)  # it is also disabled
        ]
        yield RegressionCauseGroup(
            cause.problem, tuple(it for it in cause.consequences if it not in others)
        )
        for other in group_by_cause(others, self.state):
            yield from self._separate(other, twin)

    def _loss(
        self, found: assessment.CauseWithRegressions, cause: RegressionCauseGroup, twin: HostState
    ) -> TwinRegression:
        """Return one of the causes into which ``found`` was separated."""
        problem, owner = cause.problem, owner_of(cause.problem)
        is_remote_mount = any(
            it.part == "mounts" and it.external and it.owner == owner for it in cause.consequences
        )
        prevents = problem.fix_is_preventive or problem.part in parts_with(
            HostStateTopicFlag.PREVENTIVE_FIXES
        )
        path = path_of(self.name, problem)
        shared = replace(found, problem=problem, consequences=cause.consequences, path=path)
        return TwinRegression(
            check_of(problem),
            problem.key if problem.part == "firewall" else problem.subject,
            problem.text,
            unit="" if " " in owner or problem.part == "user_units" else owner,
            fix=problem.fix if prevents else "",
            final=problem.final or problem.looping or problem.part == "modules",
            looping=problem.looping,
            evidence=shared.evidence,
            lack=NO_NAS if is_remote_mount else self._lack(problem, twin),
            problem=problem,
            consequences=cause.consequences,
            host=self.name,
            item=problem.subject or problem.part,
            path=path,
            state=twin,
            services=services_of((problem, *cause.consequences), self.state),
            expired=found.expired if problem is found.problem else None,
        )

    def _unread(self, result: RecoveryAssessment, twin: HostState) -> Iterator[TwinRegression]:
        units = self.state.units.value
        host_is_booting = units is not None and units.booting
        if host_is_booting:
            lack = TwinLimitation("services that the host has not started yet were not compared")
            yield TwinRegression(
                UNITS, "host boot", "the host itself has not finished booting", lack=lack
            )
        for problem in result.unread:
            if problem.part == "units" and host_is_booting and twin.units.known:
                continue
            loss = TwinRegression(
                check_of(problem),
                f"unread {problem.key}",
                problem.text,
                lack=NOT_COMPARED,
                host=self.name,
                item=problem.subject or problem.part,
                path=path_of(self.name, problem),
            )
            if problem.part == "workloads" and not problem.final:  # etcd may have no quorum
                yield replace(loss, lack=NO_PEERS, problem=problem)
            else:
                yield replace(loss, pending=not problem.final)


def check_of(problem: StateRegression) -> str:
    """Return the check under which a problem is reported."""
    is_reachability = problem.part == "firewall" and problem.port
    return PORTS if is_reachability else CHECKS.get(category_of(problem.part), CUSTOM)


def _within_boot_time(state: HostState) -> HostState:
    """Hide the age of the boot: a twin that is slow to finish it has not failed."""
    if state.units.value is None:
        return state
    units = state.units.value.model_copy(update={"age_s": 0})
    return state.model_copy(update={"units": state.units.model_copy(update={"value": units})})


def _is_unused_driver(problem: StateRegression, twin: HostState) -> bool:
    """Report whether a module or driver is merely unused, because the twin has other devices."""
    modules = twin.modules.value
    available = modules.available or () if modules else ()
    return problem.part == "modules" and (not problem.subject or problem.subject in available)
