"""etcd's reports and the rulings on them, from the recorded output of real members."""

import re
from dataclasses import replace
from pathlib import Path

import pytest
import yaml

from blackstart.drivers import sections
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.cluster import MachineClusterReport
from blackstart.observe.clusters.compare import compare_cluster
from blackstart.observe.clusters.kinds import etcd
from blackstart.observe.clusters.merge import merge
from blackstart.observe.clusters.rules import MemberLossOutcome, find_cluster_problems, rulings_for
from blackstart.observe.hoststate.comparing.compare import compare
from blackstart.observe.hoststate.model import ListeningPort, ListeningPorts
from tests.programs import needs
from tests.support.hosts.local_runner import LocalRunner, tool
from tests.support.servers.tls_server import Authority, serving
from tests.support.states.cluster_views import run_section
from tests.support.states.host_states import state

NODES = {name: {"address": f"192.0.2.{n}", "role": "host"} for n, name in enumerate("abc", 11)}
INVENTORY = Inventory.model_validate({"site": "lab", "domain": "lab.test", "nodes": NODES})
DEAD = "instance unit\nunit etcd.service\nenabled\nhas-peers"


@pytest.fixture(scope="module", params=["3.4", "3.5"])
def recorded(request):
    path = Path(__file__).with_name("recorded") / f"etcd-{request.param}.yaml"
    return yaml.safe_load(path.read_text().replace("127.0.0.1", "192.0.2.1"))


def view(output):
    return MachineClusterReport(
        clusters=tuple(etcd.KIND.parse({"etcd": tuple(output.splitlines())}))
    )


def clusters(known=(), **outputs):
    return merge(INVENTORY, {host: view(output) for host, output in outputs.items()}, known)


def ruling(host, **outputs):
    (result,) = rulings_for(clusters(**outputs), {host})
    return result


def damage(**outputs):
    return [item.text for cluster in clusters(**outputs) for item in find_cluster_problems(cluster)]


def changes(before, **outputs):
    known = clusters(a=before)
    return compare_cluster(known[0], clusters(known, **outputs))


def test_one_member_is_enough_to_see_that_the_cluster_can_lose_it(recorded):
    result = ruling("a", a=recorded["healthy"])
    assert result.outcome is MemberLossOutcome.SAFE
    assert result.text == "without a, etcd has 2 of 3 members left and needs 2"


@pytest.mark.parametrize("case", ["c-down", "learner-and-c-down"])
def test_reboot_is_blocked_while_another_voter_is_down(recorded, case):
    result = ruling("a", a=recorded[case])
    assert result.outcome is MemberLossOutcome.DEGRADED
    assert result.text.startswith("etcd member c does not answer, so without a")
    assert result.fix.startswith("repair c first")


def test_a_frozen_peer_is_unhealthy_although_its_connection_is_open(recorded):
    output = f"{recorded['healthy']}silent http://192.0.2.13:2380"
    assert damage(a=output) == ["etcd member c does not answer"]


def test_the_dead_member_joins_the_cluster_of_its_peers_and_may_reboot(recorded):
    assert damage(a=recorded["c-down"], c=DEAD) == ["etcd member c is not running"]
    assert ruling("c", a=recorded["c-down"], c=DEAD).outcome is MemberLossOutcome.SAFE


@pytest.mark.parametrize("case", ["no-quorum", "starting-alone"])
def test_a_member_without_quorum_is_lost_and_its_peers_are_unread(recorded, case):
    result = changes(recorded["healthy"], a=recorded[case])
    assert [item.key for item in result.damage] == ["members/a"]
    assert [item.key for item in result.unread] == ["members/b", "members/c"]


def test_a_member_still_counts_during_an_election(recorded):
    electing = recorded["c-down"].replace("has_leader 1", "has_leader 0")
    assert ruling("a", a=electing).outcome is MemberLossOutcome.DEGRADED


def test_a_member_that_returns_as_a_cluster_of_its_own_is_a_loss(recorded):
    (loss,) = changes(recorded["healthy"], a=recorded["single"]).damage
    assert loss.text == "etcd member a has left its peers, and runs as a cluster of its own"


def test_an_etcd_without_peers_is_no_cluster(recorded):
    assert clusters(a=recorded["single"]) == ()
    assert clusters(a=DEAD.replace("\nhas-peers", "")) == ()
    assert damage(a=recorded["healthy"] + recorded["single"]) == []


def test_an_alarm_is_reported(recorded):
    assert damage(a=recorded["alarm"]) == ["etcd has raised the alarm NOSPACE, and refuses writes"]


