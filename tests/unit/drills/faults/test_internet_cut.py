"""What a cut of the internet leaves reachable, and when it is refused."""

import json
from dataclasses import replace
from ipaddress import ip_address

import pytest

from blackstart import cut_off_internet
from blackstart.drills.faults.internet.network import SURVEY
from blackstart.drills.faults.registry import changes_of
from blackstart.drills.faults.running_guests import RunningGuest
from blackstart.drills.safety.guards.internet import refuse_remote_members
from blackstart.drivers.base import CommandResult
from blackstart.errors import Rejected
from blackstart.model.snapshots.cluster import Cluster, ClusterMember
from tests.support.drills.fault_families import shared_site
from tests.support.drills.guard_inputs import refusals, request_for

CUT = cut_off_internet("a1")
LINKS = {"eth0": "", "tailscale0": "tun", "wg0": "wireguard", "docker0": "bridge"}
ROUTES = [
    {"dst": "default", "gateway": "198.51.100.1", "dev": "eth0"},
    {"dst": "198.51.100.0/24", "dev": "eth0"},
    {"dst": "2001:db8:1::/64", "dev": "eth0"},
    {"dst": "203.0.113.0/25", "gateway": "198.51.100.2", "dev": "eth0"},
    {"dst": "100.64.0.7", "dev": "tailscale0", "table": "52"},
    {"dst": "0.0.0.0/1", "dev": "wg0"},
]
INTERFACES = {"100.64.0.7": "tailscale0", "10.9.0.7": "wg0", "172.17.0.2": "docker0"}


class SurveyedRunner:
    """Answers the survey and the route lookups, and leaves the rest to the simulation."""

    def __init__(self, inner, lines, login, links, routes):
        self.inner = inner
        self.forget = inner.forget
        links = [
            {"ifname": name, "link_type": "ether", "linkinfo": {"info_kind": kind}}
            for name, kind in (LINKS | links).items()
        ]
        self.survey = [f"links {json.dumps(links)}", f"routes {json.dumps([*ROUTES, *routes])}"]
        self.survey += [f"login {login}", *lines]

    def run(self, host, command, **options):
        if command == SURVEY:
            return CommandResult(0, "\n".join(self.survey), "")
        if command.startswith("ip -j route get"):
            address = command.split()[-1]
            kind = "local" if address == "127.0.0.1" else "unicast"
            route = {"dev": INTERFACES.get(address, "eth0"), "type": kind}
            return CommandResult(0, json.dumps([route]), "")
        return self.inner.run(host, command, **options)


@pytest.fixture
def survey(tmp_path):
    """Return a function that plans a cut on a host with this survey, and returns its request."""

    def plan(*lines, login="198.51.100.9", links=(), routes=(), fault=CUT, site=None):
        request = request_for(tmp_path, inventory=site or shared_site())
        runner = SurveyedRunner(request.site.runner, lines, login, dict(links), routes)
        site = replace(request.site, runner=runner)
        return replace(request, site=site, plan=fault.plan(site))

    return plan


@pytest.mark.extended(keep=3)
@pytest.mark.parametrize(
    ("address", "is_reachable"),
    [
        *((address, True) for address in ("10.1.2.3", "172.31.0.1", "192.168.9.9", "fd00::1")),
        *(
            (address, True)
            for address in ("169.254.1.1", "fe80::1%eth0", "224.0.0.251", "ff02::fb")
        ),
        *((address, True) for address in ("198.51.100.200", "2001:db8:1::5", "255.255.255.255")),
        ("192.0.2.77", True),
        ("::ffff:10.0.0.1", True),
        *((address, False) for address in ("192.0.2.78", "203.0.113.80", "2001:db8:2::5")),
        *((address, False) for address in ("100.64.0.7", "8.8.8.8", "172.32.0.1")),
    ],
)
def test_only_the_site_and_the_login_stay_reachable(survey, address, is_reachable):
    assert survey(login="192.0.2.77").plan.internet_cut.allows(address) is is_reachable


