"""Record the output of Longhorn's section from a real kube-apiserver, for the unit tests.

With the programs of ``k3s_apiserver`` on PATH, and ``k8s/crds.yaml`` of longhorn-manager:

    python -m tests.contract.record_longhorn CRDS
"""

import re
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

import requests

from blackstart.drivers.kubectl import KUBECONFIGS
from blackstart.observe.clusters.kinds.longhorn import KIND
from tests.support.paths import ROOT
from tests.support.vendors.k3s_apiserver import ADMIN_TOKEN, ControlPlane, control_plane
from tests.support.vendors.longhorn_objects import NAMESPACE, SITUATIONS

RECORDED = ROOT / "tests/unit/observe/clusters/recorded/longhorn"


def record(plane: ControlPlane, name: str) -> None:
    line = KIND.sections[-1].line.replace(KUBECONFIGS[0], str(plane.directory / "admin.yaml"))
    output = subprocess.check_output(["sh", "-c", line], text=True)
    (RECORDED / f"{name}.txt").write_text(output)


def send(plane: ControlPlane, method: str, item: dict, path: str = "", body: object = None) -> dict:
    """Send a request for an object's collection, or for a path below it."""
    group = "api/v1" if item["apiVersion"] == "v1" else f"apis/{item['apiVersion']}"
    scope = f"/namespaces/{NAMESPACE}" if "namespace" in item["metadata"] else ""
    response = requests.request(
        method,
        f"https://127.0.0.1:{plane.port}/{group}{scope}/{item['kind'].lower()}s{path}",
        params={"fieldValidation": "Strict"},  # rejects a field that the CRD does not have
        json=body,
        headers={"Authorization": f"Bearer {ADMIN_TOKEN}"},
        verify=str(plane.authority.ca),
        timeout=60,
    )
    assert response.ok, response.text
    return response.json()


def main(crds: Path) -> None:
    RECORDED.mkdir(exist_ok=True)
    with TemporaryDirectory() as directory, control_plane(Path(directory)) as plane:
        record(plane, "not-installed")
        plane.kubectl("create", "-f", "-", stdin=re.sub(r".*\{\{-.*\n", "", crds.read_text()))
        plane.kubectl("wait", "--for=condition=Established", "crd", "--all")
        plane.kubectl("create", "namespace", NAMESPACE)
        plane.kubectl("create", "serviceaccount", "default", "-n", NAMESPACE)
        record(plane, "uninstalled")
        for name, objects in SITUATIONS.items():
            for item in objects:
                stored = send(plane, "POST", item, body=item) | {"status": item["status"]}
                send(plane, "PUT", item, f"/{item['metadata']['name']}/status", stored)
            record(plane, name)
            for item in objects:
                send(
                    plane, "DELETE", item, f"/{item['metadata']['name']}", {"gracePeriodSeconds": 0}
                )
        plane.stop("kube-apiserver")
        record(plane, "server-down")


if __name__ == "__main__":
    main(Path(sys.argv[1]))
