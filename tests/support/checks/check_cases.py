"""For every check of ``checks/``: what it is red on, what it is green on, and what it then says.

Most of it is what the tests of each subject are made of; what those hand to another process stands
here. A check without a case in these gets its cases from ``tests/looks/hosts``.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import cache
from typing import Any

import pytest

from blackstart.errors import Found, Unproven
from blackstart.model.hosts.boot import HostBootFacts
from blackstart.model.hypervisors.proxmox_facts import ProxmoxStorageConfig
from blackstart.model.network.dhcp_facts import DhcpAddressRange
from blackstart.model.network.maas_facts import DnsRecord, MaasFacts
from blackstart.model.snapshots.cluster import ClusterMemberHealth, MachineClusterReport
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.plugin import fact_fixtures as pytest_facts
from blackstart.predict.graph.builder import BootGraphInputs
from tests.support.checks import backup_cases as backups
from tests.support.checks import cluster_cases as clusters
from tests.support.checks import dns_cases as names
from tests.support.checks import guest_cases as guests
from tests.support.checks import guest_network_cases as networks
from tests.support.checks import host_cases as hosts
from tests.support.checks import k3s_cases as k3s
from tests.support.checks import kubernetes_cases as kubernetes
from tests.support.checks import libvirt_cases as libvirt
from tests.support.checks import look_power
from tests.support.checks import maas_cases as maas
from tests.support.checks.check_runner import CHECKS, asked_by, call, checks_in
from tests.support.checks.host_boots import SUBJECTS, rewritten
from tests.support.checks.host_boots import well as well_host
from tests.support.checks.look_files import Look, _host
from tests.support.checks.proxmox_cases import Given, managing, site
from tests.support.checks.proxmox_cases import facts as snapshot
from tests.support.checks.start_drifts import RIGHT
from tests.support.checks.storage_drifts import sdn, zfs
from tests.support.invariants.drill_evidence import document, lost, seen
from tests.support.invariants.drill_evidence import site as drilled
from tests.support.paths import ROOT
from tests.support.sites import dhcp_offers, graph_sites, maas_names, maas_site, power_sites
from tests.support.sites import guest_addresses as addresses
from tests.support.states import dns_clients
from tests.support.states.cluster_views import cluster
from tests.support.states.cluster_views import member as cluster_member

EVERY = checks_in(*(path.stem for path in sorted(CHECKS.glob("test_*.py"))))
"""Every check there is, by its name without ``test_``."""


def heard(check: Callable[..., Any], given: Given) -> Given:
    """What of a case reaches the check: the rest may change, and it says the same."""
    asked = asked_by(check, {*given, "boot_graph", "proxmox"})
    if "boot_graph" in asked:
        asked |= {"inputs"}
    if "proxmox" in asked and "hypervisor_and_bmc_facts" in given:
        asked = asked - {"proxmox"} | {"hypervisor_and_bmc_facts", "inventory"}
    return {name: value for name, value in given.items() if name in asked}


def verdict(check: Callable[..., Any], given: Given) -> str:
    """How it ends. What is neither a finding nor a gap of knowledge is a defect, and raised."""
    made = {"boot_graph": graph_sites.graph(given["inputs"])} if "inputs" in given else {}
    try:
        if "hypervisor_and_bmc_facts" in given:
            fixture = pytest_facts.proxmox._get_wrapped_function()
            made["proxmox"] = fixture(given["hypervisor_and_bmc_facts"], given["inventory"])
        call(check, {**given, **made})
    except Found:
        return "fail"
    except Unproven:
        return "unproven"
    except pytest.skip.Exception:
        return "n/a"
    return "pass"


def host(facts: HostBootFacts) -> Given:
    """A host that says this of its next boot."""
    return {**dict.fromkeys(("host", "machine"), "a1"), "host_boot_facts": {"a1": facts}} | {
        "inventory": drilled()
    }


def waiting(inputs: BootGraphInputs, **target: str) -> Given:
    """A site of whose boot graph somebody asks."""
    return {"inputs": inputs, "inventory": inputs.inventory, **target}


def addressed(facts: SiteFacts, **target: str) -> Given:
    """A site of whose address book somebody asks."""
    return {"facts": facts, "inventory": addresses.inventory(), **target}


def served(**changes: Any) -> Given:
    """A site with the DHCP server of ``far`` otherwise."""
    return addressed(addresses.agreeing(dhcp={"far": addresses.dhcp(**changes)}))


def member(node: Any = None, server: Any = None) -> Given:
    """A server of k3s, and the node that it is."""
    whole = k3s.cluster(
        [node or k3s.node("k1", "10.0.0.104")], {"k1": server or k3s.server("10.0.0.104")}
    )
    facts = SiteFacts(taken_at=0.0, k3s=whole)
    return {"k3s_server": "k1", "facts": facts, "inventory": k3s.declared()}


def region(**changes: Any) -> Given:
    """A site whose MAAS says something else."""
    facts: MaasFacts = maas.QUIET.model_copy(update=changes)
    return {"facts": SiteFacts(taken_at=0.0, maas=facts), "inventory": addresses.inventory()}


def resolved_without_record() -> Given:
    """Return a site whose MAAS resolves a declared name that is not in its records."""
    facts = names.answering(**names.WELL).model_copy(update={"maas": maas.QUIET})
    declared = {"url": "https://192.0.2.61/MAAS", "key": "env:KEY", "host": "box"}
    inventory = drilled(maas=declared).model_copy(update={"dns": names.lab().dns})
    return {"facts": facts, "inventory": inventory}


def resolved_from_records() -> Given:
    """Return a site whose MAAS has a record for each declared name that it resolves."""
    given = resolved_without_record()
    records = tuple(
        DnsRecord(fqdn=key.partition("/")[2], rrtype="A", value=address, node=None, resource=1)
        for key, answer in given["facts"].dns_answers.items()
        for address in answer.value
    )
    known = maas.QUIET.model_copy(update={"dns_records": seen(records)})
    return {**given, "facts": given["facts"].model_copy(update={"maas": known})}


def offering(name_server: str) -> Given:
    """Return a site whose DHCP server offers this name server."""
    given = offered("192.0.2.1")
    offer = dhcp_offers.offer("192.0.2.1", name_servers=(name_server,))
    details = {"one": dhcp_offers.Network().tested(given["inventory"], offer)}
    return {**given, "facts": given["facts"].model_copy(update={"dhcp_offer_details": details})}


def offered(*servers: str) -> Given:
    """A site in which these offer addresses, and the first one should."""
    declared = {"one": {"address": "192.0.2.1", "interface": "eno1"}}
    return {
        "dhcp_server": "one",
        "facts": SiteFacts(taken_at=0.0, dhcp_offers={"eno1": seen(servers, "dhcp eno1")}),
        "inventory": drilled(dhcp=declared),
    }


def client(content: str) -> Given:
    """A NAS without a login, and what hosts find in what they mount from it."""
    nas = {"address": "192.0.2.20", "role": "nas", "ssh": "none"}
    facts = rewritten("content", ". /mnt/media", f"{content} /mnt/media")
    return {
        "machine": "nas",
        "host_boot_facts": {"a1": facts, "a2": well_host()},
        "inventory": drilled(nodes={**document()["nodes"], "nas": nas}),
    }


def twin() -> Given:
    """Two machines with one boot id."""
    facts = snapshot()
    return {
        "machine": "a1",
        "facts": facts.model_copy(update={"hosts": {**facts.hosts, "a2": facts.hosts["a1"]}}),
    }


def named(**answers: Any) -> Given:
    """A name server that answers so."""
    facts = names.answering(**{**names.WELL, **answers})
    return {"name_server": "one", "facts": facts, "inventory": names.lab()}


def before_its_store() -> BootGraphInputs:
    """A guest whose store is found through a guest that starts after it."""
    well = graph_sites.inputs(3)
    store = ProxmoxStorageConfig(name="nfs", kind="nfs", servers=("nas1.lab.test",))
    given = graph_sites.with_guest(well, "docker1", scsi0="nfs:1/x.raw", startup="order=0")
    own = replace(well.names["pve1"], resolvers=seen(("10.0.0.50",), "ssh pve1: resolv.conf"))
    stores = seen((store, *graph_sites.STORES), "api GET storage")
    return replace(given, names={**given.names, "pve1": own}, stores=stores)


def by_name() -> BootGraphInputs:
    """A host whose boot waits for its own guest."""
    given = graph_sites.by_name(graph_sites.inputs(3), "pve1")
    own = replace(given.names["pve1"], resolvers=seen(("10.0.0.50",), "ssh pve1: resolv.conf"))
    return replace(given, names={**given.names, "pve1": own})


def clustered(*members: Any) -> Given:
    """Return a site whose node a1 belongs to a cluster of these members."""
    return {
        "machine": "a1",
        "clusters": (cluster(*members),),
        "cluster_views": {"a1": seen(MachineClusterReport(), "ssh a1")},
        "facts": SiteFacts(taken_at=0.0),
        "inventory": drilled(),
    }


DEGRADED = clustered("a1", "a2", cluster_member("far", ClusterMemberHealth.UNHEALTHY))
HERE: Mapping[str, Sequence[Given]] = {
    "clusters_can_lose_the_host": (DEGRADED,),
    "clusters_are_healthy": (DEGRADED,),
    "clusters_outlive_the_host": (clustered("a1", "a2"),),
    "boot_does_not_wait_for_itself": (waiting(by_name(), machine="pve1"),),
    "guest_start_does_not_wait_for_itself": (waiting(before_its_store(), guest="docker1"),),
    "group_survives_any_one_loss": (
        waiting(
            graph_sites.with_guest(graph_sites.inputs(3), "dns2", node=seen("pve1", "api")),
            redundancy_group="dns",
        ),
    ),
    "every_source_agrees": (
        addressed(
            addresses.with_guest("box", interfaces=seen({addresses.BOX: ("192.0.2.7",)})),
            node_or_guest="box",
        ),
    ),
    "address_outlives_a_dhcp_restart": (
        addressed(
            addresses.agreeing(
                dhcp={
                    "far": addresses.dhcp(
                        configured_host_entries=seen(()),
                        lease_file_host_entries=seen((addresses.entry(dynamic=True),)),
                    )
                },
                maas=addresses.maas(reservations=seen(())),
            ),
            node_or_guest="box",
        ),
    ),
    "no_declared_address_is_in_a_dynamic_range": (
        served(ranges=seen((DhcpAddressRange(first=addresses.BOX_AT, last=addresses.BOX_AT),))),
    ),
    "no_record_is_left_over": (
        served(leases=seen((addresses.lease(addresses.STRANGER, "192.0.2.90"),))),
    ),
    "dhcp_has_a_second_server": (served(failover_partners=seen(())),),
    "k3s_node_is_ready": (
        member(k3s.node("k1", "10.0.0.104", ready=False, why="NodeStatusUnknown")),
        member(server=k3s.server("10.0.0.104", failing=seen(("etcd failed",)))),
        member(k3s.node("k1", "10.0.0.104", full=True)),
    ),
    "every_k3s_node_takes_pods": tuple(
        member(k3s.node("agent", "10.0.0.8", **ill))
        for ill in ({"cordoned": True}, {"ready": False})
    ),
    "k3s_node_is_known_at_its_declared_address": (member(k3s.node("k1", "10.0.0.220")),),
    "k3s_certificate_is_for_its_declared_address": (
        member(server=k3s.server("10.0.0.104", carried=seen(("10.0.0.221",)))),
        member(server=k3s.server("10.0.0.104", verified=seen(False))),
    ),
    "maas_shows_everything": (region(is_admin_key=seen(False)),),
    "maas_services_run": (
        region(racks=seen((maas_site.rack("off"),))),
        region(racks=seen((maas_site.rack("dead"),))),
        region(racks=seen(())),
    ),
    "boot_images_are_whole": (
        region(images=seen((maas_site.IMAGE.model_copy(update={"complete": False}),))),
    ),
    "image_import_keeps_a_quiet_window": (region(auto_imports_images=seen(True)),),
    "declared_names_are_in_maas": (resolved_without_record(),),
    "maas_resolves_its_domains": (maas_names.given(resolving=()),),
    "served_names_are_in_maas": (maas_names.given(("extra.lab.test", "A", "192.0.2.50")),),
    "subnets_do_not_overlap": (
        region(
            version=seen(maas.OLD_VERSION),
            subnets=seen(maas.NESTED_SUBNETS),
        ),
    ),
    "dhcp_server_offers": (offered(),),
    "offered_name_server_answers": (offering(dhcp_offers.DEAD),),
    "nobody_else_offers": (offered("192.0.2.1", "192.0.2.9"),),
    "machine_shows_itself": (twin(),),
    "storage_answers_its_clients": (client("lost"),),
    "name_server_gives_every_declared_name": (
        named(web=seen(("192.0.2.9",), "dns")),
        named(web=seen((), "dns"), ads=lost("dns")),
    ),
    **{name: (power_sites.given(home),) for name, home in power_sites.RED.items()},
    "guest_has_its_bridges": tuple(given for given, _ in networks.RED),
}


@cache
def _looks() -> tuple[Look, ...]:
    files = sorted((ROOT / "tests/looks/hosts").glob("*.look"))
    return tuple(look for path in files for look in Look.all(path))


def from_looks(check: str, right: str) -> Iterator[Given]:
    """The cases of ``.look`` files in which this is the right answer of a check.

    Where some have a line ``says:``, these alone: every case costs a run of the boot script.
    """
    looks = [look for look in _looks() if (look.check, look.right) == (check, right)]
    looks = [look for look in looks if look.says != "does not apply"]
    for look in [look for look in looks if look.says] or looks:
        of_one_host = check in checks_in(*SUBJECTS) and not look_power.applies(look.parts)
        yield host(_host(look.parts)) if of_one_host else look.given()


@cache
def red() -> Mapping[str, Sequence[Given]]:
    """Every case that is to be red, by the check's name."""
    found: dict[str, list[Given]] = {name: [] for name in EVERY}
    found |= {name: [*cases] for name, cases in HERE.items()}
    for table in (guests.RED, backups.RED, clusters.RED, libvirt.RED):
        for name, given, _ in table:
            found.setdefault(name, []).append(given)
    for name, changes in {name: changes for name, changes, _ in kubernetes.RED[::-1]}.items():
        found[name].append(kubernetes.given(**changes))
    without_dns = dns_clients.with_clients(web=dns_clients.SILENT)
    found["clients_resolve_names"].append(dns_clients.given(without_dns))
    for name, drift, _ in hosts.RED:
        found.setdefault(name, []).append(host(drift()))
    return {name: cases or [*from_looks(name, "fail")] for name, cases in found.items()}


