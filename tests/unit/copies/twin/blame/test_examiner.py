"""Which losses of a twin are unproven, given what its services logged and what they did."""

import pytest

from blackstart.copies.twin.blame import examiner, history
from blackstart.copies.twin.blame.usage import HostResourcesInUse, PeerAddress, ServiceOpenResources
from blackstart.copies.twin.judge import STILL_STARTING
from blackstart.copies.twin.loss import NO_NAS
from blackstart.errors import TimedOut
from blackstart.observe.hoststate.model import ListeningPort, SystemdUnit
from tests.support.copies.server_states import server, site
from tests.support.copies.twin_host import GATEWAY
from tests.support.copies.twin_losses import NFS
from tests.support.copies.twin_states import DEAD, FAILED, RUNNING, baseline, snapshot
from tests.unit.copies.twin.blame.twin import NAS, UP, Program, connect, look_up, reasons

APP = "app.service"
ZIGBEE = {"/dev/zigbee": "bc:0", "/dev/ttyUSB0": "bc:0"}
DOCKER_DNS = {"server": "127.0.0.11", "port": 41234}
LACKS = [
    ("socket.gaierror: [Errno -3] Try again", look_up("example.org"), "resolve example.org"),
    ("java.net.UnknownHostException", look_up("nas.lan", "SERVFAIL"), "resolve nas.lan"),
    ("[Errno 101] Network unreachable", connect("203.0.113.5", 443), "reach 203.0.113.5 port 443"),
    ("[Errno 113] Host is unreachable", connect(NAS, 1883), f"reach {NAS} port 1883"),
    ("Connect call failed", connect(NAS, 5432), f"reach {NAS} port 5432"),
    ("Failed to connect to 192.0.2.9 port 80", connect("192.0.2.9", 80), "reach 192.0.2.9 port 80"),
    ("connect: connection refused", connect(GATEWAY, 443), f"reach {GATEWAY} port 443"),
]
"""A message, the packets that lead to it, and what the twin cannot do."""
NO_GPU = "nvidia-container-cli: initialization error: nvml error: driver not loaded"
NO_CORAL = "No EdgeTPU was detected"
NO_ZIGBEE = "No such file or directory, cannot open /dev/zigbee"


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("name", [APP, "app"], ids=["unit", "container"])
@pytest.mark.parametrize(("line", "packets", "what"), LACKS, ids=[it[0] for it in LACKS])
def test_failed_service_is_unproven_when_it_cannot_reach_another_machine_from_the_twin(
    twin, name, line, packets, what
):
    losses = twin.explain({name: Program([line], packets)})
    assert reasons(losses) == {name: f"the twin cannot {what}"}


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    "line", [*(it[0] for it in LACKS), NO_GPU, NO_CORAL, NO_ZIGBEE, "cannot open /mnt/media/db"]
)
def test_service_failure_is_not_attributed_to_a_twin_limitation_from_a_log_message_alone(
    twin, line
):
    losses = twin.explain(
        {APP: Program([line]), "app": Program([line])},
        devices=ZIGBEE,
        dropped=[NAS, GATEWAY, "192.0.2.53"],
    )
    assert reasons(losses) == {APP: None, "app": None}


@pytest.mark.extended
def test_failed_service_with_an_empty_log_is_unproven_when_its_outbound_connection_failed(twin):
    (loss,) = twin.explain({APP: Program(packets=connect(NAS, 1883))})
    assert f"{NAS} port 1883: it tried to reach this in the twin" in loss.evidence


@pytest.mark.extended
def test_service_exit_on_a_port_conflict_is_a_real_failure_despite_an_earlier_dns_error(twin):
    log = ["Temporary failure in name resolution", "bind: Address already in use"]
    (loss,) = twin.explain({APP: Program(log, look_up("example.org"))})
    assert loss.lack is None
    assert f"it lacks example.org in the twin, but it ended with: app: {log[1]}" in loss.evidence


@pytest.mark.extended
def test_service_with_an_unreachable_peer_is_unproven_despite_an_early_syntax_error_in_its_log(
    twin,
):
    log = ["plugin: syntax error", "starting", "connecting", "giving up"]
    (loss,) = twin.explain({APP: Program(log, connect(NAS, 1883))})
    assert loss.lack is not None


