"""A service that has not reconnected to its database or broker is named."""

from datetime import UTC, datetime

import pytest

from blackstart.model.results.finding import Severity
from blackstart.model.results.host_comparison import NOT_RECONNECTED
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.inventory import Inventory, Tolerance
from blackstart.observe.hoststate.diagnosing.assessment import assess
from blackstart.observe.hoststate.model import (
    ServiceProbeExchange,
    ServiceProbeReply,
    ServiceProbeRequest,
)
from blackstart.observe.hoststate.waiting.outage_times import TimedHostRead, time_fault
from blackstart.predict.upgrades.collect_states import unreadable_host_reading
from blackstart.predict.upgrades.report import UpgradeVerifier
from tests.support.states.after_fault import AGE, after_fault
from tests.support.states.behaviour_states import APP, connected, host, judge, outcome, service

SERVER, SOCKET = "db.service", "/run/db.sock"
POSTGRES = {"processes": {"postgres": {}}}
BROKER = {"listeners": {"1883/tcp": {}}}
LAZY = {"descriptor": 9, "follows_client": True, "segments": 0, "idle_s": 900}
"""A connection that a request has opened, and that has been idle since."""


def states(port=0, server=POSTGRES, *, server_age=100, app=(), reconnects=False, **parts):
    """Return a host before and after its server's restart."""
    client = connected(port, "127.0.0.1" if port else SOCKET, AGE, peer=SERVER, **LAZY)
    later = (client if reconnects else {"age": AGE}) | dict(app)
    return (
        host({APP: service(**client), SERVER: service(AGE, **server)}, **parts),
        host({APP: service(**later), SERVER: service(server_age, **server)}, taken_at=9, **parts),
    )


def http_answer(port, owner=SERVER, status=200):
    question = ServiceProbeRequest(id="q", protocol="http", endpoint="", owner=owner, port=port)
    return {
        "q": ServiceProbeExchange(
            question=question, answer=ServiceProbeReply(status=status, final=status)
        )
    }


@pytest.mark.parametrize(
    ("case", "expected"),
    [
        pytest.param({}, "doubt", id="Unix socket"),
        pytest.param({"port": 5432, "server": {}}, "doubt", id="usual port"),
        pytest.param({"port": 15432}, "doubt", id="other port"),
        pytest.param({"server": BROKER}, "doubt", id="Unix socket of a broker"),
        pytest.param({"server_age": 20}, "pending", id="may still reconnect"),
        pytest.param({"reconnects": True}, "quiet", id="reconnected"),
        pytest.param({"server_age": AGE}, "quiet", id="closed while the server ran"),
        pytest.param({"app": {"age": 90}}, "quiet", id="restarted after the server"),
        pytest.param({"app": {"age": 101}}, "quiet", id="restarted, and got no request"),
        pytest.param({"server": {}}, "quiet", id="another kind of server"),
        pytest.param({"port": 8086, "answers": http_answer(8086)}, "quiet", id="HTTP keep-alive"),
    ],
)
def test_idle_connection_matters_if_its_database_or_broker_has_restarted(case, expected):
    assert outcome(assess("nas", *states(**case))) == expected


def test_doubt_is_unproven_and_names_the_service_its_server_and_what_would_settle_it():
    (result,) = assess("nas", *states()).results()

    assert result.verdict is Verdict.UNPROVEN
    assert result.reason.startswith(f"app is no longer connected to db ({SOCKET}); it may")
    assert "workload" in result.problem.fix
    assert "tolerate:" in result.problem.fix
    assert result.problem.after == NOT_RECONNECTED


def test_doubt_does_not_hide_a_failed_request_of_the_same_service():
    before, after = states()
    before, after = (
        state.model_copy(update={"answers": host({}, answers=http_answer(80, APP, status)).answers})
        for state, status in ((before, 200), (after, 500))
    )

    verdicts = {
        result.problem.part: result.verdict for result in assess("nas", before, after).results()
    }

    assert verdicts["answers"] is Verdict.FAIL


def test_client_that_connects_at_its_start_is_named_if_the_server_restarted_after_it():
    client = connected(0, SOCKET, 5000, peer=SERVER, segments=0, held_s=3000)
    before = host({APP: service(**client), SERVER: service(5000, **POSTGRES)})
    after = host({APP: service(30), SERVER: service(20, **POSTGRES)})

    assert outcome(assess("nas", before, after)) == "pending"


@pytest.mark.parametrize(("address", "expected"), [("192.0.2.20", "doubt"), ("10.0.0.3", "quiet")])
def test_database_on_another_machine_matters_if_the_fault_took_it_away(address, expected):
    assert outcome(after_fault(connected(5432, address, AGE, held_s=30, **LAZY), {})) == expected


@pytest.mark.parametrize(("held_s", "expected"), [(AGE, "doubt"), (30, "quiet")])
def test_without_a_fault_only_a_lasting_connection_to_another_machine_matters(held_s, expected):
    client = connected(5432, age=AGE, held_s=held_s, **LAZY)

    assert outcome(judge(client, {}, rebooted=False)) == expected


def test_pool_that_is_empty_after_a_reboot_gives_no_warning():
    assert outcome(judge(connected(5432, **LAZY), {})) == "quiet"


def test_wait_for_a_reconnection_is_no_outage():
    waiting, ended = (assess("nas", *states(server_age=age)) for age in (20, 100))
    reads = [TimedHostRead(20, 21, waiting), TimedHostRead(100, 101, ended)]

    outages = time_fault(reads, 0, 300, is_target=True)

    assert "app" not in [outage.service for outage in outages.services]


def test_path_in_the_finding_tolerates_the_connection():
    (result,) = assess("nas", *states()).results()
    entry = Tolerance(path=result.path, reason="a pool", until="9999-12-31")

    assert result.services == (APP,)
    assert not assess("nas", *states(), tolerate=[entry]).results()


def test_verify_after_upgrade_is_unproven(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    nodes = {"nas": {"address": "192.0.2.20", "role": "host"}}
    site = Inventory.model_validate({"site": "home", "domain": "home.test", "nodes": nodes})
    before, after = (
        {"nas": unreadable_host_reading("not read").model_copy(update={"state": state})}
        for state in states()
    )
    UpgradeVerifier(site, None, datetime.now(UTC)).before(before, {})
    run = UpgradeVerifier(site, None, datetime.now(UTC))

    run.after(after)

    (finding,) = (finding for finding in run.findings if finding.problem)
    assert (finding.verdict, finding.severity) == (Verdict.UNPROVEN, Severity.CRITICAL)
    assert not any("no longer connected" in line for _, line in run.lines)
