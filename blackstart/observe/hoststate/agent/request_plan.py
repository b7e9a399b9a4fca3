"""Decide which requests may be sent, and send them."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from functools import partial

from blackstart.observe.hoststate.agent.actions import ACTION
from blackstart.observe.hoststate.agent.dialogues import DIALOGUES
from blackstart.observe.hoststate.agent.jobs import TIMED_OUT, Job, Json, read_text, run_jobs
from blackstart.observe.hoststate.agent.json_types import AgentRequest, Question
from blackstart.observe.hoststate.agent.pods import entry_questions
from blackstart.observe.hoststate.agent.processes import HostProcess
from blackstart.observe.hoststate.agent.protocols import DirectSocketTransport, ask
from blackstart.observe.hoststate.agent.services import LOOPBACK, RunningServices, ServiceEndpoint
from blackstart.observe.hoststate.agent.skipped_listeners import (
    ACTIVATORS,
    ON_DEMAND,
    record_unasked_ports,
    risks_ban,
)
from blackstart.observe.hoststate.agent.supervisors import is_supervised

MOST_REFUSALS = 2
"""The refusals that a service may give before a fault, and again after it. Bans start at five."""
MOST_TIMEOUTS = 2
MOST_PROXIES = 3
"""The longest chain of local proxies that is followed."""
MOST_AT_LAN_ADDRESS = 4
MAX_FIRST_PROCESSES = 4
"""The oldest processes of a service, among which a supervisor is sought."""
AT_LAN_ADDRESS = " at its LAN address"
"""Ends the id of a question that the host sends to its own address on the LAN."""


def read_answers(services: RunningServices) -> Json:
    """Send the requests. With a baseline, its questions replace those found now."""
    record_unasked_ports(services)
    activated = {
        f":{it.port}" for it in services.endpoints if ACTIVATORS.fullmatch(it.process.name)
    }
    activated |= {*services.request["activated"], "sablier"}
    exchanges: Json = {}
    planned: dict[str, list[Question]] = {}
    found = [*_questions(services), *_questions_for_entry_points(services)]
    reasons = {it["id"]: _reason_to_skip(services, at, it, activated) for at, it in found}
    _skip_proxies([it for _, it in found], reasons, _container_names(services))
    for endpoint, question in found:
        exchange: Json = {"question": question}
        exchanges[question["id"]] = exchange
        if reason := reasons[question["id"]]:
            exchange["answer"] = {"skipped": reason}
        elif endpoint.network:
            question["network"] = endpoint.network
            exchange["answer"] = {"skipped": f"only other machines on {endpoint.network} reach it"}
        else:
            planned.setdefault(_server_of(services, endpoint), []).append(question)
    jobs: dict[str, Job] = {
        server: partial(send_in_turn, questions, services.request)
        for server, questions in planned.items()
    }
    longest = max(map(len, planned.values()), default=0)
    results = run_jobs(jobs, min(MOST_TIMEOUTS + 3 + longest / 2, 25) * services.timeout_s)
    for server, questions in planned.items():
        for key in (it["id"] for it in questions):
            exchanges[key]["answer"] = results[server].get(key, {"error": TIMED_OUT})
    return exchanges


def _server_of(services: RunningServices, endpoint: ServiceEndpoint) -> str:
    """Return whose timeouts and refusals count together: a service, or one supervised daemon."""
    if is_supervised(services.owners.get(endpoint.owner, ())[:MAX_FIRST_PROCESSES]):
        return f"{endpoint.owner} {endpoint.process.name}"
    return endpoint.owner


def _questions(services: RunningServices) -> Iterator[tuple[ServiceEndpoint, Question]]:
    """Yield the questions of each identified listener."""
    earlier, sides = services.request["questions"], services.request["side_addresses"]
    for endpoint in services.endpoints:
        of_owner = services.configured[endpoint.owner].get("questions", {})
        questions = of_owner.get(endpoint.key, [])
        if questions and earlier is not None and not endpoint.network:
            kept = [it for it in earlier.values() if it["endpoint"] == endpoint.key]
            questions = [
                _with_current_upstreams(question, questions)
                for question in kept
                if question["protocol"] == questions[0]["protocol"]
            ]
        lan = _lan_address(endpoint, services.request["uplinks"])
        if earlier is None or endpoint.network:
            questions = [it | {"lan": bool(lan and it.get("lan"))} for it in questions]
            questions += _copies_for_lan(questions) if lan and services.request["indirect"] else []
            questions += _copies_for_side_networks(questions, endpoint, sides)
        questions = [own for own in questions if own.get("side_address", "") in ("", *sides)]
        yield from ((endpoint, _address(it, endpoint, lan)) for it in questions)
    if read_text("/proc/fs/nfsd/threads").strip() not in ("", "0"):
        kernel = HostProcess(0, 0, "nfsd", "", "")
        nfs = ServiceEndpoint(
            "2049/tcp", "nfs-server.service", kernel, "2049/tcp", 2049, [*LOOPBACK]
        )
        yield nfs, _address({"protocol": "nfs"}, nfs)


def _questions_for_entry_points(
    services: RunningServices,
) -> Iterator[tuple[ServiceEndpoint, Question]]:
    """Yield the questions for the ways into a Kubernetes cluster, and list those that have none."""
    services.gaps.update(services.request.get("unrequested_routes", {}))
    for entry in services.request.get("entry_points", ()):
        name, owner, port = entry["endpoint"], entry["owner"], entry["port"]
        inner, proxy = entry["target"] or f"{port}/tcp", HostProcess(0, 0, "kube-proxy", "", "")
        endpoint = ServiceEndpoint(name, owner, proxy, inner, port, [entry["address"]])
        questions = entry_questions(entry, services.configured)
        yield from ((endpoint, _address(question, endpoint)) for question in questions)
        if not questions and entry["shared"]["is_published"]:
            services.gaps[f"{owner}: {name}"] = "no harmless request is known"


def _with_current_upstreams(question: Question, current: Sequence[Question]) -> Question:
    """Fill in the upstreams that a baseline's question lacks, or has only as variables."""
    upstreams = question.get("upstreams", ())
    if not upstreams or any("$" in upstream for upstream in upstreams):
        for other in current:
            if other.get("name") == question.get("name") and other.get("path") == question.get(
                "path"
            ):
                return question | {"upstreams": other.get("upstreams", [])}
    return question