@pytest.mark.extended
@pytest.mark.parametrize(
    ("name", "line", "packets"),
    [
        (APP, 'nginx: [emerg] host not found in upstream "backend"', look_up("backend")),
        ("app", "lookup db on 127.0.0.11:53: server misbehaving", look_up("db", **DOCKER_DNS)),
    ],
    ids=["nginx", "docker"],
)
def test_service_with_a_failed_dns_lookup_fails_if_the_lookup_fails_on_the_real_host_too(
    twin, name, line, packets
):
    (loss,) = twin.explain({name: Program([line], packets)})
    assert loss.lack is None
    assert any("which the host cannot resolve either" in it for it in loss.evidence)


def test_container_is_unproven_when_dockers_resolver_cannot_forward_its_query(twin):
    program = Program(packets=look_up("nas.lan", "SERVFAIL", **DOCKER_DNS))
    assert reasons(twin.explain({"app": program})) == {"app": "the twin cannot resolve nas.lan"}


@pytest.mark.extended
@pytest.mark.parametrize(
    "packets",
    [
        connect(NAS, 80, accepted=True),
        connect("127.0.0.1", 5432),
        connect("192.0.2.10", 5432),
        look_up("nas.lan", "NOERROR"),
        look_up("nas.lan", "NXDOMAIN"),
        look_up("50.2.0.192.in-addr.arpa", kind="PTR"),
    ],
    ids=["accepted", "loopback", "own address", "resolved", "no such name", "reverse lookup"],
)
def test_service_failure_is_not_blamed_on_the_twin_if_its_requests_were_answered_or_local(
    twin, packets
):
    assert reasons(twin.explain({APP: Program(packets=packets)})) == {APP: None}


@pytest.mark.extended
def test_service_failure_is_not_blamed_on_missing_devices_or_peers_that_it_never_tried_to_use(twin):
    held = {APP: ServiceOpenResources(frozenset(ZIGBEE), peers=frozenset({PeerAddress(NAS, 1883)}))}
    losses = twin.explain({APP: Program()}, devices=ZIGBEE, held=held, dropped=[NAS])
    assert reasons(losses) == {APP: None}


@pytest.mark.extended
@pytest.mark.parametrize(("dropped", "is_unproven"), [([NAS], True), ([], False)])
def test_failed_service_in_a_twin_lacking_perl_is_unproven_only_if_its_traffic_was_dropped(
    twin, dropped, is_unproven
):
    (twin.directory / "no-perl").touch()
    held = {APP: ServiceOpenResources(peers=frozenset({PeerAddress(NAS, 1883)}))}
    (loss,) = twin.explain({APP: Program()}, held=held, dropped=dropped)
    assert (loss.lack is not None) == is_unproven


# --- Devices and mounts.


@pytest.mark.extended
def test_unit_is_unproven_when_it_opens_a_device_that_only_the_host_has(twin):
    losses = twin.explain({APP: Program([NO_ZIGBEE], opens=["/dev/zigbee"])}, devices=ZIGBEE)
    assert reasons(losses) == {APP: "the twin lacks /dev/zigbee"}


@pytest.mark.extended
def test_unit_fails_when_it_opens_a_device_that_the_host_lacks_too(twin):
    losses = twin.explain({APP: Program([NO_ZIGBEE], opens=["/dev/zigbee"])})
    assert reasons(losses) == {APP: None}


@pytest.mark.extended
def test_only_the_failed_unit_that_opens_the_missing_device_is_unproven(twin):
    programs = {f"app{n}.service": Program() for n in range(7)}
    programs["zigbee.service"] = Program(opens=["/dev/zigbee"])
    losses = twin.explain(programs, devices=ZIGBEE)
    assert [it.subject for it in losses if it.lack] == ["zigbee.service"]


@pytest.mark.extended
def test_failed_container_is_unproven_when_it_uses_a_coral_usb_device_on_the_host(twin):
    coral = "/dev/bus/usb/002/003"
    held = {"container frigate": ServiceOpenResources(frozenset({coral}))}
    losses = twin.explain({"frigate": Program([NO_CORAL])}, devices={coral: "bd:82"}, held=held)
    assert reasons(losses) == {"frigate": f"the twin lacks {coral}"}


