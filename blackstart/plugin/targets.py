"""Selects the targets of scenarios and checks from the inventory."""

import re
from collections.abc import Callable, Iterable, Mapping
from typing import Any

import pytest

from blackstart.errors import Refusal, format_location, scenario_error
from blackstart.model.site import hosting
from blackstart.plugin.consent_hints import want_consent
from blackstart.plugin.pytest_private import fixture_definitions, is_requested_by_drill
from blackstart.plugin.together import target_parameters
from blackstart.runtime.shipped import shipped_module_name
lazy from blackstart.drivers.testinfra_host import NamedTestinfraHost
lazy from blackstart.model.faults.table import faults, kind_of
lazy from blackstart.model.hypervisors.guest_ids import (
    proxmox_cluster_members,
    ssh_controlled_hypervisors,
)
lazy from blackstart.model.outages.subjects import hosts_with_ssh_login
lazy from blackstart.model.site.consents import could_consent, required_values
lazy from blackstart.model.site.inventory import Inventory
lazy from blackstart.model.site.redundancy import declared_guest_clusters
lazy from blackstart.observe.services.roles import corosync_nodes, standalone_hypervisors
lazy from blackstart.practice.simulation.targets import suitable_targets

SERVICE_FIXTURE = "target_unit_or_container"
NO_POSSIBLE_TARGET = "the inventory declares no host on which {fault} could be injected"
NO_MAX_DURATION = "the {fault} consent of {hosts} needs a limit, such as `max_duration: 15m`"
SUGGESTED_MAX_DURATION_S = 900.0
NO_POWER_CONTROL = {
    "out-of-band": "{fault} needs a BMC, and no node declares one (`out_of_band:`, `ipmi:`)",
    "power-control": (
        "{fault} needs a BMC or a power switch, and no node declares one (`out_of_band:`, `ipmi:`, "
        "`power_switch:`; see docs/how-to/power-control.md). The fault hard-reset needs neither"
    ),
}
"""The reason to skip a drill, by the kind of power control that its fault needs."""


class NoTargetSkipReason(str):
    """The reason for a skip because the inventory declares no target of the required kind."""

    __slots__ = ()


def _not_applicable(subject: str) -> NoTargetSkipReason:
    return NoTargetSkipReason(f"the inventory declares no {_SUBJECTS.get(subject, subject)}")


_SUBJECTS = {
    "dns": "host of a DNS server (`host:` in dns.servers, or `runs: [dns]`)",
    "dhcp": "host of a DHCP server (`host:` in dhcp, or `runs: [dhcp]`)",
    "maas": "host of MAAS (`host:` in maas, or `runs: [maas]`)",
    "docker": "host that runs Docker (a project in compose, or `runs: [docker]`)",
    "workloads": "guest, and no node without guests",
    "compose": "Docker Compose project",
    "mounts": "network mount",
    "shares": "network mount, and no consent to nas-cut-off with `pods: true`",
    "nfs": "NFS mount",
    "nas": "NFS mount, no NAS (`role: nas`) with a login, and no SMB server that consents",
    "corosync": "Proxmox VE cluster of two or more nodes",
    "libvirt": "hypervisor outside a Proxmox VE cluster",
    "ups": "UPS",
    "practice-ups": "emulated UPS, which only the rack has",
}
"""What each value of ``serving=`` requires of the inventory, in words."""


def _running_guests(inventory: Inventory) -> list[str]:
    return [name for name, guest in inventory.guests.items() if guest.running]


def _hosts_without_guests(inventory: Inventory) -> list[str]:
    hosts = hosting.running_hosts(inventory)
    return [name for name in hosts if not hosting.has_guests(inventory, name)]


def _nas_clients(inventory: Inventory) -> list[str]:
    return sorted({mount.host for mount in inventory.mounts.values()})


def _share_users(inventory: Inventory) -> list[str]:
    hosts = hosting.running_hosts(inventory)
    with_pods = (host for host in hosts if hosting.consents_for_pods(inventory, host))
    return sorted({*_nas_clients(inventory), *with_pods})


def _nfs_servers(inventory: Inventory) -> list[str]:
    return sorted({it.server for it in inventory.mounts.values() if it.protocol == "nfs"})