def test_the_leader_reports_a_follower_that_lags(recorded):
    output = re.sub(r'"commit":\d+', '"commit":9000', recorded["healthy"])
    output = re.sub(r'"match":\d+', '"match":9000', output)
    output = re.sub(r'("8e73\w+":\{"match"):\d+', r"\1:10", output)
    (item,) = changes(recorded["healthy"], a=output, b=recorded["healthy-b"]).damage
    assert item.text == "etcd member c is 8990 entries behind the leader"
    assert item.is_recovering


def test_a_status_that_needs_a_password_is_a_gap(recorded):
    members = recorded["healthy"].partition("metrics-status")[0]
    result = ruling("a", a=f"{members}metrics-status 0\nmetrics HTTP/1.1 401 Unauthorized")
    assert result.outcome is MemberLossOutcome.UNSEEN
    assert "needs a password" in result.text


@pytest.mark.extended(keep=2)
@pytest.mark.parametrize(
    ("setting", "systemctl", "expected"),
    [
        ("ETCD_INITIAL_CLUSTER=a=http://a:2380,b=http://b:2380", "is-enabled", 1),
        ('ETCD_INITIAL_CLUSTER_STATE="existing"', "is-enabled", 1),
        ("ETCD_INITIAL_CLUSTER=a=http://a:2380,b=http://b:2380", "none", 0),
        ("ETCD_INITIAL_CLUSTER=a=http://a:2380,b=http://b:2380", "is-active", 0),
        ("# ETCD_INITIAL_CLUSTER=a=http://a:2380,b=http://b:2380", "is-enabled", 0),
        ("ETCD_INITIAL_CLUSTER=a=http://a:2380", "is-enabled", 0),
    ],
    ids=["peers", "joined", "disabled", "in-a-container", "comment", "single"],
)
def test_an_etcd_that_does_not_run_is_unhealthy_if_it_is_enabled_and_has_peers(
    tmp_path, setting, systemctl, expected
):
    (tmp_path / "etc/default").mkdir(parents=True)
    (tmp_path / "etc/default/etcd").write_text(f"{setting}\n")
    tool(tmp_path, "systemctl", f'[ "$2" = {systemctl} ]')
    (section,) = etcd.KIND.sections
    line = re.sub(r"/(etc|proc|var)/", rf"{tmp_path}/\1/", section.line)
    section = replace(section, line=line)
    output = sections.run_section(LocalRunner(tmp_path), "a", section, timeout_s=60)
    assert damage(a="\n".join(output)) == ["etcd member a is not running"] * expected


def test_the_ports_of_a_member_are_not_listed_as_uncompared(recorded):
    def uncompared(case):
        ports = ListeningPorts(
            listeners={"2379/tcp": ListeningPort(program="etcd", unit="etcd.service")}
        )
        gaps = {"etcd.service: the answer of port 2379/tcp": "no harmless request is known"}
        host = state(ports=ports, cluster_view=view(recorded[case]))
        host = host.model_copy(update={"gaps": gaps})
        return [line for line in compare(host, host).uncompared if "etcd" in line]

    assert uncompared("healthy") == []
    assert uncompared("single") == [
        "etcd: port 2379/tcp: the status of an etcd without peers is not compared"
    ]


@pytest.mark.extended(keep=1)
@needs("curl")
@pytest.mark.parametrize(
    ("trusted", "address", "is_rejected"),
    [
        ("own", "127.0.0.1", False),
        ("own", "127.0.0.2", False),
        ("own", "127.0.0.3", True),
        ("other", "127.0.0.1", True),
        ("absent", "127.0.0.3", False),
    ],
    ids=["listener", "advertised", "another address", "another CA", "no CA"],
)
def test_certificate_is_verified_if_its_ca_can_be_read(tmp_path, trusted, address, is_rejected):
    Authority.make(tmp_path, "other")
    with serving(Authority.make(tmp_path, "own").issue(tmp_path, address)) as server:
        config = {"initial-advertise-peer-urls": f"https://127.0.0.2:{server.port}"}
        for role in ("peer", "client"):
            config[f"listen-{role}-urls"] = f"https://0.0.0.0:{server.port}"
            config[f"{role}-transport-security"] = {"trusted-ca-file": f"{tmp_path}/{trusted}.crt"}
        files = {"var/lib/rancher/k3s/server/db/etcd/config": yaml.safe_dump(config)}
        lines = run_section(*etcd.KIND.sections, tmp_path, files, systemctl="false")

    (report,) = view("\n".join(lines)).clusters
    assert ("trusted CA" in report.blindspots[0].text) is is_rejected
    assert ("metrics-status 0" in lines) is not is_rejected
