"""Which differences in a service's behaviour are losses, warnings or nothing."""

from datetime import date

import pytest

from blackstart.model.site.inventory import Tolerance
from blackstart.observe.hoststate.behaviour.history import with_history
from blackstart.observe.hoststate.behaviour.site_addresses import observed_peers
from blackstart.observe.hoststate.diagnosing.assessment import assess
from blackstart.observe.hoststate.model import (
    FirewallState,
    HostState,
    ListeningPort,
    ListeningPorts,
    MountedFilesystemState,
    ServiceDirectoryState,
)
from tests.support.states.behaviour_states import (
    APP,
    DAY,
    MONTH,
    NOW,
    connected,
    holding,
    host,
    judge,
    listening,
    logging,
    outcome,
    service,
)
from tests.support.states.host_states import address, state
from tests.support.states.subject_cases import unit, units

LATE = {"descriptor": 40, "follows_client": True}
MQTT = connected(1883, **LATE)
DENIED = "ERROR cannot write /srv/out: Permission denied"
REFUSED = "ERROR 192.0.2.20:7000: Connection refused"
REPEATED = logging(DENIED, *range(5, 99, 10))
WORKER = {"processes": {"app": {}, "worker": {}}}
DATABASE = holding("/srv/app.db", mode="write", is_locked=True, descriptor=40)
HIGH = listening("40000/tcp")
HIDDEN = holding("/mnt/a/f", beneath="/mnt/a")
OPEN_PORT = {"firewall": FirewallState(chains={"input": ("udp dport 40000 accept",)})}


def account(user, *groups):
    return {"processes": {"app": {"accounts": {user: dict.fromkeys(groups, 1)}}}}


def child(role, **fields):
    return {"processes": {"app": {}, "child": {"role": role, **fields}}}


def row(name, expected, was, now=(), **options):
    return pytest.param(expected, was, dict(now), options, id=name)


def table(*rows):
    return pytest.mark.parametrize(("expected", "was", "now", "options"), rows)


@pytest.mark.extended(keep=5)
@table(
    row("held since the start", "loss", connected()),
    row("idle since the start", "loss", connected(age=MONTH, idle_s=DAY)),
    row("Unix socket", "loss", connected(0, "/run/db.sock")),
    row("session protocol", "loss", MQTT),
    row("session that has reconnected", "loss", connected(1883, age=MONTH, held_s=DAY, **LATE)),
    row("in use for a month", "loss", connected(443, age=MONTH, **LATE)),
    row("in use, perhaps by a client", "warning", connected(age=MONTH, **LATE) | {"clients": 1}),
    row("polling", "loss", connected(exchanges=6, idle_s=9, received=10**5, **LATE)),
    row("burst that has ended", "quiet", connected(exchanges=6, idle_s=60, **LATE)),
    row("still there", "quiet", MQTT, MQTT),
    row("replaced", "quiet", MQTT, connected(1883, "192.0.2.21")),
    row("peer took the next port", "quiet", connected(6800), connected(6804)),
    row("seen in one read", "quiet", connected(is_fleeting=True)),
    row("opened for a client", "quiet", connected(**LATE)),
    row("opened late in a long run", "quiet", connected(age=MONTH, held_s=900)),
    row("pool", "quiet", connected(5432, age=MONTH, count=8, **LATE)),
    row("download", "quiet", connected(received=10**8, sent=200)),
    row("stream", "loss", connected(554, age=MONTH, received=10**12, is_busy=True)),
    row("web request at the start", "quiet", connected(443, received=5000, sent=900)),
    row("peer on a random port", "quiet", connected(51413)),
    row("peer of its own kind", "quiet", connected() | listening("7000/tcp")),
    row("peer in a login session", "quiet", connected(peer="session-3.scope")),
    row("new version", "warning", connected(), {"version": "2"}),
    row("new version with an error", "loss", connected(), {"version": "2"} | logging(REFUSED)),
    row("session of a new version", "loss", MQTT, {"version": "2"}),
    row("neighbour's session", "loss", MQTT, rebooted=False),
    row("neighbour's idle pool", "doubt", connected(5432), rebooted=False),
    row("device that is off a day later", "quiet", MQTT, rebooted=False, later=DAY),
    row("site's host a day later", "loss", MQTT, later=DAY, peers={"192.0.2.20": "hub"}),
    row("twin", "quiet", MQTT, isolated=True),
    row("local peer in a twin", "loss", connected(1883, "127.0.0.1"), isolated=True),
    row(
        "network error in a twin",
        "quiet",
        connected(1883, "127.0.0.1"),
        logging(REFUSED),
        isolated=True,
    ),
    row(
        "network error only in a delayed boot",
        "loss",
        connected(1883, "127.0.0.1"),
        logging(REFUSED),
        isolated=True,
        self_contained={APP},
    ),
    row("backup", "warning", MQTT, older=True),
)
def test_missing_connection_is_reported_only_if_the_service_had_kept_it_open_permanently(
    expected, was, now, options
):
    assert outcome(judge(was, now, **options)) == expected