def _file_servers(inventory: Inventory) -> list[str]:
    """List each NAS, except one that serves only SMB mounts and consents to no outage."""
    servers = hosting.nas_hosts(inventory)
    consenting = (name for name in servers if hosting.nas_outage_consents(inventory, name))
    return sorted(
        {*_nfs_servers(inventory), *hosting.nas_hosts_without_mounts(inventory), *consenting}
    )


def _nodes_if_ups(inventory: Inventory) -> list[str]:
    """Return all nodes if the inventory declares a UPS or consents to ``ups-shutdown``."""
    consents = any("ups-shutdown" in node.may_break for node in inventory.nodes.values())
    return list(inventory.nodes) if inventory.supplies or consents else []


def _site_if_emulated_ups(inventory: Inventory) -> list[str]:
    """Return the site's name if it is a rack with an emulated UPS."""
    return [inventory.site] if inventory.rack is not None and inventory.supplies else []


def _k3s_servers(inventory: Inventory) -> list[str]:
    """List the servers of the k3s cluster."""
    return list(inventory.k3s.servers if inventory.k3s else ())


def _node_names(inventory: Inventory) -> list[str]:
    """List the nodes."""
    return list(inventory.nodes)


def _dns_servers(inventory: Inventory) -> list[str]:
    """List the DNS servers."""
    return list(inventory.dns.servers if inventory.dns else ())


def _dhcp_server_names(inventory: Inventory) -> list[str]:
    """List the DHCP servers."""
    return list(inventory.dhcp)


def _cluster_members(inventory: Inventory) -> list[str]:
    """List the nodes of the Proxmox VE cluster."""
    return list(proxmox_cluster_members(inventory))


def _corosync_nodes(inventory: Inventory) -> list[str]:
    return corosync_nodes(inventory)


def _standalone_hypervisors(inventory: Inventory) -> list[str]:
    return standalone_hypervisors(inventory)


def _libvirt_hosts(inventory: Inventory) -> list[str]:
    """List the nodes with `api: libvirt`."""
    return [name for name, node in inventory.nodes.items() if node.api == "libvirt"]


def _incus_hosts(inventory: Inventory) -> list[str]:
    """List the nodes with `api: incus`."""
    return [name for name, node in inventory.nodes.items() if str(node.api) == "incus"]


def _hosts_with_ssh(inventory: Inventory) -> list[str]:
    """Return the hosts with an ssh login: nodes, and running guests with ``ssh: true``."""
    return list(hosts_with_ssh_login(inventory))


def _redundancy_groups(inventory: Inventory) -> list[str]:
    """List the groups of servers that stand in for each other."""
    return list(declared_guest_clusters(inventory))


def guests_checked(inventory: Inventory, fixtures: Iterable[str]) -> list[str]:
    """Return the guests to run a check for.

    A check that uses the Proxmox VE API gets only the guests that this API manages. If there is no
    such API, it gets all guests and reports that itself.
    """
    running = _running_guests(inventory)
    if inventory.proxmox is None or {"proxmox", "requires_proxmox"}.isdisjoint(fixtures):
        return running
    others = ssh_controlled_hypervisors(inventory)
    return [name for name in running if inventory.guests[name].node not in others]


FIXTURES: Mapping[str, tuple[Callable[[Inventory], list[str]], str]] = {
    "node": (lambda inventory: list(inventory.nodes), "no node"),
    "target_guest": (_running_guests, "no guest"),
    "target_host": (hosting.running_hosts, "no node or guest"),
    "whole_site": (lambda inventory: [inventory.site], "not every node"),
}
SERVING: Mapping[str, Callable[[Inventory], list[str]]] = {
    "dns": hosting.dns_hosts,
    "dhcp": hosting.dhcp_hosts,
    "maas": hosting.maas_hosts,
    "compose": hosting.compose_hosts,
    "docker": hosting.docker_hosts,
    "workloads": _hosts_without_guests,
    "mounts": _nas_clients,
    "shares": _share_users,
    "nfs": _nfs_servers,
    "nas": _file_servers,
    "corosync": _corosync_nodes,
    "libvirt": _standalone_hypervisors,
    "ups": _nodes_if_ups,
    "practice-ups": _site_if_emulated_ups,
}
"""The values of ``serving=``, each with the function that lists the hosts providing it."""


def _has_consent(inventory: Inventory, target: str, fault: str | None, *, whole: bool) -> bool:
    """Return whether a target (with ``whole``, every node of the site) consents to a fault."""
    if fault is None:
        return True
    members = list(inventory.nodes) if whole else [target]
    return all(fault in inventory.may_break(member) for member in members)


