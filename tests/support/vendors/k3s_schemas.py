"""The expected shapes of Kubernetes API responses."""

from typing import Any

from jsonschema import Draft202012Validator

from tests.support.vendors.k3s_cluster import BLIND

UNAUTHORIZED = {
    "kind": "Status",
    "apiVersion": "v1",
    "metadata": {},
    "status": "Failure",
    "message": "Unauthorized",
    "reason": "Unauthorized",
    "code": 401,
}
CANNOT_LIST = (
    f'nodes is forbidden: User "{BLIND}" cannot list resource "nodes" in API group "" '
    "at the cluster scope"
)

TEXT = {"type": "string"}
TEXTS = {"type": "object", "additionalProperties": TEXT}


def record(required: str, **properties: Any) -> dict[str, Any]:
    """The schema of an object with these fields, of which some are required."""
    return {"type": "object", "required": required.split(), "properties": properties}


def several(item: Any) -> dict[str, Any]:
    """The schema of a list."""
    return {"type": "array", "items": item}


CONDITION = record(
    "type status",
    **dict.fromkeys(("type", "reason", "message", "lastHeartbeatTime", "lastTransitionTime"), TEXT),
    status={"enum": ["True", "False", "Unknown"]},
)
NODE = record(
    "metadata",
    metadata=record("name", name=TEXT, uid=TEXT, labels=TEXTS, annotations=TEXTS),
    spec=record("", providerID=TEXT, podCIDR=TEXT, unschedulable={"type": "boolean"}),
    status=record(
        "conditions addresses",
        conditions=several(CONDITION),
        addresses=several(record("type address", type=TEXT, address=TEXT)),
        daemonEndpoints=record("", kubeletEndpoint=record("Port", Port={"type": "integer"})),
    ),
)
NODE_LIST = record(
    "items",
    kind=TEXT,
    apiVersion=TEXT,
    metadata=record("", resourceVersion=TEXT),
    items=several(NODE),
)
"""Of ``io.k8s.api.core.v1.NodeList`` in Kubernetes' OpenAPI document, what a server of it has."""
_INFO = "major minor gitVersion gitCommit gitTreeState buildDate goVersion compiler platform"
VERSION_INFO = record(_INFO, **dict.fromkeys(_INFO.split(), TEXT))
"""``io.k8s.apimachinery.pkg.version.Info``."""


def fits(schema: dict[str, Any], answer: Any) -> list[str]:
    """What is not as in the schema."""
    errors = Draft202012Validator(schema).iter_errors(answer)
    return [f"{error.json_path}: {error.message}" for error in errors]