@cache
def well(check: str) -> Given:
    """What a check is green on: the usual site, or where it does not apply to that, a ``.look``."""
    usual = _well().get(check) or site()
    with suppress(KeyError):  # it has a fixture that the usual site lacks
        if verdict(EVERY[check], usual) == "pass":
            return usual
    passing = (it for it in from_looks(check, "pass") if verdict(EVERY[check], it) == "pass")
    return next(passing, usual)


@cache
def _well() -> Mapping[str, Given]:
    """That of those for which the usual site is not enough."""
    return {
        "boot_does_not_wait_for_itself": waiting(graph_sites.inputs(3), machine="pve1"),
        "guest_start_does_not_wait_for_itself": waiting(graph_sites.inputs(3), guest="docker1"),
        "group_survives_any_one_loss": waiting(graph_sites.inputs(3), redundancy_group="dns"),
        "guest_has_its_bridges": networks.given(net0=networks.TAGGED),
        "guest_is_started_by_high_availability": site(managing()),
        **clusters.HEALTHY,
        "machine_shows_itself": {"machine": "a1", "facts": snapshot()},
        "storage_answers_its_clients": client("."),
        "name_server_gives_every_declared_name": named(),
        "clients_resolve_names": dns_clients.given(dns_clients.with_clients()),
        **dict.fromkeys(
            checks_in("test_addresses"), addressed(addresses.agreeing(), node_or_guest="box")
        ),
        **dict.fromkeys(power_sites.RED, power_sites.given(power_sites.NAS_LAST)),
        **dict.fromkeys(checks_in("test_clusters"), clustered("a1", "a2", "far")),
        **dict.fromkeys(checks_in("test_k3s"), member()),
        **dict.fromkeys(kubernetes.CHECKS, kubernetes.given()),
        **dict.fromkeys(checks_in("test_libvirt"), libvirt.given()),
        **dict.fromkeys(checks_in("test_maas"), region()),
        "declared_names_are_in_maas": resolved_from_records(),
        **dict.fromkeys(checks_in("test_maas_names"), maas_names.given()),
        **dict.fromkeys(checks_in("test_dhcp"), offered("192.0.2.1")),
        "offered_name_server_answers": offering(dhcp_offers.SITE_DNS),
        **dict.fromkeys(checks_in(*SUBJECTS), host(well_host())),
        **{name: host(right()) for name, right in RIGHT.items()},
        "no_encrypted_volume_waits_for_a_person": host(hosts.ENCRYPTED),
        "generated_network_is_read": host(sdn(included=True)),
        "zfs_pools_are_imported_at_boot": host(
            zfs("zfs-import-cache.service", "zfs-mount.service")
        ),
    }
