"""What ``verify`` and the status page say about clusters."""

import json
import re
from pathlib import Path

from blackstart.loader.inventory import load
from blackstart.model.snapshots.cluster import ClusterMemberHealth
from blackstart.verify.automation import publish
from tests.support.states.cluster_views import cluster, member
from tests.support.verify.scripted_host import DRILLS


def cluster_row(home):
    page = publish.render_page([load(home.file)], DRILLS)
    verdict, row = re.search(
        r'Clusters</h2>.*?data-verdict="(\w+)">(.*?)</div>', page, re.S
    ).groups()
    return verdict, re.findall(r">([^<>]+)<", row)


def test_before_names_the_members_that_remain(home):
    home.clusters = (cluster("nas", "b", "c"),)

    output = home.run("verify --before reboot:nas").output

    assert (
        "without nas, etcd has 2 of 3 members left and needs 2; its members are nas, b and c"
        in output
    )


def test_status_page_and_json_say_which_hosts_a_cluster_can_lose(home):
    home.add_neighbour("b")
    home.clusters = (cluster("nas", "b", "c"),)
    home.run("verify")
    assert cluster_row(home) == ("pass", ["etcd", "Can lose: nas and b"])

    home.clusters = (cluster("nas", member("b", ClusterMemberHealth.UNHEALTHY), "c"),)
    home.run("verify --json out.json")

    verdict, (_, can, cannot) = cluster_row(home)
    assert (verdict, can) == ("fail", "Can lose: b")
    assert cannot.startswith("Cannot lose now: nas (etcd member b is down, so without nas")
    (status,) = json.loads(Path("out.json").read_text())["clusters"]
    assert {loss["host"]: loss["outcome"] for loss in status["without"]} == {
        "nas": "degraded",
        "b": "safe",
    }
