"""Find the edits that k3s will overwrite, because it applies its manifests again at each start."""

from __future__ import annotations

import base64
import glob
import gzip
import json
import os
import re
from collections.abc import Iterator, Mapping, Sequence

from blackstart.observe.hoststate.kubernetes.probe.api import Json, read_file

DIRECTORY = "/var/lib/rancher/k3s/server/manifests"
_PACKAGED = re.compile(
    r"(ccm|coredns|local-storage|rolebindings|runtimes|traefik|metrics-server/[^/]+)\.yaml"
)
"""Matches the manifests that k3s itself writes."""
_WRITTEN_WITHIN_S = 120
_WRITING_S = 10
_BLOCK = re.compile(r"(?m)^( +)([\w.-]+): *\|[-+]? *\n((?:\1 .*\n| *\n)*)")
_APPLIED = "objectset.rio.cattle.io/applied"
_SHORTENED_TO = 64
"""The length to which k3s cuts each string in its record of what it has applied."""


def find_edits(objects: Mapping[str, Sequence[Json]], started_at: float) -> Iterator[Json]:
    """Yield each edited ``item`` with the ``manifest`` that undoes it; ``objects`` are by kind."""
    paths = sorted(glob.glob(f"{DIRECTORY}/**/*", recursive=True))
    edited = _edited_files(paths, started_at)
    for path in paths:
        if not path.endswith((".yaml", ".yml", ".json")) or os.path.exists(f"{path}.skip"):
            continue
        if path in edited:
            yield {"item": f"the file {path}", "manifest": path}
            continue
        for document in re.split(r"(?m)^---.*", f"{read_file(path)}\n"):
            for kind, item in _declared_in(document, objects):
                if field := _first_edit(item, document):
                    metadata = item["metadata"]
                    name = f"the {kind} {metadata['name']} in {metadata['namespace']}"
                    yield {"item": f"{field} of {name}", "manifest": path}


def _edited_files(paths: Sequence[str], started_at: float) -> set[str]:
    """Return the manifests of k3s that changed after it wrote them, all at once, at its start."""
    packaged = (path for path in paths if _PACKAGED.fullmatch(os.path.relpath(path, DIRECTORY)))
    times = {path: os.path.getmtime(path) for path in packaged}
    limits = [time + _WRITING_S for time in times.values() if time >= started_at]
    limit = min([started_at + _WRITTEN_WITHIN_S, *limits])
    return {path for path, time in times.items() if time > limit}


def _declared_in(
    document: str, objects: Mapping[str, Sequence[Json]]
) -> Iterator[tuple[str, Json]]:
    kind = "".join(re.findall(r"""\bkind["']?: *["']?(\w+)""", document)[:1])
    name, namespace = (
        "".join(re.findall(rf"""\b{key}["']?: *["']?([\w.-]+)""", document)[:1])
        for key in ("name", "namespace")
    )
    for item in objects.get(kind, ()):
        if (item["metadata"]["name"], item["metadata"]["namespace"]) == (
            name,
            namespace or "default",
        ):
            yield kind, item


def _first_edit(item: Json, document: str) -> str:
    """Return the first field of an object that differs from its manifest, or nothing."""
    # Without a YAML parser, a ConfigMap's literal blocks are all that can be read with certainty.
    for _, key, block in _BLOCK.findall(document) if "data" in item else ():
        if key in item["data"] and item["data"][key].split() != block.split():
            return f"data.{key}"
    try:
        record = item["metadata"]["annotations"][_APPLIED]
        applied = json.loads(gzip.decompress(base64.b64decode(f"{record}==")))
    except (KeyError, ValueError, OSError):
        return ""
    wanted = {key: applied[key] for key in ("data", "spec") if key in applied}
    return next(_differences(wanted, item, ""), "")


def _differences(applied: object, live: object, field: str) -> Iterator[str]:
    if isinstance(applied, dict) and isinstance(live, dict):
        for key, value in applied.items():
            # The API server normalises quantities, and a controller adds the nodes' addresses.
            if key not in ("resources", "sizeLimit", "NodeHosts"):
                yield from _differences(value, live.get(key), f"{field}.{key}".strip("."))
    elif isinstance(applied, list) and isinstance(live, list) and len(applied) <= len(live):
        for index, value in enumerate(applied):
            if all(any(_differences(value, other, field)) for other in live):
                yield from _differences(value, live[index], f"{field}[{index}]")
    elif isinstance(applied, str) and isinstance(live, str):
        if applied and applied[:_SHORTENED_TO] != live[:_SHORTENED_TO]:
            yield field
    elif applied and applied != live:  # the API server omits or fills in an empty value
        yield field
