"""A loss is blamed on a late provider only if both its symptom and the journal say so."""

import pytest

from blackstart.model.hosts.races import NETWORK
from blackstart.observe.hoststate.changes import StateRegression
from blackstart.observe.hoststate.diagnosing.assessment import assess
from blackstart.observe.hoststate.diagnosing.lost_races import (
    BootRaceAnalysis,
    read_lost_races,
    with_lost_races,
)
from blackstart.observe.hoststate.model import ContainerState
from blackstart.observe.hoststate.startup.timeline import parse_timeline
from tests.support.states.behaviour_states import APP, NOW, connected, host, service
from tests.support.states.host_states import state as host_state
from tests.support.states.startup_states import DISK, DNS, REDIS, VPN, journal, ordering, server
from tests.support.states.subject_cases import engines, unit, units

REFUSED = "app: could not connect to Redis at 127.0.0.1:6379: Connection refused"
NO_NAME = "app: error: Temporary failure in name resolution"
FAILED = [(APP, "started", 10), (APP, "failed", 15)]
LATE = [(name, "started", 55) for name in (REDIS, VPN, DNS, DISK)]
LATE += [("network-online.target", "started", 30)]


def explain(line, events=(*FAILED, *LATE), order=None, resolver="127.0.0.1", **after):
    state = server("second", **{"failed": [APP]} | after)
    result = assess("nas", server(), state).with_logs({APP: [line]})
    timeline = parse_timeline(journal(*events), state)
    races = BootRaceAnalysis(
        result, timeline, ordering(order or {APP: ""}), [resolver]
    ).lost_races()
    return with_lost_races(result, races).losses[0]


@pytest.mark.parametrize(
    ("line", "provider"),
    [
        (REFUSED, REDIS),
        ("app: ConnectionRefusedError: [Errno 111] Connection refused", REDIS),
        ("app: line 2: /dev/tcp/127.0.0.1/6379: Connection refused", REDIS),
        ("app: 10:15:30 main.go:42: dial tcp localhost:6379: connection refused", REDIS),
        ("app: bind: Cannot assign requested address", VPN),
        ("app: bind() to 192.0.2.10:80 failed (99: Cannot assign requested address)", NETWORK),
        ("app: cannot open /srv/data/app.db: No such file or directory", DISK),
        (NO_NAME, DNS),
    ],
)
def test_boot_race_is_attributed_to_the_late_dependency_that_matches_the_logged_error(
    line, provider
):
    delay_s = 20 if provider == NETWORK else 45
    assert f"{APP} does not recover if {provider} starts {delay_s} s late" in explain(line).reason


@pytest.mark.parametrize(
    ("line", "options"),
    [
        ("app: error: invalid setting", {}),
        ("", {}),
        ("nc: can't connect to remote host (192.0.2.99): Connection refused", {}),
        ("app: cannot open /etc/app.conf: No such file or directory", {}),
        (REFUSED.replace("6379", "6380"), {}),
        (REFUSED.replace("127.0.0.1", "192.0.2.99"), {}),
        (REFUSED.replace("127.0.0.1", "192.0.2.10"), {}),
        ("app: bind() to 192.0.2.77:80 failed (99: Cannot assign requested address)", {}),
        (REFUSED, {"events": [(REDIS, "started", 5), *FAILED]}),
        (REFUSED, {"events": [*FAILED, *LATE, (APP, "started", 56), (APP, "failed", 56)]}),
        (REFUSED, {"events": [FAILED[0], *LATE, (APP, "failed", 90)]}),
        (REFUSED, {"events": []}),
        (REFUSED, {"failed": [APP, REDIS]}),
        (NO_NAME, {"events": [*FAILED, (DNS, "started", 55)], "resolver": "192.0.2.1"}),
    ],
)
def test_late_dependency_is_not_blamed_for_an_unrelated_service_failure(line, options):
    assert "does not recover" not in explain(line, **options).reason


def test_refused_connection_is_blamed_on_a_slow_type_simple_unit_even_if_it_started_first():
    loss = explain(REFUSED, [(REDIS, "started", 5), *FAILED], redis_type="simple")
    assert f"if {REDIS} is slow to provide port 6379" in loss.reason


@pytest.mark.parametrize(
    ("delay_s", "log", "is_blamed"),
    [
        (45, [], True),
        (1, [], False),
        (45, [(REFUSED, 3)], True),
        (45, [(REFUSED, 3, 80)], False),
        (45, [("error: authentication failed", 50)], False),
    ],
)
def test_missing_connection_is_blamed_on_a_peer_service_that_started_late(delay_s, log, is_blamed):
    events = [(APP, "started", NOW - 100), (REDIS, "started", NOW - 100 + delay_s)]
    loss = explain("", events, failed=[], app={"connections": {}, "log": log})
    assert ("does not recover" in loss.reason) is is_blamed


@pytest.mark.parametrize(
    ("options", "is_offered"),
    [({}, True), ({"order": {REDIS: APP}}, False), ({"redis_type": "simple"}, False)],
)
def test_after_directive_is_suggested_only_if_it_helps_and_creates_no_ordering_cycle(
    options, is_offered
):
    assert (f"After={REDIS}" in explain(REFUSED, **options).problem.fix) is is_offered


@pytest.mark.parametrize(
    ("after", "line"),
    [
        (server("second"), REFUSED),
        (server("second", [APP]), "app: error: invalid setting"),
        (server("first", [APP]), REFUSED),
    ],
)
def test_boot_race_diagnosis_is_skipped_without_both_a_reboot_and_a_dependency_error(after, line):
    assert read_lost_races(None, assess("nas", server(), after).with_logs({APP: [line]})) == {}


@pytest.mark.parametrize(
    ("address", "last_error_s", "is_blamed"),
    [("172.18.0.2", 3, True), ("172.18.0.3", 3, False), ("172.18.0.2", 95, False)],
)
def test_refused_connection_to_a_container_is_a_boot_race_unless_ip_changed_or_errors_persist(
    address, last_error_s, is_blamed
):
    def shop(boot_id, at, **app):
        services = {APP: service(**app), "container db": service()}
        return host(services, boot_id, **engines(db={"addresses": (at,)}))

    before = shop("first", "172.18.0.2", **connected(5432, "172.18.0.2", peer="container db"))
    after = shop(
        "second", address, log=[("dial 172.18.0.2:5432: Connection refused", last_error_s)]
    )
    result = assess("nas", before, after)
    timeline = parse_timeline(journal((APP, "started", NOW - 100)), after)
    assert result.losses
    assert bool(BootRaceAnalysis(result, timeline, ordering({})).lost_races()) is is_blamed


@pytest.mark.parametrize(("target", "has_fix"), [("local-fs", True), ("remote-fs", False)])
def test_docker_does_not_wait_for_a_network_mount_that_may_need_a_container(target, has_fix):
    state = host_state(
        **units({DISK: unit("active", "mounted", "generated", wanted_by=(f"{target}.target",))}),
        mounts=server().mounts.value,
        containers={"web": ContainerState(name="web", image="", image_id="", status="running")},
    )
    analysis = BootRaceAnalysis(
        assess("nas", state, state), parse_timeline([], state), ordering({"docker.service": ""})
    )
    problem = StateRegression(
        part="directories", text="empty", owner="container web", needs=("path /srv/data",)
    )
    assert bool(analysis._explain_late_mount(problem)) is has_fix