@pytest.mark.extended
@pytest.mark.parametrize(
    ("status", "reason"),
    [
        ({"requests": [{"Driver": "nvidia"}]}, "the twin lacks a GPU"),
        ({"runtime": "nvidia"}, "the twin lacks a GPU"),
        ({"devices": [{"PathOnHost": "/dev/zigbee"}]}, "the twin lacks /dev/zigbee"),
        ({"devices": [{"PathOnHost": "/dev/dri"}]}, "the twin lacks /dev/dri"),
        ({"devices": [{"PathOnHost": "/dev/unplugged"}]}, None),
        ({}, None),
    ],
)
def test_container_that_cannot_be_created_is_unproven_only_if_it_needs_a_host_device(
    twin, status, reason
):
    program = Program([NO_GPU], status={"error": NO_GPU} | status)
    devices = ZIGBEE | {"/dev/dri/renderD128": "e2:80"}
    assert reasons(twin.explain({"app": program}, devices=devices)) == {"app": reason}


@pytest.mark.extended
def test_container_that_docker_never_started_is_a_failure_even_if_the_twin_lacks_its_device(twin):
    program = Program(status={"started": "2001-01-01T00:00:00Z"})
    held = {"container app": ServiceOpenResources(frozenset(ZIGBEE))}
    assert reasons(twin.explain({"app": program}, devices=ZIGBEE, held=held)) == {"app": None}


@pytest.mark.extended
@pytest.mark.parametrize(
    ("opens", "reason"), [(["/mnt/media/db"], "the twin cannot mount /mnt/media"), ([], None)]
)
def test_unit_failure_is_blamed_on_an_nfs_mount_the_twin_lacks_only_if_the_unit_opens_that_path(
    twin, opens, reason
):
    held = {APP: ServiceOpenResources(files=frozenset({"/mnt/media/db/main"}))}
    entries = frozenset({"/mnt/media/db"})
    losses = twin.explain({APP: Program(opens=opens)}, {"mounts": NFS}, held=held, entries=entries)
    assert reasons(losses)[APP] == reason


@pytest.mark.extended
@pytest.mark.parametrize(
    ("shown", "reason"),
    [
        ("BindsTo=dev-zigbee.device\n", "the twin lacks /dev/zigbee"),
        ("BindsTo=dev-unplugged.device\n", None),
        ("ConditionResult=no\nConditionPathExists=/dev/zigbee\n", "the twin lacks /dev/zigbee"),
        ("ConditionResult=no\nConditionPathExists=/etc/app.conf\n", None),
    ],
)
def test_unstarted_unit_is_unproven_only_if_it_needs_a_device_that_only_the_real_host_has(
    twin, shown, reason
):
    status = {"ActiveState": "inactive", "InactiveExitTimestampMonotonic": 0}
    program = Program(status=status, shown=shown)
    losses = twin.explain({APP: program}, twin={"units": {APP: DEAD}}, devices=ZIGBEE)
    assert reasons(losses) == {APP: reason}


NEVER_STARTED = {"ActiveState": "inactive", "InactiveExitTimestampMonotonic": 0}
MEDIA = "mnt-media.mount"


@pytest.mark.extended
@pytest.mark.parametrize(
    ("result", "host", "reason"),
    [
        ("success", {"mounts": NFS}, "the twin cannot mount /mnt/media"),
        ("exit-code", {"mounts": NFS}, None),
        ("success", {}, None),
    ],
    ids=["never started", "started and failed", "no network mount"],
)
def test_unit_that_requires_remote_fs_target_is_unproven_without_the_nas(
    twin, result, host, reason
):
    program = Program(status=NEVER_STARTED, shown=f"Result={result}\nRequires=remote-fs.target\n")
    losses = twin.explain({APP: program}, host, {"units": {APP: DEAD}})
    assert reasons(losses)[APP] == reason


@pytest.mark.extended
@pytest.mark.parametrize("file", ["enabled", "disabled"])
def test_mount_missing_in_the_twin_explains_a_stopped_dependent_unit_only_if_the_unit_is_enabled(
    twin, file
):
    running = RUNNING.model_copy(update={"file": file, "requires": (MEDIA,)})
    mounted = SystemdUnit(active="active", sub="mounted", file="generated")
    host = {"units": {APP: running, MEDIA: mounted}, "mounts": NFS}
    now = {"units": {APP: DEAD.model_copy(update={"file": file}), MEDIA: FAILED}}
    program = Program(status=NEVER_STARTED, shown=f"Requires={MEDIA}\n")
    failure = {APP: None} if file == "disabled" else {}
    assert reasons(twin.explain({APP: program}, host, now)) == {MEDIA: NO_NAS.reason, **failure}


