"""Run the whole agent, as it is sent to a host, on a node with a pod. This needs no privileges."""

import base64
import json
import os
import subprocess
import sys
import zlib
from pathlib import Path
from unittest.mock import patch

import pytest

from blackstart.drivers.base import CommandResult
from blackstart.model.site.compare_options import Comparing
from blackstart.observe.hoststate.diagnosing.assessment import assess
from blackstart.observe.hoststate.reading import agent_runner
from blackstart.observe.hoststate.reading.host_reader import HostStateReader
from blackstart.observe.hoststate.reading.kubernetes_node import KubernetesReader, describe_node
from tests.support.states.host_states import state
from tests.support.states.kubernetes_cluster import Cluster

AGENT = "blackstart.observe.hoststate.agent"
# Only root can create a pod's cgroup and mount namespace, so an ordinary process is given both.
AS_POD = """
def list_processes():
    process = HostProcess({pid}, 1, "cat", "", "blog-1", in_pod=True)
    process.link = lambda name: "{pid}" if name == "ns/mnt" else HostProcess.link(process, name)
    return [process]

_namespace = str
os.geteuid = lambda: 0
"""


class LocalHost:
    def run(self, host, command, *, timeout_s, stdin):
        result = subprocess.run(
            ["sh", "-c", command],
            input=stdin,
            env={"PATH": f"{Path(sys.executable).parent}:{os.defpath}"},
            capture_output=True,
            text=True,
            timeout=timeout_s,
            check=False,
        )
        return CommandResult(result.returncode, result.stdout, result.stderr)


@pytest.fixture(scope="module")
def read_node(tmp_path_factory):
    volume = tmp_path_factory.mktemp("volume")
    cluster = Cluster()
    cluster.deploy(
        "blog",
        container={"volumeMounts": [{"name": "data", "mountPath": str(volume)}]},
        volumes=[{"name": "data", "hostPath": {"path": str(volume)}}],
    )
    node = describe_node(cluster.report(), state(), None)

    def read(baseline=None, broken=()):
        modules = agent_runner.agent_modules()
        modules[f"{AGENT}.services"] += AS_POD.format(pid=pod.pid)
        for reader in broken:
            modules[f"{AGENT}.main"] += f"def {reader}(*_): raise KeyError('size')\n"
        program = base64.b64encode(zlib.compress(json.dumps([*modules.items()]).encode())).decode()
        with (
            patch.object(agent_runner, "_sources", return_value=program),
            patch.object(HostStateReader, "_run_script", return_value=(state(), True)),
            patch.object(KubernetesReader, "read", return_value=node),
        ):
            return HostStateReader(LocalHost(), "home", Comparing(requests=False)).read(baseline)

    null = subprocess.DEVNULL
    with subprocess.Popen(
        ["cat"], stdin=subprocess.PIPE, stdout=null, stderr=null, cwd=volume, env={}
    ) as pod:
        yield read


@pytest.fixture(scope="module")
def healthy(read_node):
    return read_node()


def test_every_topic_is_read_on_a_node_with_a_pod(healthy):
    assert (healthy.unread, healthy.failures) == ({}, {})
    ((key, container),) = healthy.engines.value.items()
    assert (container.engine, container.image) == ("kubernetes", "blog:1")
    owner = f"container {key}"
    volumes = (directory for directory in healthy.directories.value.values() if directory.source)
    assert [(volume.owner, volume.kind) for volume in volumes] == [(owner, "directory")]
    assert owner in healthy.behaviour.value.services
    assert healthy.clients.known


@pytest.mark.extended
@pytest.mark.parametrize(
    ("reader", "topic"), [("_read_containers", "engines"), ("read_directories", "directories")]
)
def test_failing_reader_leaves_only_its_own_topic_unproven(read_node, healthy, reader, topic):
    partial = read_node(healthy, broken=[reader])
    assert partial.unread == {topic: "the reader failed: KeyError: 'size'"}
    for before, after in ((healthy, partial), (partial, healthy)):
        assessment = assess("home", before, after)
        assert [problem.part for problem in assessment.unread] == [topic]
        assert not assessment.losses
