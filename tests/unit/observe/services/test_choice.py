"""Which services ``units:`` selects, and what the guard ``consent`` allows."""

from dataclasses import replace
from datetime import date
from pathlib import Path

import pytest

from blackstart.drills.faults.base import SERVICE
from blackstart.model.site.consent_entry import Consent
from blackstart.observe.services.choice import choose
from blackstart.observe.services.report import describe_choice, describe_undrilled, proposed_units
from blackstart.plugin.service_ids import id_for_service
from tests.support.drills.guard_inputs import answer, request_for
from tests.support.hosts.stock_host import Host, Runner, stock_host

RESTART, STOP, KILL = "service-restart", "service-stop", "service-kill"
TUN = [{"PathOnHost": "/dev/net/tun"}]


def chosen(host: Host, fault: str, *units: str) -> list[str]:
    return [service.short_name for service in choose(host.services, units, fault).chosen]


def omitted(host: Host, fault: str) -> dict[str, str]:
    reasons = choose(host.services, ["all"], fault).omitted
    return {service.short_name: reason for service, reason in reasons.items()}


@pytest.mark.parametrize("fault", [RESTART, STOP])
def test_all_restarts_a_database_once_and_not_its_umbrella(fault: str) -> None:
    assert chosen(stock_host(), fault, "all") == ["docker", "nginx", "postgresql@15-main", "wiki"]


@pytest.mark.parametrize("fault", [KILL, "memory"])
def test_all_kills_no_database(fault: str) -> None:
    host = stock_host().unit("notes", "python3", "/var/lib/notes/data.sqlite3")
    host.container("cache", "redis:7", "redis-server").container("x", "custom", "mariadbd")
    host.unit("vault-agent", "agent", RequiredBy="postgresql@15-main.service")
    assert chosen(host, fault, "all") == ["nginx", "wiki"]


@pytest.mark.parametrize(
    "name",
    "dropbear NetworkManager systemd-networkd openvpn@home tailscaled dbus-broker corosync "  # noqa: SIM905
    "pve-ha-lrm k3s libvirtd incus lxcfs iscsid ceph-osd@0 smbd nfs-mountd watchdog-mux "
    "nut-monitor apcupsd unattended-upgrades proxmox-backup-proxy getty@tty1 user@1000 "
    "blackstart-x".split(),
)
def test_all_omits_a_protected_unit_by_its_name(name: str) -> None:
    assert name in omitted(Host().unit(name, "daemon"), RESTART)


@pytest.mark.parametrize("name", ["upstream", "nutrition", "dbgate", "networked-game", "aptly"])
def test_all_includes_a_unit_whose_name_only_resembles_a_protected_one(name: str) -> None:
    assert chosen(Host().unit(name, "daemon"), KILL, "all") == [name]


@pytest.mark.parametrize(
    ("host", "reason"),
    [
        (Host().unit("x", "daemon", "/dev/watchdog0"), "watchdog"),
        (Host().unit("x", "daemon", FailureAction="reboot"), "watchdog"),
        (Host().unit("x", "daemon", "/dev/fuse"), "storage"),
        (Host().unit("x", "daemon", "/dev/kvm"), "guests"),
        (Host().unit("x", "daemon", "/dev/net/tun"), "VPN"),
        (Host().unit("x", "daemon", "/var/lib/dpkg/lock-frontend"), "upgrade"),
        (Host().unit("x", "restic"), "backup"),
        (Host().unit("x", "sh", TriggeredBy="x.timer"), "scheduled job"),
        (Host().unit("x", "sh", Type="oneshot"), "oneshot"),
        (Host().unit("x", "sh", Transient="yes"), "removed when it stops"),
        (Host().unit("x", "sh", RequiredBy="y.service").unit("y", "sshd"), "takes down y"),
        (
            Host().unit("x", "sh", RequiredBy=r'"a\\x2db.mount"').unit(r"a\x2db.mount"),
            "storage",
        ),
        (Host().unit("x", "dockerd").container("y", "img", devices=TUN), "takes down y"),
        (stock_host().container("x", "img", removed=True), "removed when it stops"),
        (stock_host().container("x", "img", added=["NET_ADMIN"], network="host"), "network"),
        (stock_host().container("x", "img", labels={"com.docker.swarm.task": ""}), "cluster"),
    ],
)
def test_all_omits_a_service_on_evidence(host: Host, reason: str) -> None:
    assert reason in omitted(host, RESTART)["x"]


