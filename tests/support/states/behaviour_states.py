"""Builders of host states with behaviour. Every read is at the time ``NOW``."""

from blackstart.observe.hoststate.behaviour.parse import parse_behaviour
from blackstart.observe.hoststate.changes_builder import StateComparisonOptions
from blackstart.observe.hoststate.diagnosing.assessment import assess
from blackstart.observe.hoststate.subject_base import HostScriptOutput
from tests.support.states.host_states import state
from tests.support.states.subject_cases import boot, unit, units

NOW, DAY, MONTH = 10**7, 86400, 30 * 86400
APP = "app.service"


def service(age=100, log=(), has_start=True, **fields):
    """Return the agent's report of a service. ``log`` has lines with times since its start."""
    start = NOW - age
    errors = [
        {"line": line, "times": [start + time for time in times], "is_marked": False}
        for line, *times in log
    ]
    output = {"errors": errors, "since": start if has_start else NOW, "has_start": has_start}
    return {"start": start, "processes": {"app": {}}, "logs": {"output": output}} | fields


def host(services, boot_id="first", taken_at=0, requests=(NOW - 1, NOW), more=(), **parts):
    report = {"services": services, "now": NOW, "taken_at": taken_at, "requests": requests}
    behaviour = parse_behaviour(HostScriptOutput({}, {"behaviour": report | dict(more)}))
    running = units({owner: unit() for owner in services if owner.endswith(".service")})
    built = state(**boot(boot_id) | running | parts, behaviour=behaviour)
    return built.model_copy(update={"taken_at": taken_at})


def judge(was, now, *, rebooted=True, later=100, owner=APP, parts=(), **rules):
    """Compare two reports of one service, given as the arguments of ``service``."""
    now = now if rebooted else {"age": was.get("age", 100)} | now
    before = host({owner: service(**was)}, **dict(parts))
    after = host({owner: service(**now)}, "second" if rebooted else "first", later, **dict(parts))
    return assess("nas", before, after, StateComparisonOptions(**rules))


def outcome(result):
    if result.losses and not result.confirmed_losses:
        return "doubt"
    if result.losses:
        return "pending" if result.losses[0].is_pending else "loss"
    return "warning" if result.warnings else "quiet"


def connected(port=7000, address="192.0.2.20", age=100, **fields):
    usual = {"holder": "app", "held_s": age, "segments": age // 10, "descriptor": 3}
    connection = usual | {"address": address, "port": port, "first_listener": 5} | fields
    return {"age": age, "connections": {fields.get("peer") or f"{address}:{port}": connection}}


def holding(path, **fields):
    kind = "device" if path.startswith("/dev/") else "file"
    usual = {"kind": kind, "holder": "app", "descriptor": 3, "first_listener": 5}
    return {"files": {path: usual | fields}}


def listening(key, **fields):
    return {"listeners": {key: {"holder": "app", "held_s": 100} | fields}}


def logging(line, *times):
    return {"log": [(line, *(times or (3,)))]}