@pytest.mark.extended
@pytest.mark.parametrize(("file", "is_unproven"), [("enabled", True), ("disabled", False)])
def test_out_of_memory_twin_makes_an_inactive_unit_unproven_only_if_the_unit_is_enabled(
    twin, file, is_unproven
):
    (twin.directory / "dmesg").write_text("#!/bin/sh\necho 'Out of memory: Killed process 7'\n")
    now = {"units": {APP: DEAD.model_copy(update={"file": file})}}
    (loss,) = twin.explain({APP: Program(status=NEVER_STARTED)}, twin=now)
    assert (loss.lack is not None) == is_unproven


# --- Boots that do not end, and twins that cannot be examined.

STARTING = SystemdUnit(active="activating", sub="start-pre", file="enabled")
WAITING = NEVER_STARTED | {"Job": 71}


@pytest.mark.extended
@pytest.mark.parametrize(
    ("unit", "program", "job"),
    [
        (STARTING, Program(status={"ActiveState": "activating", "SubState": "start-pre"}), APP),
        (DEAD, Program(status=WAITING, shown="After=remote-fs.target\n"), MEDIA),
        (DEAD, Program(status=WAITING, shown="BindsTo=dev-zigbee.device\n"), "dev-zigbee.device"),
    ],
    ids=["polls for the mount", "ordered after the mount", "bound to a device"],
)
def test_unit_waiting_for_an_nfs_mount_or_device_that_the_twin_lacks_is_unproven(
    twin, unit, program, job
):
    (twin.directory / "jobs").write_text(f"70 {job} start running\n")
    now = {"units": {APP: unit}, "state": "starting"}
    found = reasons(twin.explain({APP: program}, {"mounts": NFS}, now, devices=ZIGBEE))
    assert APP in found
    assert all(found.values())


@pytest.mark.extended
def test_failed_service_is_unproven_when_the_diagnostic_command_times_out_in_the_twin(
    twin, monkeypatch
):
    def time_out(*_, **__):
        raise TimedOut("nas: the command timed out")

    monkeypatch.setattr(twin, "run", time_out)
    (loss,) = twin.explain({APP: Program()})
    assert loss.lack == examiner.NOT_EXAMINED


@pytest.mark.extended
@pytest.mark.parametrize(
    ("packets", "lack"), [(connect(NAS, 1883), examiner.NOT_EXAMINED), ([], None)]
)
def test_failed_service_over_the_diagnosis_quota_is_unproven_unless_another_is_a_real_failure(
    twin, monkeypatch, packets, lack
):
    monkeypatch.setattr(examiner, "MOST_EXPLAINED", 1)
    _, last = twin.explain({APP: Program(packets=packets), "web.service": Program()})
    assert (last.subject, last.lack) == ("web.service", lack)


# --- Services that depend on each other.


@pytest.mark.extended
@pytest.mark.parametrize(("port", "is_unproven"), [(5432, True), (5433, False)])
def test_unit_is_unproven_when_it_connects_to_the_port_of_an_unproven_unit(twin, port, is_unproven):
    programs = {
        APP: Program(packets=connect("127.0.0.1", port)),
        "db.service": Program(packets=connect(NAS, 3260)),
    }
    host = {"listeners": {"5432/tcp": ListeningPort(program="postgres", unit="db.service")}}
    assert bool(reasons(twin.explain(programs, host))[APP]) == is_unproven


def explain_status_500(twin, backend, other, host=None):
    """Return the excuse of a page from PHP-FPM, on a host where another unit lacks the NAS."""
    was, now = (site(it, ("unix:/var/run/php/fpm.sock",)) for it in (200, 500))
    programs = {"php.service": Program(packets=backend, status=UP)}
    programs[other] = Program(packets=connect(NAS, 1883))
    losses = twin.explain(
        programs,
        {"answers": was, **(host or {})},
        {"answers": now, **(host or {})},
        sockets={"/run/php/fpm.sock": "php.service"},
        dropped=[NAS, GATEWAY],
    )
    return next(it.lack and it.lack.reason for it in losses if "photos.lan" in it.text)