def _container_names(services: RunningServices) -> dict[str, set[str]]:
    """Return, by owner, the names and addresses by which a proxy can refer to each container."""
    return {
        f"container {key}": {container["name"], *key.split("/")[1:2], *container["addresses"]}
        for key, container in services.containers.items()
    }


def _excluded_targets(services: RunningServices) -> set[str]:
    """Return the excluded ports as ``:PORT``, and as ``NAME:PORT`` inside their containers."""
    ports = services.request["exclude_ports"]
    if not ports:
        return set()
    return {f":{port}" for port in ports} | {
        f"{name}:{inner.partition('/')[0]}"
        for owner, names in _container_names(services).items()
        if (container := services.container_of(owner))
        for inner, bindings in container["published"].items()
        if any(port in ports for _, port in bindings)
        for name in names
    }


def _lan_address(endpoint: ServiceEndpoint, uplinks: Sequence[str]) -> str:
    """Return an address at which a listener sees the host as a client on the LAN, or nothing."""
    listening = {*endpoint.addresses} if endpoint.is_published else set()
    usable = (it for it in uplinks if ":" not in it and {it, *LOOPBACK} & listening)
    return next((it for it in usable if it != endpoint.address), "")


def _copies_for_lan(questions: Sequence[Question]) -> list[Question]:
    """Return the questions to repeat at the LAN address, since access lists admit the loopback."""
    usable = [
        it | {"lan": True}
        for it in questions
        if it["protocol"] in ("http", "dns", "smb") and it.get("name") != "."
        if not (it["lan"] or it.get("fields"))
    ]
    return usable[:MOST_AT_LAN_ADDRESS]


def _copies_for_side_networks(
    questions: Sequence[Question], endpoint: ServiceEndpoint, addresses: Sequence[str]
) -> list[Question]:
    """Return one question for each further network, which a server may refuse after a late link."""
    protocols = ("dns",) if endpoint.owner.startswith("container ") else ("http", "dns", "smb")
    return [
        question | {"lan": False, "side_address": address}
        for question in questions[:1]
        if question["protocol"] in protocols and endpoint.is_published
        for address in addresses
        if address != endpoint.address and {address, *LOOPBACK} & {*endpoint.addresses}
    ]


def _reason_to_skip(  # noqa: PLR0911
    services: RunningServices, endpoint: ServiceEndpoint, question: Question, activated: set[str]
) -> str:
    excluded = _excluded_targets(services)
    own = {f":{endpoint.port}", f":{endpoint.inner.partition('/')[0]}"}
    upstreams = question.get("upstreams", ())
    dormant = services.configured.get(endpoint.owner, {}).get("dormant", {})
    if not services.request["requests"]:
        return "requests are off"
    may_lead_anywhere = any("$" in upstream.rpartition(":")[2] for upstream in upstreams)
    if own & excluded or _leads_to(upstreams, excluded) or (excluded and may_lead_anywhere):
        return "compare.exclude_ports"
    if ACTION in upstreams:
        return "a request might trigger an action"
    is_activated = f":{endpoint.port}" in activated and endpoint.is_published
    container = services.container_of(endpoint.owner)
    if is_activated or (container and container["on_demand"]):
        return ON_DEMAND
    if risks_ban(services, endpoint, question["protocol"]):
        return "fail2ban could count the request"
    if _leads_to(upstreams, activated):
        return "it starts a service on demand"
    return next((dormant[it] for it in question.get("roots", ()) if it in dormant), "")


