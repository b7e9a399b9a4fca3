"""The guard ``redundancy`` judges a service fault by everything that it stops."""

from dataclasses import replace
from datetime import date
from types import SimpleNamespace

import pytest

from blackstart.drills.faults.base import AFFECTED, SERVICE
from blackstart.model.faults.changes import RestartUnitStep
from blackstart.model.site.consent_entry import Consent
from tests.support.drills import guard_inputs
from tests.support.states.cluster_views import owned_by, recorded, redis_data, redis_with, view

FAULT, ID = "service-restart", "ab" * 32
UNSAVED = redis_data(5000, saves=False)
IN_DOCKER = f"container docker {ID}\nname /db /"
IN_PODMAN = f"container podman {ID}\nname db /\ncgroup /system.slice/db.service/libpod-payload-{ID}"


@pytest.fixture
def refusal(tmp_path):
    """Ask about restarting a service of box, which stands for the recorded host b."""

    def ask(kind, outputs, name, *, affected=(), units=("all",), is_named=True):
        request = guard_inputs.request_for(tmp_path)
        service = {"name": name, "kind": "unit" if name.endswith(".service") else "container"}
        parameters = {SERVICE: service, AFFECTED: affected}
        if not is_named:
            parameters = {"changes": [RestartUnitStep(unit=name).model_dump()]}
        plan = replace(request.plan, fault=FAULT, target="box", parameters=parameters)
        inventory, consent = request.site.inventory, Consent(until=date.max)
        consent = consent.model_copy(update={"units": units})
        box = inventory.guests["box"].model_copy(update={"may_break": {FAULT: consent}})
        inventory = inventory.model_copy(update={"guests": inventory.guests | {"box": box}})
        views = {}
        for machine, host in (("box", "b"), ("a2", "a")):
            text = outputs.get(host, "").replace("192.0.2.11", "10.0.0.102")
            views[machine] = view(kind, text.replace("192.0.2.10", "10.0.0.12"))
        reader = SimpleNamespace(
            inventory=inventory,
            machines=(*views,),
            read=lambda machines: {name: views[name] for name in views if name in machines},
            survey=lambda found: (found, []),
        )
        site = {"cluster_views": reader, "inventory": inventory, "simulated": False}
        request = guard_inputs.at(replace(request, plan=plan), **site)
        return guard_inputs.answer("redundancy", request).refusal

    return ask


@pytest.mark.parametrize("sentinel", ["", "\nserver running\nport 26379\nsentinel"])
def test_unsaved_primary_may_not_restart_even_beside_a_sentinel(refusal, sentinel):
    outputs = owned_by(redis_with("healthy", a=UNSAVED, b=UNSAVED + sentinel), "unit db.service")
    assert "erase the keys of its replicas (5000 now)" in refusal("redis", outputs, "db.service")


@pytest.mark.parametrize(
    ("owner", "target", "affected", "is_refused"),
    [
        ("unit db.service", "db.service", (), True),
        ("unit db.service", "docker.service", (), False),
        (IN_DOCKER, "db", (), True),
        (IN_DOCKER, "docker.service", (), True),
        (IN_DOCKER, "vpn", ("container db",), True),
        (IN_DOCKER, "wiki", (), False),
        (f"container docker {ID}", "wiki", (), True),
        (IN_PODMAN, "db.service", (), True),
        (IN_PODMAN, "db", (), False),
    ],
)
def test_member_is_the_same_as_a_unit_and_as_a_container(
    refusal, owner, target, affected, is_refused
):
    fragile = {
        "redis": redis_with("healthy", a=UNSAVED, b=UNSAVED),
        "mysql": recorded("mysql")["galera-one-stopped"],
    }
    for kind, outputs in fragile.items():
        result = refusal(kind, owned_by(outputs, owner), target, affected=affected)
        assert bool(result) is is_refused


def test_primary_that_looks_standalone_is_judged_with_its_stopped_replica(refusal):
    outputs = owned_by(recorded("redis")["replica-stopped"], IN_DOCKER)
    assert "Redis on a2 is not running" in refusal("redis", outputs, "db")


def test_all_does_not_erase_a_standalone_server(refusal):
    def standalone(data):
        return owned_by(redis_with("second-primary", b=data), IN_DOCKER)

    assert "add db to `exclude_units:`" in refusal("redis", standalone(UNSAVED), "db")
    assert refusal("redis", standalone(UNSAVED), "db", units=("all", "db")) is None
    assert refusal("redis", standalone(redis_data(5000)), "db") is None
    assert refusal("redis", standalone(redis_data(9, expires=9, saves=False)), "db") is None


@pytest.mark.parametrize(
    ("owner", "target", "units", "is_refused"),
    [
        ("unit db.service", "db.service", ("all",), True),
        ("unit db.service", "db.service", ("all", "db"), False),
        ("unit db.service", "db.service", (), False),
        (IN_DOCKER, "docker.service", ("all",), False),
    ],
)
def test_all_does_not_let_a_custom_scenario_erase_a_server(
    refusal, owner, target, units, is_refused
):
    outputs = owned_by(redis_with("second-primary", b=UNSAVED), owner)
    assert bool(refusal("redis", outputs, target, units=units, is_named=False)) is is_refused