@table(
    row("high port", "loss", HIGH),
    row("kept", "quiet", HIGH, HIGH),
    row("random port", "quiet", HIGH, listening("40001/tcp")),
    row("only a UDP port remains", "loss", HIGH, listening("40000/udp")),
    row("now on loopback", "loss", HIGH, listening("40000/tcp", is_local=True)),
    row("configured", "loss", listening("40000/tcp", is_configured=True), listening("40001/tcp")),
    row("same in an earlier boot", "loss", listening("40000/udp", recurs=True)),
    row("named by the firewall", "loss", listening("40000/udp"), parts=OPEN_PORT),
    row("client's UDP socket", "quiet", listening("40000/udp")),
    row("random and local", "quiet", listening("40000/tcp", is_local=True)),
    row("random in a container", "quiet", listening("9000/tcp"), HIGH, owner="container app"),
    row("inside a container", "loss", listening("9000/tcp"), owner="container app"),
    row("Unix socket", "warning", listening("/run/app.sock")),
)
def test_missing_listening_socket_is_reported_unless_the_port_was_random(
    expected, was, now, options
):
    assert outcome(judge(was, now, **options)) == expected


@pytest.mark.extended(keep=5)
@table(
    row("database from the start", "loss", holding("/srv/app.db", mode="write")),
    row("database from later", "warning", DATABASE),
    row("database of a young service", "quiet", DATABASE, {"age": 20}),
    row("database and an error", "loss", DATABASE, logging("ERROR bad settings")),
    row("file on demand", "quiet", holding("/srv/film.mkv", descriptor=40)),
    row("file named by an error", "loss", holding("/srv/out", descriptor=40), logging(DENIED)),
    row("file and another error", "warning", holding("/srv/a", descriptor=40), logging(DENIED)),
    row("successor", "quiet", holding("/srv/may.csv", mode="append"), holding("/srv/june.csv")),
    row("log", "quiet", holding("/var/log/app.log", mode="append")),
    row("file closed in one run", "quiet", holding("/srv/app.db", mode="write"), rebooted=False),
    row("device", "loss", holding("/dev/ttyUSB*", descriptor=40)),
    row("one of two devices", "loss", holding("/dev/ttyUSB*", count=2), holding("/dev/ttyUSB*")),
    row("device of a job", "quiet", holding("/dev/dri/renderD*", descriptor=40)),
    row(
        "device denied",
        "loss",
        {"configured_devices": {"/dev/video0": True}},
        {"configured_devices": {"/dev/video0": False}},
    ),
    row("device no longer configured", "quiet", {"configured_devices": {"/dev/video0": True}}),
    row("name server", "loss", {"has_name_server": True}, {"has_name_server": False}),
    row(
        "name server in a twin",
        "quiet",
        {"has_name_server": True},
        {"has_name_server": False},
        isolated=True,
    ),
    row("device in a twin", "quiet", holding("/dev/ttyUSB*"), isolated=True),
    row("beneath a mount", "loss", holding("/mnt/a/f"), HIDDEN),
    row("beneath a mount as before", "quiet", HIDDEN, HIDDEN),
    row(
        "needed group", "loss", account("a", "media"), account("a") | {"reserved": {"media": "/m"}}
    ),
    row("unused group", "warning", account("a", "media"), account("a")),
    row("group and an error", "loss", account("a", "media"), account("a") | logging(DENIED)),
    row("other user", "warning", account("root"), account("a")),
    row("worker of a month", "loss", WORKER | {"age": MONTH}),
    row("worker or first job", "warning", WORKER),
    row("job with its file", "warning", WORKER | holding("/srv/a", holder="worker")),
    row("child for a client", "quiet", child("on demand") | {"age": MONTH}),
    row(
        "database of a child for a client",
        "quiet",
        child("on demand") | holding("/srv/app.db", mode="write", holder="child"),
    ),
    row("recorder", "loss", child("worker")),
    row(
        "recorder, and a new child for a client",
        "loss",
        child("worker"),
        {"processes": {"app": {}, "login": {"role": "on demand"}}},
    ),
    row("recorder started again", "loss", child("worker", delay_s=DAY) | {"age": MONTH}),
    row("later download", "quiet", child("worker", delay_s=MONTH - 900) | {"age": MONTH}),
    row("later job", "quiet", {"age": MONTH, "processes": {"tar": {"delay_s": DAY}, "app": {}}}),
)
def test_loss_of_a_services_file_device_or_worker_fails_only_if_the_service_evidently_needs_it(
    expected, was, now, options
):
    assert outcome(judge(was, now, **options)) == expected