@pytest.mark.parametrize(
    ("address", "is_spared"),
    [
        ("100.64.20.5", True),
        ("2001:db8:0:20::5", True),
        ("203.0.113.9", True),
        ("100.64.0.7", False),
    ],
)
@pytest.mark.parametrize(
    "fault",
    [cut_off_internet("a1"), cut_off_internet("box", at_hypervisor=True)],
    ids=["host", "guest"],
)
def test_declared_host_is_spared_and_named_unless_it_is_behind_a_tunnel(
    survey, fault, address, is_spared
):
    site = shared_site()
    nas = site.nodes["nas1"].model_copy(update={"address": ip_address(address)})
    plan = survey(
        fault=fault, site=site.model_copy(update={"nodes": {**site.nodes, "nas1": nas}})
    ).plan
    (step,) = changes_of(plan)
    assert plan.internet_cut.allows(address) is is_spared
    assert not plan.internet_cut.allows(str(ip_address(address) + 1))
    assert (address in step.command()) is is_spared
    assert plan.notices[-1].endswith(f"of the login: {address}") is is_spared


def test_plan_names_the_routed_networks_that_are_cut(survey):
    private = {"dst": "10.20.0.0/16", "gateway": "198.51.100.2", "dev": "eth0"}
    (notice,) = survey(routes=[private]).plan.notices
    assert notice.endswith("routed networks, except declared hosts: 203.0.113.0/25")


@pytest.mark.parametrize(
    ("resolver", "interface", "is_spared"),
    [
        ("100.100.100.100", "tailscale0", True),
        ("198.18.0.2", "tailscale0", True),
        ("198.18.0.2", "eth0", False),
        ("8.8.8.8", "tailscale0", False),
    ],
)
def test_resolver_on_the_host_itself_is_spared(survey, resolver, interface, is_spared):
    route = {"dst": resolver, "gateway": "198.51.100.2", "dev": interface}
    cut = survey(f"resolver {resolver}", routes=[route]).plan.internet_cut
    assert cut.allows(resolver) is is_spared


def test_plan_lists_the_public_peers_of_the_host_and_its_containers(survey):
    plan = survey(
        'connection - tcp 0 0 198.51.100.5:4000 203.0.113.200:7844 users:(("cloudflared",pid=1))',
        'connection - tcp 0 0 198.51.100.5:22 198.51.100.9:5000 users:(("sshd",pid=2))',
        "connection sync tcp 0 0 [fd00::2]:4001 [2001:db8:2::5]:443",
    ).plan
    assert plan.notices[0].endswith(
        ": 203.0.113.200:7844 (cloudflared), [2001:db8:2::5]:443 (container sync)"
    )


def test_bridges_are_cut_only_if_they_belong_to_containers(survey):
    links = {"br-lan": "bridge", "lxcbr0": "bridge", "br-0123456789ab": "bridge", "apps": "bridge"}
    plan = survey("network bridge apps wiki", "network macvlan - pihole", links=links).plan
    (step,) = changes_of(plan)
    assert step.bridges == '"apps","docker0"'
    assert step.spared == '"br-lan","lo","lxcbr0"'
    assert plan.internet_cut.uncut_containers == ("pihole",)
    assert "pihole" in plan.notices[-1]


@pytest.mark.extended(keep=2)
@pytest.mark.parametrize(
    ("login", "lines", "problem"),
    [
        ("198.51.100.9", (), None),
        ("100.64.0.7", (), "through the tunnel tailscale0"),
        ("10.9.0.7", ("wireguard wg0 KEY= 203.0.113.200:51820",), "through the tunnel wg0"),
        ("10.9.0.7", ("wireguard wg0 KEY= 198.51.100.9:51820", "wireguard wg0 B= (none)"), None),
        ("127.0.0.1", (), "reverse tunnel"),
        ("172.17.0.2", (), "reverse tunnel"),
    ],
)
def test_login_that_needs_the_internet_is_refused(survey, login, lines, problem):
    refused = refusals(survey(*lines, login=login))
    assert refused.keys() == ({"own-path"} if problem else set())
    assert (problem or "") in refused.get("own-path", "")


