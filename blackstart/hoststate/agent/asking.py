"""Decide which requests may be sent, and send them."""

from __future__ import annotations

import re
from collections.abc import Sequence
from functools import partial

from blackstart.hoststate.agent.jobs import TIMED_OUT, Job, Json, read_text, run_jobs
from blackstart.hoststate.agent.processes import Process
from blackstart.hoststate.agent.protocols import Direct, ask
from blackstart.hoststate.agent.services import LOOPBACK, Endpoint, Services

MOST_REFUSALS = 2
"""After this many refusals, a service gets no further request."""
MOST_TIMEOUTS = 2


def read_answers(services: Services) -> Json:
    """Send the requests. With a baseline, its questions replace those found now."""
    request, earlier = services.request, services.request["questions"]
    activated = {f":{it.port}" for it in services.endpoints if it.process.pid == 1}
    activated |= {*request["activated"], "sablier"}
    planned: dict[str, list[Json]] = {}
    for endpoint in services.endpoints:
        questions = services.configured[endpoint.owner].get("questions", {}).get(endpoint.key, [])
        what = f"port {endpoint.inner} ({endpoint.process.name})"
        why = _reason_to_skip(services, endpoint, activated) or (
            "" if questions else "no harmless request is known"
        )
        if why:
            if questions or endpoint.inner.endswith("tcp"):
                services.gaps[f"the answer of {what}"] = why
            continue
        if earlier is not None:
            kept = [it for it in earlier.values() if it["endpoint"] == endpoint.key]
            questions = [it for it in kept if it["protocol"] == questions[0]["protocol"]]
        for question in (_address(it, endpoint) for it in questions):
            if any(_leads_to(it, activated) for it in question.get("upstreams", ())):
                services.gaps[f"the answer of {question['id']}"] = "it starts a service on demand"
            else:
                planned.setdefault(endpoint.owner, []).append(question)
    if read_text("/proc/fs/nfsd/threads").strip() not in ("", "0") and request["requests"]:
        kernel = Process(0, 0, "nfsd", "", "")
        nfs = Endpoint("2049/tcp", "nfs-server.service", kernel, "2049/tcp", 2049, [*LOOPBACK])
        if nfs.port not in request["exclude_ports"]:
            planned[nfs.owner] = [_address({"protocol": "nfs"}, nfs)]
    jobs: dict[str, Job] = {name: partial(_send, services, it) for name, it in planned.items()}
    results = run_jobs(jobs, (MOST_TIMEOUTS + 3) * services.timeout_s)
    return {
        it["id"]: {"question": it, "answer": results[owner].get(it["id"], {"error": TIMED_OUT})}
        for owner, questions in planned.items()
        for it in questions
    }


def _reason_to_skip(services: Services, endpoint: Endpoint, activated: set[str]) -> str:
    container = services.container_of(endpoint.owner)
    ports = {endpoint.port, int(endpoint.inner.partition("/")[0])}
    if not services.request["requests"]:
        return "requests are off"
    if ports & {*services.request["exclude_ports"]}:
        return "compare.exclude_ports"
    on_demand = f":{endpoint.port}" in activated and endpoint.is_published
    return "it starts on demand" if on_demand or container.get("on_demand") else ""


def _send(services: Services, questions: Sequence[Json]) -> Json:
    """Send one service's requests in turn, except those that it has refused before."""
    answers: Json = {}
    refusals = sum(it["id"] in services.request["refused"] for it in questions)
    timeouts = 0
    for question in questions:
        if question["id"] in services.request["hold"]:
            answers[question["id"]] = {"skipped": "not repeated"}
        elif refusals >= MOST_REFUSALS:
            answers[question["id"]] = {"skipped": "the service refused earlier requests"}
        elif timeouts >= MOST_TIMEOUTS:
            answers[question["id"]] = {"error": TIMED_OUT}
        else:
            # Without its upstream, a resolver often gives no answer at all.
            timeout_s = services.timeout_s / (4 if question.get("name") == "." else 1)
            answers[question["id"]] = answer = ask(question, Direct(), timeout_s)
            refusals += bool(answer.get("refused"))
            timeouts += answer.get("error") == TIMED_OUT
    return answers


def _address(question: Json, endpoint: Endpoint) -> Json:
    """Add to a question its id, and where its listener is now."""
    words = (endpoint.key, question["protocol"], question.get("name"), question.get("path"))
    return question | {
        "id": " ".join(filter(None, words)),
        "endpoint": endpoint.key,
        "owner": endpoint.owner,
        "container": endpoint.owner.startswith("container "),
        "address": endpoint.address,
        "port": endpoint.port,
        "listens_on": sorted(endpoint.addresses) if endpoint.is_published else [],
    }


def _leads_to(upstream: str, activated: set[str]) -> bool:
    """Return whether an upstream is a socket of systemd, given as ``:PORT`` or as a path."""
    return any(re.search(rf"{re.escape(it)}(?!\d)", upstream) for it in activated)