def _missing_power_control(inventory: Inventory, fault: str, *, twins: bool) -> str | None:
    """Return the reason to skip a fault that needs power control if no node has it."""
    row = faults().get(fault)
    if row is None or row.needs is None or row.needs not in NO_POWER_CONTROL:
        return None
    switch_counts = row.needs == "power-control"
    if twins:
        return None if switch_counts else f"{fault} needs a BMC or a UPS, which twins do not have"
    if any(
        it.controllers or (switch_counts and it.power_switch) for it in inventory.nodes.values()
    ):
        return None
    return NO_POWER_CONTROL[row.needs].format(fault=fault)


def parametrize_drill_targets(
    metafunc: pytest.Metafunc, inventory: Callable[[], Inventory], *, consent_assumed: bool = False
) -> None:
    """Generate one drill for each target that consents to the scenario's fault.

    If none consents, one drill remains and is refused, so that the run does not pass. A drill is
    skipped only if the inventory declares no suitable target, or if it is marked ``optional``. With
    ``consent_assumed``, every suitable target is used if none consents. Raises ``UsageError`` for
    an unknown ``serving``.
    """
    marker = metafunc.definition.get_closest_marker("drill")
    wanted = [name for name in FIXTURES if is_requested_by_drill(metafunc, name)]
    if marker is None or not wanted:
        return
    (fixture,) = wanted
    targets = _targets_or_skip_reason(
        metafunc, marker, fixture, inventory(), consent_assumed=consent_assumed
    )
    if isinstance(targets, str):
        skipped = pytest.param(None, marks=pytest.mark.skip(reason=targets))
        metafunc.parametrize(fixture, [skipped], indirect=True)
    else:
        given = [_skip_unless_named(metafunc, marker, inventory(), name) for name in targets]
        metafunc.parametrize(fixture, given or [None], indirect=True)


def is_selected_by_name(config: pytest.Config, function: str) -> bool:
    """Return whether the command line names a test function, with ``-k`` or as ``FILE::NAME``."""
    given = [config.getoption("keyword"), *(it.partition("::")[2] for it in config.args)]
    return any(function in re.findall(r"\w+", text) for text in given)


def _is_named_target(metafunc: pytest.Metafunc, target: str) -> bool:
    """Return whether the command line names a scenario with this target, as in ``test_x[nas]``."""
    test_id = re.escape(f"{metafunc.definition.originalname}[{target}]")
    selections = (metafunc.config.getoption("keyword"), *metafunc.config.args)
    return any(re.search(rf"\b{test_id}", selection) for selection in selections)


def _skip_unless_named(
    metafunc: pytest.Metafunc, marker: pytest.Mark, inventory: Inventory, target: str
) -> object:
    """Return a target, marked as skipped if it has no guests and the scenario then needs naming."""
    name = metafunc.definition.originalname
    if (
        not marker.kwargs.get("named_without_guests")
        or hosting.has_guests(inventory, target)
        or is_selected_by_name(metafunc.config, name)
    ):
        return target
    reason = f"{target} has no guests, so this drill runs only when selected by name: -k {name}"
    return pytest.param(target, marks=pytest.mark.skip(reason=reason))