def test_all_omits_the_proxy_that_carries_a_login() -> None:
    host = Host().unit("ssh", "sshd").unit("relay", "socat").unit("web", "socat")
    host.output["connections"] = [
        'ESTAB 0 0 [::ffff:127.0.0.1]:22 [::ffff:127.0.0.1]:4000 users:(("sshd",pid=101,fd=4))',
        'ESTAB 0 0 127.0.0.1:4000 127.0.0.1:22 users:(("socat",pid=102,fd=5))',
    ]
    assert chosen(host, RESTART, "all") == ["web"]


def test_processes_of_a_guest_do_not_count_for_the_hosts_unit_of_the_same_name() -> None:
    host = stock_host()
    host.process("/lxc/101/ns/system.slice/nginx.service", "restic")
    assert "nginx" in chosen(host, RESTART, "all")


def test_names_select_instances_aliases_and_protected_services() -> None:
    names = chosen(stock_host(), KILL, "postgresql", "postgresql@15-main.service", "sshd", "wiki")
    assert names == ["postgresql@15-main", "ssh", "wiki"]


@pytest.mark.parametrize(
    ("name", "text"), [("ngnix", "did you mean nginx"), ("mosquitto", "is failed on a1")]
)
def test_name_that_selects_nothing_is_an_error(name: str, text: str) -> None:
    assert text in choose(stock_host().services, [name], RESTART).errors[name]


def test_unit_and_container_of_one_name_are_selected_apart_and_get_different_ids() -> None:
    services = stock_host().container("nginx", "nginx").services
    (container,), (unit,) = (choose(services, [n], STOP).chosen for n in ("nginx", "nginx.service"))
    ids = [id_for_service(services, service) for service in (unit, container)]
    assert ids == ["a1-nginx", "a1-nginx-container"]


def test_plan_lists_and_proposes_first_the_services_with_clients() -> None:
    services, clients = stock_host().services, {("a1", "postgresql@15-main.service"): ["pantry"]}
    choice = choose(services, ["all"], RESTART)
    listed = "postgresql@15-main (used by pantry), docker, nginx, wiki"
    assert list(describe_choice(services, RESTART, choice, clients)) == [
        f"service-restart on a1: {listed}",
        "`all` omits: ssh (ssh and logins); 2 more (no lasting process or part of the system)",
    ]
    assert next(describe_undrilled(services, RESTART, (), clients)).endswith(listed)
    assert proposed_units(services, RESTART, clients) == ("postgresql@15-main",)
    assert proposed_units(services, KILL, clients) == ("all",)


@pytest.mark.extended(keep=3)
@pytest.mark.parametrize(
    ("units", "fault", "unit", "refusal"),
    [
        (["nginx"], RESTART, "nginx", None),
        (["all"], STOP, "postgresql@15-main", None),
        (["postgresql"], KILL, "postgresql@15-main", None),
        (["docker", "gateway"], RESTART, "docker", None),
        ([], RESTART, "nginx", "--units nginx"),
        (["wiki"], RESTART, "nginx", "nginx.service needs `units: [nginx]`"),
        (["all"], KILL, "postgresql@15-main", "omits postgresql@15-main.service (database)"),
        (["all"], RESTART, "ssh", "--units ssh"),
        (["docker"], RESTART, "docker", "would take down gateway (VPN or tunnel)"),
        (["mosquitto"], RESTART, "mosquitto", "is failed"),
        (["nginx"], RESTART, "", "could not be read"),
    ],
)
def test_consent_guard_checks_the_service_on_the_host(
    tmp_path: Path, units: list[str], fault: str, unit: str, refusal: str | None
) -> None:
    request = request_for(tmp_path)
    inventory, consent = request.site.inventory, Consent(until=date.max)
    may_break = {fault: consent.model_copy(update={"units": tuple(units)})}
    nodes = {
        **inventory.nodes,
        "a1": inventory.nodes["a1"].model_copy(update={"may_break": may_break}),
    }
    hosts = {"a1": stock_host().container("gateway", "img", devices=TUN)} if unit else {}
    site = replace(
        request.site,
        inventory=inventory.model_copy(update={"nodes": nodes}),
        runner=Runner(hosts),
        lists_services=True,
    )
    parameters = {SERVICE: {"name": f"{unit}.service", "kind": "unit"}}
    plan = replace(request.plan, fault=fault, parameters=parameters)
    text = answer("consent", replace(request, site=site, plan=plan)).refusal
    assert text is None if refusal is None else refusal in text
