"""Reduce Services, Ingresses and HTTPRoutes to what a client needs to reach them."""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence

from blackstart.observe.hoststate.kubernetes.probe.api import Json


def full_name(item: Json) -> str:
    """Return an object's ``NAMESPACE/NAME``."""
    return f"{item['metadata']['namespace']}/{item['metadata']['name']}"


def is_packaged(item: Json) -> bool:
    """Return whether the distribution, and not the owner, creates and removes an object."""
    metadata = item["metadata"]
    notes = metadata.get("annotations", {})
    if metadata["name"].startswith("svclb-"):  # k3s removes it with the owner's Service
        return False
    return metadata["namespace"] == "kube-system" or "objectset.rio.cattle.io/id" in notes


def describe_services(services: Sequence[Json], pods: Sequence[Json]) -> Json:
    """Describe each Service by its full name, with the uids of the pods that it selects."""
    labelled: dict[tuple[str, str, str], set[str]] = {}
    for metadata in (pod["metadata"] for pod in pods):
        for key, value in metadata.get("labels", {}).items():
            labelled.setdefault((metadata["namespace"], key, value), set()).add(metadata["uid"])
    described = {}
    for service in services:
        spec, namespace = service["spec"], service["metadata"]["namespace"]
        # An ExternalName ignores its selector, and `kubectl create service` gives it one.
        selector = () if spec.get("type") == "ExternalName" else spec.get("selector", {}).items()
        matches = [labelled.get((namespace, key, value), set()) for key, value in selector]
        described[full_name(service)] = {
            "cluster_address": spec.get("clusterIP", "").replace("None", ""),
            "addresses": [*_balancer_addresses(service), *spec.get("externalIPs", ())],
            "is_node_local": spec.get("externalTrafficPolicy") == "Local",
            "is_external": not selector,
            "pods": sorted(set.intersection(*matches)) if matches else [],
            "ports": [
                {
                    "name": port.get("name", ""),
                    "number": port["port"],
                    "transport": port.get("protocol", "TCP").lower(),
                    "target": str(port.get("targetPort", port["port"])),
                    "node_port": port.get("nodePort", 0),
                    "application": port.get("appProtocol", ""),
                }
                for port in spec.get("ports", ())
            ],
        }
    return described


def _balancer_addresses(item: Json) -> list[str]:
    """Return the addresses of a load balancer. Its host names are never resolved."""
    entries = item.get("status", {}).get("loadBalancer", {}).get("ingress", ())
    return [entry["ip"] for entry in entries if "ip" in entry]


def _starts_on_demand(item: Json) -> bool:
    return "sablier" in json.dumps(item).lower()


def describe_ingress(ingress: Json) -> Iterator[Json]:
    """Yield a route for each path of an Ingress that leads to a Service."""
    metadata, spec = ingress["metadata"], ingress["spec"]
    secured = {host for entry in spec.get("tls", ()) for host in entry.get("hosts", ("*",))}
    notes = metadata.get("annotations", {})
    entry_points = notes.get("traefik.ingress.kubernetes.io/router.entrypoints", "")
    for rule in spec.get("rules", ()):
        host = rule.get("host", "")
        is_covered = not secured.isdisjoint(("*", host, f"*.{host.partition('.')[2]}"))
        tls = is_covered or entry_points == "websecure"
        for path in rule.get("http", {}).get("paths", ()):
            if backend := path["backend"].get("service"):
                yield {
                    "kind": "Ingress",
                    "host": host,
                    "path": path.get("path") or "/",
                    "port": 443 if tls else 80,
                    "tls": tls,
                    "addresses": _balancer_addresses(ingress),
                    "service": f"{metadata['namespace']}/{backend['name']}",
                    "service_port": str(backend["port"].get("number") or backend["port"]["name"]),
                    "on_demand": _starts_on_demand(ingress),
                }


def describe_http_route(route: Json, gateways: Json) -> Iterator[Json]:
    """Yield a route for each host and rule of an HTTPRoute; ``gateways`` are by full name."""
    namespace, spec = route["metadata"]["namespace"], route["spec"]
    for parent in spec.get("parentRefs", ())[:1]:
        gateway = gateways.get(f"{parent.get('namespace', namespace)}/{parent['name']}", {})
        listeners = [
            listener
            for listener in gateway.get("spec", {}).get("listeners", ())
            if listener["protocol"] in ("HTTP", "HTTPS")
            if parent.get("sectionName", listener["name"]) == listener["name"]
        ]
        if not listeners:
            continue
        listener = max(listeners, key=lambda entry: entry["protocol"] == "HTTPS")
        addresses = gateway.get("status", {}).get("addresses", ())
        for rule in (rule for rule in spec.get("rules", ()) if rule.get("backendRefs")):
            backend, match = rule["backendRefs"][0], (rule.get("matches") or [{}])[0]
            for host in spec.get("hostnames") or [listener.get("hostname", "")]:
                yield {
                    "kind": "HTTPRoute",
                    "host": host,
                    "path": match.get("path", {}).get("value", "/"),
                    "port": listener["port"],
                    "tls": listener["protocol"] == "HTTPS",
                    "addresses": [
                        entry["value"] for entry in addresses if entry.get("type") != "Hostname"
                    ],
                    "service": f"{backend.get('namespace', namespace)}/{backend['name']}",
                    "service_port": str(backend.get("port", "")),
                    "on_demand": _starts_on_demand(route),
                }