def _targets_or_skip_reason(  # noqa: PLR0911
    metafunc: pytest.Metafunc,
    marker: pytest.Mark,
    fixture: str,
    site: Inventory,
    *,
    consent_assumed: bool,
) -> list[str] | str:
    """Return the targets of a scenario, or the reason to skip it."""
    fault, serving = marker.kwargs.get("fault"), marker.kwargs.get("serving")
    found, twins = FIXTURES[fixture][0](site), metafunc.config.getoption("twin")
    if serving is not None:
        if serving not in SERVING:
            raise pytest.UsageError(f"unknown serving={serving!r}; use one of {', '.join(SERVING)}")
        found = [name for name in found if name in SERVING[serving](site)]
    if not found:
        return _describe_missing_provider(site, fixture, serving)
    missing = _missing_power_control(site, fault, twins=twins) if fault is not None else None
    if reason := missing or describe_unusable_fault(metafunc, fault):
        return reason
    whole = fixture == "whole_site"
    targets = [name for name in found if _has_consent(site, name, fault, whole=whole)]
    if targets and not is_selected_by_name(metafunc.config, metafunc.definition.originalname):
        ready = [name for name in targets if not _further_consent(site, marker, name)]
        if not (ready or consent_assumed):
            host, further = _further_consent(site, marker, targets[0])[0]
            suggest_consent(metafunc, site, further, [host], whole=False)
            return f"{host} does not consent to {further} under `may_break:`"
        targets = ready or targets
    if marker.kwargs.get("needs_max_duration") and not twins:
        limited = [name for name in targets if site.may_break(name)[str(fault)].max_duration]
        for name in () if limited else (targets or found)[:1]:
            values = {"duration": SUGGESTED_MAX_DURATION_S}
            want_consent(metafunc.config, metafunc.definition.nodeid, name, str(fault), values)
        return limited or NO_MAX_DURATION.format(fault=fault, hosts=" or ".join(found))
    if (twins or consent_assumed) and fault is not None and not targets:
        # A twin already consents to every fault that fits it.
        able = not twins and _simulatable_targets(site, fault, found, whole=whole, serving=serving)
        return able or _describe_missing_target(metafunc, site, fixture, fault, found)
    if metafunc.config.getoption("plan") and not twins:
        # The consent guard refuses a named target that has not consented, and prints its entry.
        targets = [name for name in found if name in targets or _is_named_target(metafunc, name)]
    if not targets and fault is not None:
        suggest_consent(metafunc, site, fault, list(site.nodes) if whole else found, whole=whole)
    may_lack_clients = serving == "nas" and {*found} <= {*hosting.nas_hosts_without_mounts(site)}
    if not targets and (marker.kwargs.get("optional") or may_lack_clients):
        return _missing_consent_message(fixture, str(fault))
    return targets


def _further_consent(site: Inventory, marker: pytest.Mark, target: str) -> list[tuple[str, str]]:
    """Return the host and fault of each missing consent, other than the scenario's main one."""
    needed = [(target, marker.kwargs.get("then"))]
    if marker.kwargs.get("at_hypervisor") and target in site.guests:
        needed.append((site.guests[target].node, marker.kwargs.get("fault")))
    return [(host, fault) for host, fault in needed if fault and fault not in site.may_break(host)]


def suggest_consent(
    metafunc: pytest.Metafunc, site: Inventory, fault: str, hosts: list[str], *, whole: bool
) -> None:
    """Suggest a consent for every host of a site-wide fault, or else for one that could give it."""
    able = [name for name in hosts if could_consent(site, name, fault)]
    if fault == "lease-renewal":  # these servers have static addresses
        servers = (*hosting.dhcp_hosts(site), *hosting.dns_hosts(site))
        able = [name for name in able if name not in servers]
    able.sort(key=lambda name: name in site.nodes and site.nodes[name].role == "nas")
    for name in able if whole else able[:1]:
        values = required_values(site, name, fault)
        want_consent(metafunc.config, metafunc.definition.nodeid, name, fault, values)


def _describe_missing_provider(inventory: Inventory, fixture: str, serving: str | None) -> str:
    """Explain why a fixture has no target, or none that provides the scenario's service."""
    if serving is None:
        return _not_applicable("running guest")
    providers = SERVING[serving](inventory)
    if not providers:
        return _not_applicable(serving)
    running = [name for name in providers if name in hosting.running_hosts(inventory)]
    if not running:
        return NoTargetSkipReason(f"{', '.join(providers)} is declared with `running: false`")
    return NoTargetSkipReason(
        f"the scenario is for {'nodes' if fixture == 'node' else 'guests'} only, and "
        f"{serving} runs on {', '.join(running)}"
    )


def _describe_missing_target(
    metafunc: pytest.Metafunc, inventory: Inventory, fixture: str, fault: str, candidates: list[str]
) -> str:
    """Explain why a simulated or twin drill has no target; some faults need consent even there."""
    nodes = (name for name in candidates if name in inventory.nodes)
    if any(could_consent(inventory, name, fault) for name in nodes):
        suggest_consent(metafunc, inventory, fault, candidates, whole=False)
        return _missing_consent_message(fixture, fault)
    return NO_POSSIBLE_TARGET.format(fault=fault)


def describe_unusable_fault(metafunc: pytest.Metafunc, fault: str | None) -> str | None:
    """Return the reason to skip a scenario whose fault is replaced, or has no effect on twins."""
    if fault is not None and kind_of(fault).needs_internet and metafunc.config.getoption("twin"):
        return f"twins have no internet, so {fault} runs only on the real site"
    shipped = shipped_module_name(metafunc.definition.path) is not None
    if not shipped or fault is None or not kind_of(fault).runs:
        return None
    return (
        f"{fault} is your custom fault, so its consent does not cover the shipped "
        "scenario (may_break allows only your version)"
    )