@pytest.mark.extended
def test_http_500_is_a_failure_when_only_an_unrelated_unit_needs_another_machine(twin):
    assert explain_status_500(twin, [], "mqtt.service") is None


@pytest.mark.extended
def test_http_500_in_a_twin_is_unproven_when_the_backend_needs_an_unreachable_remote_host(twin):
    reason = explain_status_500(twin, connect(NAS, 3306), "mqtt.service")
    assert reason == f"the twin cannot reach {NAS} port 3306"


@pytest.mark.extended
def test_http_500_is_unproven_when_a_local_database_is_unproven(twin):
    host = {"databases": server("PostgreSQL", "/srv/a", tables=4)}
    assert explain_status_500(twin, [], "db.service", host) is not None


@pytest.mark.extended
@pytest.mark.parametrize(
    ("jobs", "unfinished_boot"),
    [
        ("71 app.service start running\n1 multi-user.target start waiting\n", {}),
        ("71 app.service start running\n72 b.service start running\n", {"": STILL_STARTING.reason}),
        ("", {"": STILL_STARTING.reason}),
    ],
    ids=["only that unit", "another unit too", "no job"],
)
def test_unfinished_boot_is_not_reported_when_it_only_waits_for_an_unproven_unit(
    twin, jobs, unfinished_boot
):
    (twin.directory / "jobs").write_text(jobs)
    starting = SystemdUnit(active="activating", sub="start", file="enabled")
    state = {"units": {APP: starting}, "state": "starting"}
    losses = twin.explain({APP: Program(packets=look_up("nas.lan"))}, twin=state)
    assert reasons(losses) == {APP: "the twin cannot resolve nas.lan", **unfinished_boot}


@pytest.mark.extended
def test_examiner_reuses_its_result_for_a_failed_service_instead_of_restarting_it_again(twin):
    twin.install({APP: Program(packets=connect(NAS, 1883))})
    before = snapshot({APP: RUNNING})
    examiner = twin.examiner(before)
    losses, _ = baseline(before).compare(snapshot({APP: FAILED}, boot_id="twin"))
    first = examiner.explain(losses, twin, "nas")
    twin.commands.clear()
    assert examiner.explain([], twin, "nas") == examiner.explain(losses, twin, "nas") == first
    assert (len(first), twin.commands) == (1, [])


# --- Earlier twins.

BROKER = ServiceOpenResources(peers=frozenset({PeerAddress(NAS, 1883)}))


@pytest.fixture
def record(tmp_path):
    """Return the record of a twin in which the app came back without its MQTT broker."""
    history.save(tmp_path / "nas.services", HostResourcesInUse({APP: BROKER}), lost=())
    return tmp_path / "nas.services"


@pytest.mark.extended
@pytest.mark.parametrize("packets", [connect(NAS, 1883), look_up("nas.lan")], ids=["ip", "name"])
def test_unreachable_peer_is_not_blamed_if_the_service_ran_without_it_in_an_earlier_twin(
    twin, record, packets
):
    (loss,) = twin.explain({APP: Program(packets=packets)}, held={APP: BROKER}, record=record)
    assert loss.lack is None
    assert any("it came back in an earlier twin" in it for it in loss.evidence)


@pytest.mark.extended
@pytest.mark.parametrize("packets", [connect(NAS, 5432), look_up("nas.lan")], ids=["ip", "name"])
def test_failed_service_is_unproven_if_it_contacts_a_remote_port_not_seen_in_the_previous_twin(
    twin, record, packets
):
    held = {APP: BROKER | ServiceOpenResources(peers=frozenset({PeerAddress(NAS, 5432)}))}
    (loss,) = twin.explain({APP: Program(packets=packets)}, held=held, record=record)
    assert loss.lack is not None


@pytest.mark.extended
def test_service_failing_after_minutes_is_unproven_even_if_it_once_ran_without_its_remote_peer(
    twin, record
):
    slow = Program(packets=connect(NAS, 1883), status={"ExecMainExitTimestampMonotonic": 130 << 20})
    (loss,) = twin.explain({APP: slow}, held={APP: BROKER}, record=record)
    assert loss.lack is not None