@pytest.mark.parametrize(
    ("host", "address", "problem"),
    [
        ("a1", "10.0.0.12", None),
        ("a1", "10.9.0.7", "through the tunnel wg0"),
        ("a1", "203.0.113.200", "at the public address 203.0.113.200"),
        ("nas1", "203.0.113.200", None),
    ],
)
def test_cluster_that_spans_the_internet_is_refused(survey, monkeypatch, host, address, problem):
    request = survey()
    members = (
        ClusterMember(host=host, health="healthy"),
        ClusterMember(name="witness", addresses=(address,), health="healthy"),
    )
    cluster = Cluster(kind="etcd", name="etcd", title="etcd", noun="member", members=members)
    monkeypatch.setattr(type(request), "clusters", [cluster])
    refusal = refuse_remote_members(request)
    assert problem in refusal if problem else refusal is None


@pytest.mark.extended(keep=2)
@pytest.mark.parametrize(
    ("mount", "file", "is_refused"),
    [
        ("nfs4 far:/data rw,addr=203.0.113.200", "/mnt/my data/db", True),
        ("nfs4 far:/data rw,clientaddr=10.0.0.1,addr=10.9.0.7", "/mnt/my data/db", True),
        ("fuse.rclone drive: rw", "/mnt/my data/upload", True),
        ("fuse.rclone drive: rw", "/var/log/rclone.log", False),
        ("nfs4 nas:/data rw,addr=10.0.0.13", "/mnt/my data/db", False),
        ("fuse.davfs2 https://10.0.0.13/dav rw", "/mnt/my data/db", False),
        ("fuse.sshfs ops@10.0.0.13:/data rw", "/mnt/my data/db", False),
    ],
)
def test_writer_on_a_remote_mount_is_refused(survey, mount, file, is_refused):
    line = rf"mount /proc/70/mountinfo:90 25 0:50 / /mnt/my\040data rw shared:9 - {mount}"
    refused = refusals(survey(line, f"writer /proc/70/fd {file}"))
    assert refused.keys() == ({"open-writes"} if is_refused else set())
    assert file in refused.get("open-writes", file)


@pytest.mark.parametrize(
    ("lines", "routes", "problem"),
    [
        ((), ({"dst": "default", "gateway": "10.0.0.101"},), "a router of a1"),
        (("missing nft",), (), "install the package nftables"),
    ],
)
def test_guest_that_cannot_be_cut_off_alone_is_rejected(survey, lines, routes, problem):
    with pytest.raises(Rejected, match=problem):
        survey(*lines, routes=routes, fault=cut_off_internet("box", at_hypervisor=True))


def test_guest_with_several_nics_is_rejected_at_its_node(survey, monkeypatch):
    guest = RunningGuest("qm", (101,), "box", ("bc:24:11:00:00:01", "bc:24:11:00:00:99"))
    monkeypatch.setattr(
        "blackstart.drills.faults.internet.fault.running_guests", lambda *_: [guest]
    )
    with pytest.raises(Rejected, match="several NICs"):
        survey(fault=cut_off_internet("box", at_hypervisor=True))


def test_guest_that_carries_the_login_to_its_node_is_refused(survey):
    fault = cut_off_internet("box", at_hypervisor=True)
    request = survey(login="10.0.0.101", fault=fault)
    assert "logs in to a1 through box" in refusals(request)["own-path"]


def test_host_without_a_login_address_is_rejected(survey):
    with pytest.raises(Rejected, match="its network could not be read"):
        survey(login="")