def _missing_consent_message(fixture: str, fault: str) -> str:
    return f"{FIXTURES[fixture][1]} in the inventory consents to {fault} under `may_break:`"


def _simulatable_targets(
    inventory: Inventory, fault: str, names: list[str], *, whole: bool, serving: str | None
) -> list[str]:
    """Return the targets on which the simulation can inject the fault."""
    members = list(inventory.nodes) if whole else names
    able = suitable_targets(inventory, fault, members, serving)
    return (names if able == members else []) if whole else able


def parameters_of(item: pytest.Item) -> Mapping[str, Any]:
    """Return the parameters of a test, by name."""
    return item.callspec.params if hasattr(item, "callspec") else {}


def lacks_target(item: pytest.Item) -> bool:
    """Return whether a test is a drill for which no target was found."""
    values = parameters_of(item)
    return any(values[name] is None for name in FIXTURES if name in values)


def target_of(item: pytest.Item) -> str:
    """Return the host or site that a drill's fixture names, or "" if it has no such fixture."""
    values = parameters_of(item)
    target = next((str(values[name]) for name in FIXTURES if values.get(name)), "")
    return target or getattr(values.get(SERVICE_FIXTURE), "host", "")


def describe_planned_drill(item: pytest.Item, inventory: Inventory) -> str:
    """Describe a drill's fault, target and consent in one line; return "" for other tests."""
    marker = item.get_closest_marker("drill")
    values = parameters_of(item)
    if marker is None or values.get(SERVICE_FIXTURE, "") is None:
        return ""
    target = target_of(item)
    fault = marker.kwargs.get("fault", "an undeclared fault")
    consent = inventory.may_break(target).get(fault)
    until = f" (consent until {consent.until})" if consent is not None else ""
    return f"  {item.name}: {fault} on {target or 'no target'}{until}"


CHECKED: Mapping[str, tuple[Callable[[Inventory], list[str]], str]] = {
    "k3s_server": (_k3s_servers, "k3s server"),
    "host": (_hosts_with_ssh, "host with an ssh login"),
    "machine": (_node_names, "node"),
    "node_or_guest": (hosting.running_hosts, "node or running guest"),
    "name_server": (_dns_servers, "DNS server"),
    "dhcp_server": (_dhcp_server_names, "DHCP server"),
    "hypervisor": (_cluster_members, "Proxmox VE node"),
    "libvirt_host": (_libvirt_hosts, "libvirt host (`api: libvirt`)"),
    "incus_host": (_incus_hosts, "Incus host (`api: incus`)"),
    "redundancy_group": (_redundancy_groups, "group of redundant servers"),
}
"""The target fixtures of checks, except ``guest``: how to list their targets, and their name."""
TARGETS = frozenset({"guest", *CHECKED})
"""Every fixture that names the target of a check."""


def parametrize_servers(metafunc: pytest.Metafunc, inventory: Callable[[], Inventory]) -> None:
    """Generate one check for each declared server or host, or skip it if there is none."""
    marker = metafunc.definition.get_closest_marker("check")
    if marker is None:
        return
    for fixture in CHECKED.keys() & set(metafunc.fixturenames):
        if is_provided_by_user(metafunc, fixture):
            continue
        declared, serving = CHECKED[fixture]
        skip = pytest.mark.skip(reason=_not_applicable(serving))
        servers = declared(inventory())
        if fixture == "host" and shipped_module_name(metafunc.definition.path) is None:
            hosts = [
                pytest.param(_shared_testinfra_host(metafunc.config, name), id=name)
                for name in servers
            ]
            # Module scope, as in testinfra, so that a user's module fixtures can use it.
            metafunc.parametrize(fixture, hosts or [pytest.param(None, marks=skip)], scope="module")
        else:
            targets = target_parameters(metafunc, fixture, servers, TARGETS)
            metafunc.parametrize(fixture, targets or [pytest.param(None, marks=skip)])


def _shared_testinfra_host(config: pytest.Config, name: str) -> NamedTestinfraHost:
    """Return the ``host`` object for a user's checks; it is shared, so each host connects once."""
    known = config.stash.setdefault(ASKED, {})
    return known.setdefault(name, NamedTestinfraHost(name))