@pytest.mark.extended(keep=5)
@table(
    row("persistent", "loss", {}, REPEATED),
    row("name lookup", "loss", {}, logging("wget: bad address 'nas.lan'", 30, 60, 90)),
    row("known", "quiet", logging(DENIED.replace("out", "other")), REPEATED),
    row("known only from a failed run", "loss", logging(DENIED, -50), REPEATED),
    row("once", "warning", {}, logging(DENIED)),
    row("once, as in an earlier run", "quiet", logging(DENIED, -50), logging(DENIED)),
    row("may repeat", "pending", {}, logging(DENIED) | {"age": 8}),
    row("ended during the start", "quiet", {}, logging(DENIED, 2, 4, 6, 8)),
    row("network not ready", "quiet", {}, logging(REFUSED)),
    row("gives up", "loss", {}, logging(f"{REFUSED}, giving up")),
    row("edited file", "loss", {}, logging("error in /etc/a"), parts={"edited": ("/etc/a",)}),
    row("of a client", "quiet", {}, logging(f"{DENIED}, client: 192.0.2.7", 70, 80, 90)),
    row("baseline read too soon", "quiet", {"age": 20}, logging(DENIED, 70, 80, 90)),
    row("rotated baseline", "quiet", {"has_start": False}, REPEATED),
    row("new version", "warning", {}, REPEATED | {"version": "2"}),
    row("without a restart", "warning", {}, REPEATED, rebooted=False),
    row("twin", "quiet", {}, REPEATED, isolated=True),
)
def test_new_error_in_a_service_log_is_a_regression_only_if_it_persists(
    expected, was, now, options
):
    assert outcome(judge(was, now, **options)) == expected


def test_log_errors_caused_by_blackstarts_own_requests_are_ignored():
    before = host({APP: service(**HIGH)})
    report = {APP: service(**HIGH, **logging(DENIED, 70, 80, 90))}
    assert outcome(assess("nas", before, host(report, "second"))) == "loss"
    after = None
    for ago in (30, 20, 10):
        after = with_history(host(report, "second", requests=(NOW - ago, NOW - ago + 1)), after)
    assert outcome(assess("nas", before, after)) == "quiet"


@pytest.mark.parametrize(("mount_age", "expected"), [(50, "loss"), (150, "warning")])
def test_missing_inotify_watch_is_a_regression_if_the_service_started_before_its_mount(
    mount_age, expected
):
    def mounted(age_s):
        own = {APP: unit(), "mnt-a\\x2db.mount": unit(sub="mounted", age_s=age_s)}
        library = ServiceDirectoryState(owner=APP, role="option", path="/mnt/a-b/films")
        return units(own) | {
            "directories": {"films": library},
            "mounts": {"/mnt/a-b": MountedFilesystemState(source="/dev/sda", type="ext4")},
        }

    before = host({APP: service(**holding("/mnt/a-b/", kind="watch"))}, **mounted(150))
    after = host({APP: service()}, "second", **mounted(mount_age))
    assert outcome(assess("nas", before, after)) == expected


