"""Check that the pods on a Kubernetes node, also one inside a guest, could start again.

Reads the cluster's objects with the node's own kubeconfig, and the files that its pods hold open.
"""

from collections.abc import Mapping
from functools import partial

import pytest

from blackstart.checking import BootFactsByHost
from blackstart.facts import HostState
from blackstart.helpers import kubernetes

pytestmark = pytest.mark.check


@pytest.mark.claim(severity="critical", breaks="boot")
def test_pods_can_start_again(
    host: str, host_boot_facts: BootFactsByHost, host_states: Mapping[str, HostState]
) -> None:
    """Everything that a running pod requires still exists, and something would start the pod.

    The kubelet reads ConfigMaps, Secrets, claims and paths only when it starts a container.

    Notes: Also covers the ServiceAccount, the node's labels, and an image that may not be pulled.
    Of a Secret, only the name is read. An agent's references need a server in the same run.
    """
    kubernetes.expect_no_kubernetes_risks(
        host, host_boot_facts, host_states, kubernetes.find_unstartable_pods
    )


@pytest.mark.claim(severity="warning", breaks="boot")
def test_pods_start_without_a_registry(
    host: str, host_boot_facts: BootFactsByHost, host_states: Mapping[str, HostState]
) -> None:
    """Each pod's image is on its node, and may be used without asking the registry.

    The tag ``latest`` implies ``imagePullPolicy: Always``. After a power cut, the registry or the
    DNS server may be down, or may be one of these pods.
    """
    kubernetes.expect_no_kubernetes_risks(
        host, host_boot_facts, host_states, kubernetes.find_containers_needing_registry
    )


@pytest.mark.claim(severity="warning", breaks="boot")
def test_pods_have_a_controller(
    host: str, host_boot_facts: BootFactsByHost, host_states: Mapping[str, HostState]
) -> None:
    """Each pod that serves has a controller, which replaces it after a drain or an eviction."""
    kubernetes.expect_no_kubernetes_risks(
        host, host_boot_facts, host_states, kubernetes.find_bare_pods
    )


@pytest.mark.claim(severity="critical", breaks="data")
def test_pods_keep_their_databases(
    host: str, host_boot_facts: BootFactsByHost, host_states: Mapping[str, HostState]
) -> None:
    """No database server in a pod writes its data outside a volume.

    Unlike Docker, Kubernetes discards a container's own files at each start.
    """
    find = partial(kubernetes.find_data_outside_volumes, of_databases=True)
    kubernetes.expect_no_kubernetes_risks(host, host_boot_facts, host_states, find)


@pytest.mark.claim(severity="warning", breaks="data")
def test_pods_keep_their_files(
    host: str, host_boot_facts: BootFactsByHost, host_states: Mapping[str, HostState]
) -> None:
    """No pod holds a file open for writing outside a volume, apart from logs and caches.

    This is a warning, because the pod may be able to generate the file again.
    """
    find = partial(kubernetes.find_data_outside_volumes, of_databases=False)
    kubernetes.expect_no_kubernetes_risks(host, host_boot_facts, host_states, find)


@pytest.mark.claim(severity="warning", breaks="boot")
def test_k3s_keeps_edits(
    host: str, host_boot_facts: BootFactsByHost, host_states: Mapping[str, HostState]
) -> None:
    """No object differs from the manifest that k3s applies again at each start.

    Notes: Covers ConfigMaps, Services, Deployments, StatefulSets and DaemonSets, and the manifests
    that k3s itself writes.
    """
    kubernetes.expect_no_kubernetes_risks(
        host, host_boot_facts, host_states, kubernetes.find_edits_that_k3s_reverts
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_kubernetes_node_keeps_its_name(
    host: str, host_boot_facts: BootFactsByHost, host_states: Mapping[str, HostState]
) -> None:
    """The hostname is still the name of the Kubernetes node, unless a setting names the node."""
    kubernetes.expect_no_kubernetes_risks(
        host, host_boot_facts, host_states, kubernetes.find_node_name_change
    )
