"""The lookup of kubectl runs in a real shell, on a directory that stands for the host's root."""

import subprocess
from pathlib import Path

import pytest

from blackstart.drivers.kubectl import KUBECONFIGS, find_kubectl
from blackstart.observe.hoststate.kubernetes.probe.api import DISTRIBUTIONS
from tests.support.vendors.fake_kubectl import below, install

K3S, RKE2, KUBEADM, K0S, MICROK8S = KUBECONFIGS


def get_nodes(root: Path) -> str:
    use = '[ -n "$kubeconfig" ] || exit 0; echo "$kubectl_problem"; kube get nodes'
    command = ["/bin/sh", "-c", below(root, find_kubectl()) + use]
    environment = {"PATH": str(root / "usr/bin"), "KUBECONFIG": "/another/cluster"}
    done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    return done.stdout.strip()


@pytest.mark.parametrize(
    ("kubeconfig", "program", "first_argument"),
    [
        (K3S, "/usr/local/bin/k3s", "kubectl"),
        (RKE2, "/var/lib/rancher/rke2/bin/kubectl", "--cache-dir"),
        (KUBEADM, "/usr/bin/kubectl", "--cache-dir"),
        (K0S, "/usr/local/bin/k0s", "kubectl"),
        (MICROK8S, "/snap/microk8s/current/kubectl", "--cache-dir"),
    ],
)
def test_each_distribution_is_found(tmp_path, kubeconfig, program, first_argument):
    install(tmp_path, kubeconfig)
    install(tmp_path, program)
    words = get_nodes(tmp_path).split()
    assert words[:3] == [Path(program).name, f"{tmp_path}{kubeconfig}", first_argument]
    assert words[-2:] == ["get", "nodes"]


def test_host_without_a_kubeconfig_is_no_control_plane_node(tmp_path):
    install(tmp_path, "/usr/bin/kubectl")
    assert get_nodes(tmp_path) == ""


def test_microk8s_worker_is_no_control_plane_node(tmp_path):
    install(tmp_path, MICROK8S)
    install(tmp_path, "/var/snap/microk8s/current/var/lock/clustered.lock")
    assert get_nodes(tmp_path) == ""


def test_missing_kubectl_is_reported(tmp_path):
    install(tmp_path, KUBEADM)
    assert get_nodes(tmp_path) == "the host has no kubectl"


def test_shell_and_probe_know_the_same_kubeconfigs() -> None:
    # The probe runs on the node, and so cannot import the list.
    assert {distribution.admin for distribution in DISTRIBUTIONS} == set(KUBECONFIGS)
