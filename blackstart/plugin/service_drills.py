"""The fixture ``target_unit_or_container``: one drill for each service that ``units:`` allows."""

from collections.abc import Callable, Generator, Iterator, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any

import pytest

from blackstart.errors import BlackstartError, Refusal, Unproven
from blackstart.model.faults.service_target import ServiceTarget
from blackstart.model.site.hosting import running_hosts
from blackstart.plugin.consent_hints import want_consent
from blackstart.plugin.outcome import REFUSED
from blackstart.plugin.settings import SETTINGS
from blackstart.plugin.targets import (
    SERVICE_FIXTURE,
    describe_unusable_fault,
    is_selected_by_name,
    suggest_consent,
)
lazy from blackstart.drills.safety.site_lock import describe_site_lock
lazy from blackstart.model.faults.parameters import UNITS
lazy from blackstart.model.faults.table import SHIPPED
lazy from blackstart.model.hypervisors.guest_access import (
    enterable_containers,
    service_access_refusal,
)
lazy from blackstart.model.outages.subjects import hosts_with_login
lazy from blackstart.model.site.inventory import Inventory
lazy from blackstart.observe.services.choice import ServiceSelection, choose
lazy from blackstart.observe.services.clients import count_dependents
lazy from blackstart.observe.services.consent import missing_consent
lazy from blackstart.observe.services.model import HostServices
lazy from blackstart.observe.services.report import (
    describe_choice,
    describe_undrilled,
    proposed_units,
    untried_services,
)
lazy from blackstart.plugin.display import DISPLAY
lazy from blackstart.plugin.removed_services import describe_removals, removed_services
lazy from blackstart.plugin.service_ids import (
    could_be_selected,
    id_for_name,
    id_for_service,
    keywords_for_unread_host,
)
lazy from blackstart.plugin.service_source import ServiceLister

NO_UNITS = (
    "no consent to {fault} has `units:`, which selects the services (docs/how-to/services.md)"
)
NO_FIRST_CONSENT = "no host consents to both {} and {} under `may_break:`"
NOT_NAMED = "select it by name with -k, or choose services with --set units=all"


@dataclass(frozen=True, slots=True)
class UnresolvedServiceParameter:
    """The parameter of a drill whose service could not be determined."""

    host: str
    error: BlackstartError
    is_whole_host: bool = False


@dataclass
class _ServiceSelection:
    """What was read and chosen for one fault, by host."""

    services: dict[str, HostServices] = field(default_factory=dict)
    choices: dict[str, ServiceSelection] = field(default_factory=dict)
    parameters: list[Any] = field(default_factory=list)


@pytest.fixture
def target_unit_or_container(request: pytest.FixtureRequest) -> ServiceTarget:
    """Return a unit or container; the drill runs once for each one that ``units:`` allows."""
    parameter = getattr(request, "param", None)
    if isinstance(parameter, UnresolvedServiceParameter):
        raise parameter.error
    if not isinstance(parameter, ServiceTarget):
        raise Refusal([f"{request.node.nodeid}: add @pytest.mark.drill(fault=..., budget='5m')"])
    return parameter