def test_missing_connection_is_reported_as_caused_by_the_exit_of_the_process_that_owned_it():
    (loss,) = judge(WORKER | connected(1883, holder="worker"), {}).losses
    assert loss.reason.startswith("app no longer runs worker; as a result")


@pytest.mark.parametrize(
    ("other", "is_quiet"), [("maas-rackd.service", True), ("other.service", False)]
)
@pytest.mark.parametrize("work", [WORKER, REPEATED], ids=["process", "error"])
def test_helper_of_maas_may_move_to_its_other_controller(work, other, is_quiet):
    region = "maas-regiond.service"
    before = host({region: service(age=10**6, **work), other: service()})
    after = host({region: service(), other: service(**work)}, "second", 100)
    assert (outcome(assess("nas", before, after)) == "quiet") is is_quiet


def test_truncated_connection_list_is_reported_as_not_compared_rather_than_as_a_failure():
    result = judge(MQTT, {"gaps": {"connections": "too many"}})
    assert outcome(result) == "quiet"
    assert any("its connections" in line and "too many" in line for line in result.uncompared)


@pytest.mark.parametrize("path", ["behaviour/app.service/connections", "units/app.service"])
def test_allowlist_entry_suppresses_the_failure_for_a_missing_connection(path):
    entry = Tolerance(path=f"hosts/nas/{path}", reason="retired", until=date.max)
    before, after = host({APP: service(**MQTT)}), host({APP: service()}, "second")
    result = assess("nas", before, after, tolerate=[entry])
    assert (len(result.losses), len(result.tolerated)) == (0, 1)


def test_missing_connection_to_another_host_is_reported_with_the_remote_service_name():
    ports = ListeningPorts(listeners={"1883/tcp": ListeningPort(unit="broker.service")})
    hub = state(ports=ports, routes={"default": "eth0"}, **address("192.0.2.20/24"))
    (loss,) = judge(MQTT, {}, peers=observed_peers({"hub": hub})).losses
    assert loss.reason == "app is no longer connected to broker on hub (192.0.2.20 port 1883)"


def test_saved_host_state_omits_log_text_and_still_gives_the_same_verdict():
    result = judge({}, REPEATED)
    stored = result.after.model_dump_json()
    assert "Permission" in result.losses[0].reason
    assert "Permission" not in stored
    assert outcome(assess("nas", result.before, HostState.model_validate_json(stored))) == "loss"


@pytest.mark.parametrize(("earlier_boot", "expected"), [("zeroth", "loss"), ("first", "quiet")])
def test_closed_high_udp_port_is_a_regression_only_if_it_was_open_in_two_earlier_boots(
    earlier_boot, expected
):
    report = {APP: service(**listening("40000/udp"))}
    before = with_history(host(report), host(report, earlier_boot))
    assert outcome(assess("nas", before, host({APP: service()}, "second"))) == expected


@pytest.mark.parametrize(("inode", "expected"), [(1, "loss"), (2, "quiet")])
def test_missing_connection_is_a_regression_only_if_both_baseline_reads_saw_the_same_socket(
    inode, expected
):
    first, second = (host({APP: service(**connected(id=number))}) for number in (1, inode))
    before = with_history(second, first, is_second_read=True)
    assert outcome(assess("nas", before, host({APP: service()}, "second"))) == expected


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        ({}, "loss"),
        ({"file": "generated"}, "loss"),
        ({"file": "static"}, "quiet"),
        ({"active": "activating"}, "quiet"),
    ],
)
@pytest.mark.parametrize("manager", ["system", "user"])
def test_lost_connection_is_a_regression_for_an_enabled_service_but_not_for_a_job(
    manager, fields, expected
):
    parts = units({APP: unit(**fields)})
    if manager == "user":
        parts = units() | {"user_units": {"backup": units()["units"], "media": parts["units"]}}
    assert outcome(judge(MQTT, {}, parts=parts)) == expected


@pytest.mark.parametrize(
    ("owner", "came_back"),
    [(APP, {"unit": 0, "container": 1}), ("container app", {"unit": 1, "container": 0})],
)
def test_service_that_lost_a_connection_is_not_counted_as_recovered(owner, came_back):
    parts = units({APP: unit()}) | {"podman": {"app": ""}}
    assert judge(MQTT, {}, owner=owner, parts=parts).coverage.came_back == came_back