ASKED = pytest.StashKey[dict[str, "NamedTestinfraHost"]]()
TESTINFRA = "_testinfra_host"
"""The fixture behind testinfra's ``host``, which testinfra parametrises."""


def disable_testinfra_hosts(metafunc: pytest.Metafunc) -> None:
    """Stop testinfra from adding its hosts to a check whose ``host`` is from the inventory."""
    marker = metafunc.definition.get_closest_marker("check")
    ours = marker is not None and not is_provided_by_user(metafunc, "host")
    if ours and {"host", TESTINFRA} <= set(metafunc.fixturenames):
        metafunc.fixturenames.remove(TESTINFRA)


def is_provided_by_user(metafunc: pytest.Metafunc, fixture: str) -> bool:
    """Return whether the user, not the inventory, provides a target fixture for an unmarked check.

    That is so if the user defines a fixture of that name, or names hosts for testinfra.
    """
    marker = metafunc.definition.get_closest_marker("check")
    if marker is None or not marker.kwargs.get("placed") or fixture not in metafunc.fixturenames:
        return False
    defined = fixture_definitions(metafunc.definition, fixture)
    if not defined:
        return False
    if defined[-1].function.__module__ == "testinfra.plugin":
        named = (metafunc.config.getoption(name, None) for name in ("hosts", "connection"))
        return hasattr(metafunc.module, "testinfra_hosts") or any(named)
    return not defined[-1].is_built_in


def split_tour(items: list[pytest.Item]) -> tuple[list[pytest.Item], list[pytest.Item]]:
    """Split the tests into those of the tour (one drill for each kind of fault) and the rest.

    The tour takes the first scenario of each fault, and varies the targets to cover the site. If
    every scenario of a fault is skipped, the first one stays, so that its reason is reported.
    """
    kinds: dict[str, list[pytest.Item]] = {}
    skipped: dict[str, pytest.Item] = {}
    chosen: list[pytest.Item] = []
    for item in items:
        marker = item.get_closest_marker("drill")
        if marker is None:
            chosen.append(item)
        elif item.get_closest_marker("skip") is None:
            kinds.setdefault(str(marker.kwargs.get("fault")), []).append(item)
        else:
            skipped.setdefault(str(marker.kwargs.get("fault")), item)
    chosen += (item for fault, item in skipped.items() if fault not in kinds)
    for turn, drills in enumerate(kinds.values()):
        scenario = drills[0].nodeid.partition("[")[0]
        first = [item for item in drills if item.nodeid.partition("[")[0] == scenario]
        chosen.append(first[turn % len(first)])
    left_out = [item for item in items if item not in chosen]
    return [item for item in items if item in chosen], left_out


def _require_known_fault(request: pytest.FixtureRequest, fault: str) -> None:
    """Raise ``ScenarioError`` if the fault in a scenario's marker does not exist."""
    if fault not in faults():
        path, line, _ = request.node.location
        known = ", ".join(faults())
        said = f"there is no fault {fault!r}; use one of {known}"
        raise scenario_error(
            said, at=format_location(str(request.config.rootpath / path), line + 1)
        )


def _target_or_refuse(request: pytest.FixtureRequest) -> str:
    if request.param is None:
        marker = request.node.get_closest_marker("drill")
        fault = marker.kwargs.get("fault", "this fault") if marker is not None else "this fault"
        if marker is not None and "fault" in marker.kwargs:
            _require_known_fault(request, fault)
        raise Refusal([_missing_consent_message(str(request.fixturename), fault)])
    return str(request.param)


@pytest.fixture
def node(request: pytest.FixtureRequest) -> str:
    """Return the target node's name; the drill runs once for each node that consents."""
    return _target_or_refuse(request)


@pytest.fixture
def target_guest(request: pytest.FixtureRequest) -> str:
    """Return the target guest's name; the drill runs once for each running guest that consents."""
    return _target_or_refuse(request)


@pytest.fixture
def target_host(request: pytest.FixtureRequest) -> str:
    """Return the target's name; the drill runs once for each consenting node and running guest."""
    return _target_or_refuse(request)


@pytest.fixture
def whole_site(request: pytest.FixtureRequest) -> str:
    """Return the site's name, for a fault on all nodes at once; every node must consent to it."""
    return _target_or_refuse(request)