class ServiceDrillsPlugin:
    """A pytest plugin that generates the drills of services, orders them and lists the rest.

    ``make_source`` takes a scenario, whose fixtures may replace the site.
    """

    def __init__(
        self,
        config: pytest.Config,
        inventory: Inventory,
        make_source: Callable[[pytest.Metafunc], ServiceLister],
    ) -> None:
        self._config, self._inventory, self._make_source = config, inventory, make_source
        self._scenario: pytest.Metafunc | None = None
        self._selections: dict[str, _ServiceSelection] = {}
        self._selected: dict[str, pytest.Item] = {}
        self._tried: set[tuple[str, ServiceTarget]] = set()
        self._lines: list[str] = []

    @cached_property
    def _source(self) -> ServiceLister:
        assert self._scenario is not None
        return self._make_source(self._scenario)

    def pytest_generate_tests(self, metafunc: pytest.Metafunc) -> None:
        """Generate a scenario's drills, or one skipped test that says why there are none."""
        marker = metafunc.definition.get_closest_marker("drill")
        if marker is None or SERVICE_FIXTURE not in metafunc.fixturenames:
            return
        self._scenario, fault = metafunc, _fault_of(metafunc.definition)
        _require_fault_with_units(metafunc, fault)
        first_fault = str(marker.kwargs.get("fault"))
        reason = describe_unusable_fault(metafunc, first_fault)
        wanted = self._wanted_units(metafunc.definition, fault)
        hosts = {*wanted}
        is_named = is_selected_by_name(self._config, metafunc.definition.originalname)
        if first_fault != fault and wanted:
            consenting = {host for host in hosts if first_fault in self._inventory.may_break(host)}
            hosts = consenting or (hosts if is_named or self._source.consent_assumed else set())
            if not (reason or hosts):
                reason = NO_FIRST_CONSENT.format(first_fault, fault)
                suggest_consent(metafunc, self._inventory, first_fault, [*wanted], whole=False)
        if reason is None and wanted and could_be_selected(metafunc.definition):
            if fault not in self._selections:
                self._selections[fault] = self._select(fault, wanted)
            parameters = self._selections[fault].parameters
            if parameters := [entry for entry in parameters if _host_of(entry) in hosts]:
                metafunc.parametrize(SERVICE_FIXTURE, parameters, indirect=True)
                return
            reason = f"`units: all` finds no service for {fault} on {', '.join(wanted)}"
            if not any("all" in names for names in wanted.values()):
                reason = describe_removals(self._config) or reason
        elif reason is None:
            reason = NO_UNITS.format(fault=fault)
            reason += f"; {NOT_NAMED}" if self._source.consent_assumed else ""
        skipped = pytest.param(None, marks=pytest.mark.skip(reason=reason))
        metafunc.parametrize(SERVICE_FIXTURE, [skipped], indirect=True)

    def _hosts(self, fault: str) -> list[str]:
        """Return the hosts that consent to a fault, or that are assumed to."""
        if self._source.consent_assumed:
            return self._reachable_hosts()
        hosts = running_hosts(self._inventory)
        return [host for host in hosts if fault in self._inventory.may_break(host)]

    def _reachable_hosts(self) -> list[str]:
        return [*hosts_with_login(self._inventory), *enterable_containers(self._inventory)]

    def _wanted_units(self, scenario: pytest.Function, fault: str) -> dict[str, tuple[str, ...]]:
        """Return the names to resolve on each host: those of ``--set``, or of its consent."""
        hosts, setting = self._hosts(fault), self._config.stash.get(SETTINGS, {}).get("units")
        if isinstance(setting, tuple):
            return dict.fromkeys(hosts or self._reachable_hosts(), setting)
        consents = {host: self._source.consented_units(host, fault) for host in hosts}
        if any(consents.values()):
            return {host: units for host, units in consents.items() if units}
        is_named = is_selected_by_name(self._config, scenario.originalname)
        return dict.fromkeys(hosts, ("all",)) if self._source.consent_assumed and is_named else {}

    def _select(self, fault: str, wanted: Mapping[str, tuple[str, ...]]) -> _ServiceSelection:
        selection = _ServiceSelection()
        for host, services in self._source.read(wanted).items():
            if isinstance(services, str):
                reason = services.removeprefix(f"{host}: ")
                error: BlackstartError = Unproven(
                    f"the services of {host} could not be read: {reason}"
                )
                if refusal := service_access_refusal(self._inventory, host):
                    error = Refusal([refusal])
                selection.parameters.append(
                    pytest.param(
                        UnresolvedServiceParameter(host, error, is_whole_host=True), id=host
                    )
                )
            else:
                selection.services[host] = services
                excluded = self._source.excluded_units(host, fault)
                removed = removed_services(self._config).units.get(host, ())
                names = [name for name in wanted[host] if name not in removed]
                selection.choices[host] = choose(services, names, fault, excluded)
        if "units" in self._config.stash.get(SETTINGS, {}):
            self._narrow_setting(fault, selection, next(iter(wanted.values())))
        for host, choice in selection.choices.items():
            services = selection.services[host]
            selection.parameters += (
                pytest.param(service.target_on(host), id=id_for_service(services, service))
                for service in choice.chosen
            )
            # Another drill may be keeping the service stopped.
            locked = describe_site_lock(self._inventory.site) if choice.errors else ""
            selection.parameters += (
                pytest.param(
                    UnresolvedServiceParameter(host, Refusal([locked or text])),
                    id=id_for_name(host, name),
                )
                for name, text in choice.errors.items()
            )
        return selection

    def _narrow_setting(
        self, fault: str, selection: _ServiceSelection, names: tuple[str, ...]
    ) -> None:
        """Apply each name of ``--set`` to the hosts that run it and, if any does, that allow it."""
        kept: set[ServiceTarget] = set()
        for name in names:
            targets = [
                service.target_on(host)
                for host, services in selection.services.items()
                for service in choose(services, [name], fault).chosen
            ]
            allowed = []
            for target in targets:
                units = self._source.consented_units(target.host, fault)
                excluded = self._source.excluded_units(target.host, fault)
                services = selection.services[target.host]
                if missing_consent(services, units, fault, target, excluded) is None:
                    allowed.append(target)
            is_assumed = self._source.consent_assumed and (name == "all" or not allowed)
            kept.update(targets if is_assumed else allowed or targets)
            for choice in selection.choices.values() if targets else ():
                choice.errors.pop(name, None)
        for host, choice in selection.choices.items():
            choice.chosen = [item for item in choice.chosen if item.target_on(host) in kept]

    def pytest_itemcollected(self, item: pytest.Item) -> None:
        """Keep ``-k`` from hiding that the services of a host could not be read."""
        if host := unread_host_of(item):
            item.extra_keyword_matches |= keywords_for_unread_host(item, host)

    @pytest.hookimpl(wrapper=True)
    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> Generator[None]:
        """After the selection, put first in each scenario the services with the most clients."""
        yield
        positions: dict[str, list[int]] = {}
        for index, item in enumerate(items):
            if SERVICE_FIXTURE in getattr(item, "fixturenames", ()) and _fault_of(item):
                self._selected[item.nodeid] = item
            if isinstance(_parameter_of(item), ServiceTarget):
                positions.setdefault(item.nodeid.partition("[")[0], []).append(index)
        for indexes in (indexes for indexes in positions.values() if len(indexes) > 1):
            ordered = sorted((items[index] for index in indexes), key=self._rank)
            for index, item in zip(indexes, ordered, strict=True):
                items[index] = item
        if self._config.getoption("plan"):
            for fault, item in {_fault_of(item): item for item in self._selected.values()}.items():
                self._lines += self._describe_plan(fault, item)

    @property
    def _selected_hosts(self) -> set[str]:
        return {getattr(_parameter_of(item), "host", "") for item in self._selected.values()}

    def _rank(self, item: pytest.Item) -> int:
        target = _parameter_of(item)
        assert isinstance(target, ServiceTarget)
        return -count_dependents(self._source.clients(), target.host, target.key)

    def _describe_plan(self, fault: str, item: pytest.Item) -> Iterator[str]:
        """Yield what was chosen on each host, and propose ``units:`` where there is none."""
        source, selection = self._source, self._selections.get(fault, _ServiceSelection())
        for host, choice in selection.choices.items():
            if host in self._selected_hosts or (choice.omitted and not choice.chosen):
                services = selection.services[host]
                chosen, *omitted = describe_choice(services, fault, choice, source.clients())
                yield chosen
                if self._config.get_verbosity() > 0 or not choice.chosen:
                    yield from omitted
                    listed = [*choice.chosen, *choice.omitted]
                    yield from describe_undrilled(services, fault, listed, source.clients())
        if source.consent_assumed or "units" in self._config.stash.get(SETTINGS, {}):
            return
        hosts = self._hosts(fault)
        if not hosts and is_selected_by_name(self._config, item.name.partition("[")[0]):
            hosts = self._reachable_hosts()
        lacking = {host: ("all",) for host in hosts if not source.consented_units(host, fault)}
        for host, reading in source.read(lacking).items():
            units: tuple[str, ...] = ("all",)
            if not isinstance(reading, str):
                units = proposed_units(reading, fault, source.clients())
                yield from describe_undrilled(reading, fault, (), source.clients())
            if units:
                want_consent(self._config, item.nodeid, host, fault, {"units": units})

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        """Record the services whose drill was not refused."""
        item = self._selected.get(report.nodeid)
        has_run = report.when == "call" and not (report.skipped or getattr(report, REFUSED, False))
        if (
            item is not None
            and has_run
            and isinstance(target := _parameter_of(item), ServiceTarget)
        ):
            self._tried.add((_fault_of(item), target))

    @pytest.hookimpl(tryfirst=True)
    def pytest_terminal_summary(self) -> None:
        """Print what a plan has chosen. Count the services that a run omits, or list them."""
        display = self._config.stash.get(DISPLAY, None)
        if display is None or not self._selected:
            return
        for line in self._lines:
            display.print("services", line)
        is_run = not (self._config.getoption("plan") or self._config.option.collectonly)
        for fault in dict.fromkeys(map(_fault_of, self._selected.values())) if is_run else ():
            tried = {target for name, target in self._tried if name == fault}
            read = self._selections.get(fault, _ServiceSelection()).services
            hosts = (services for host, services in read.items() if host in self._selected_hosts)
            for services in hosts:
                untried = untried_services(services, tried)
                display.untried_services.update((services.host, name) for name in untried)
                if untried and self._config.get_verbosity() > 0:
                    display.print("not tried", f"{fault} on {services.host}: {', '.join(untried)}")


def unread_host_of(item: pytest.Item) -> str:
    """Return the host if a drill stands for all of its services, which could not be read."""
    parameter = _parameter_of(item)
    is_unread = isinstance(parameter, UnresolvedServiceParameter) and parameter.is_whole_host
    return getattr(parameter, "host", "") if is_unread else ""


def _parameter_of(item: pytest.Item) -> object:
    return item.callspec.params.get(SERVICE_FIXTURE) if hasattr(item, "callspec") else None


def _host_of(parameter_set: Any) -> str:
    return str(parameter_set.values[0].host)


def _fault_of(item: pytest.Item) -> str:
    """Return the fault whose consent selects the services: the second one, if there are two."""
    marker = item.get_closest_marker("drill")
    return str(marker.kwargs.get("then") or marker.kwargs.get("fault", "")) if marker else ""


def _require_fault_with_units(metafunc: pytest.Metafunc, fault: str) -> None:
    able = [name for name, row in SHIPPED.items() if UNITS in row.parameters]
    if fault not in able:
        raise pytest.UsageError(
            f"{metafunc.definition.nodeid}: {SERVICE_FIXTURE} needs one of these faults in the "
            f"drill marker: {', '.join(able)}"
        )