def _skip_proxies(
    questions: Sequence[Question], reasons: dict[str, str], names: dict[str, set[str]]
) -> None:
    """Give each request that a proxy passes to a skipped one the reason of that one."""
    for _ in range(MOST_PROXIES if any(reasons.values()) else 0):
        for question in (it for it in questions if it.get("upstreams") and not reasons[it["id"]]):
            hosts = {upstream.rpartition(":")[0] for upstream in question["upstreams"]}
            owners = [owner for owner in names if hosts <= names[owner]]
            behind = [
                it
                for it in questions
                if it.get("path") == "/" and it["endpoint"] != question["endpoint"]
                if not owners or it["owner"] in owners
                if _leads_to(question["upstreams"], {f":{it['port']}"})
            ]
            same_site = [it for it in behind if it.get("name") == question.get("name")]
            inherited = (reasons[it["id"]] for it in same_site or behind)
            reasons[question["id"]] = next(filter(None, inherited), "")


def send_in_turn(questions: Sequence[Question], request: AgentRequest) -> Json:
    """Send one service's requests, except those that it has refused before.

    Once it has refused ``MOST_REFUSALS``, it gets only the requests that it has answered before. If
    it refuses as many of those, it gets none. Many servers refuse a further network, so those
    requests come last and have their own count.
    """
    answers = _send([own for own in questions if not own.get("side_address")], request)
    sides = [question for question in questions if question.get("side_address")]
    for key in (question["id"] for question in sides):
        if _is_rejected(answers.get(key.rpartition(" at ")[0])):
            answers[key] = {"skipped": "the service refused earlier requests"}
    unsent = [question for question in sides if question["id"] not in answers]
    return answers | _send(unsent, request)


def _send(questions: Sequence[Question], request: AgentRequest) -> Json:
    answers: Json = {}
    answered = {*request["answered"]}
    refusals = Counter(it["id"] in answered for it in questions if it["id"] in request["refused"])
    timeouts: Counter[bool] = Counter()
    for question in sorted(
        questions, key=lambda it: (it["id"] not in answered, it["guarded"], it.get("lan", False))
    ):
        key = question["id"]
        original = answers.get(key.removesuffix(AT_LAN_ADDRESS))
        spent = refusals[True] if key in answered else refusals[True] + refusals[False]
        # A resolver whose upstream is silent still answers for its own zones.
        is_forwarded = question["protocol"] == "dns" and bool(question.get("upstreams"))
        if key in request["hold"]:
            answers[key] = {"skipped": "not repeated"}
        elif spent >= MOST_REFUSALS or (key not in answered and _is_rejected(original)):
            answers[key] = {"skipped": "the service refused earlier requests"}
        elif timeouts[is_forwarded] >= MOST_TIMEOUTS:
            answers[key] = {"error": TIMED_OUT}
        else:
            # Without its upstream, a resolver often gives no answer at all.
            is_new_side = question.get("side_address") and key not in answered
            timeout_s = request["timeout_s"] / (
                4 if question.get("name") == "." or is_new_side else 1
            )
            answers[key] = answer = ask(question, DirectSocketTransport(), timeout_s)
            refusals[key in answered] += bool(answer.get("refused"))
            timeouts[is_forwarded] += answer.get("error") == TIMED_OUT
    return answers


def _is_rejected(answer: Json | None) -> bool:
    if answer is None:
        return False
    return bool(answer.get("refused") or answer.get("skipped") or answer.get("final", 0) >= 400)


def _address(question: Question, endpoint: ServiceEndpoint, lan: str = "") -> Question:
    """Add to a question its id, and where its listener is now."""
    words = (endpoint.key, question["protocol"], question.get("name"), question.get("path"))
    is_lan, side = question.get("lan", False), question.get("side_address")
    # Ban tools exempt only the host itself, so no other machine may repeat a greeting.
    is_greeting = question["protocol"] in DIALOGUES
    return question | {
        "id": " ".join(filter(None, (*words, side and f"at {side}"))) + AT_LAN_ADDRESS * is_lan,
        "endpoint": endpoint.key,
        "owner": endpoint.owner,
        "container": endpoint.owner.startswith("container "),
        "address": lan if is_lan and lan else side or endpoint.address,
        "port": endpoint.port,
        "listens_on": sorted(endpoint.addresses)
        if endpoint.is_published and not (is_greeting or side)
        else [],
        "guarded": question.get("guarded", is_greeting),
    }


def _leads_to(upstreams: Sequence[str], targets: set[str]) -> bool:
    """Return whether an upstream is one of these, given as ``:PORT`` or as the path of a socket."""
    return any(re.search(rf"{re.escape(it)}(?!\d)", to) for to in upstreams for it in targets)
