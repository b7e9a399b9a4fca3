"""Find the admin kubeconfig and kubectl of a control plane node, for scripts that run on it."""

from blackstart.drivers.sections import ShellScriptFile
from blackstart.pace import paced_seconds

KUBECONFIGS = (
    "/etc/rancher/k3s/k3s.yaml",
    "/etc/rancher/rke2/rke2.yaml",
    "/etc/kubernetes/admin.conf",
    "/var/lib/k0s/pki/admin.conf",
    "/var/snap/microk8s/current/credentials/client.config",
)
"""The documented paths of k3s, RKE2, kubeadm, k0s and MicroK8s."""
_SH = ShellScriptFile(__file__)


def find_kubectl(request_s: int = 20) -> str:
    """Return the shell text that precedes a script that uses kubectl. It starts no process.

    ``$kubeconfig`` is empty unless the host is a control plane node. There, ``$kubectl_problem``
    says why the API cannot be used; if it is empty, ``kube ARGUMENT...`` runs kubectl, with a
    timeout of ``request_s`` for each request.
    """
    return _SH("find", KUBECONFIGS=" ".join(KUBECONFIGS), TIMEOUT=paced_seconds(request_s))
