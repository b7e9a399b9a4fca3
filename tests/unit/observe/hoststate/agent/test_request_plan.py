"""The requests that the agent sends to a host's listeners, and those that it withholds."""

import pytest

from blackstart.observe.hoststate.agent import request_plan
from blackstart.observe.hoststate.agent.jobs import TIMED_OUT
from blackstart.observe.hoststate.agent.pods import entry_questions
from blackstart.observe.hoststate.agent.request_plan import AT_LAN_ADDRESS, read_answers
from tests.support.agent.fake_host import agent_request

LAN, SIDE = "192.0.2.10", "198.51.100.1"
OK = {"status": 200, "final": 200}
WITHHELD = {"skipped": "the service refused earlier requests"}


@pytest.fixture
def send(monkeypatch):
    """Return a function that sends questions to a server with a fixed reply for each id."""

    def send_all(replies, questions=(), **request):
        timeouts = {}

        def ask(question, _transport, timeout_s):
            timeouts[question["id"]] = timeout_s
            return replies[question["id"]]

        monkeypatch.setattr(request_plan, "ask", ask)
        fields = dict(questions)
        planned = [
            {"id": key, "protocol": "http", "guarded": False, **fields.get(key, {})}
            for key in replies
        ]
        return request_plan.send_in_turn(planned, agent_request(timeout_s=8, **request)), timeouts

    return send_all


def plan(host, **request):
    """Return the questions that the agent chooses, by id."""
    exchanges = read_answers(host.services(requests=False, **request))
    return {key: exchange["question"] for key, exchange in exchanges.items()}


def test_held_question_is_not_sent(send):
    answers, timeouts = send({"a": OK, "b": OK}, hold=["a"])

    assert answers == {"a": {"skipped": "not repeated"}, "b": OK}
    assert [*timeouts] == ["b"]


def test_service_gets_no_request_after_two_timeouts(send):
    answers, timeouts = send({"a": {"error": TIMED_OUT}, "b": {"error": TIMED_OUT}, "c": OK})

    assert answers["c"] == {"error": TIMED_OUT}
    assert [*timeouts] == ["a", "b"]


def test_service_gets_no_request_after_two_refusals(send):
    answers, _ = send({"a": {"refused": True}, "b": {"refused": True}, "c": OK})

    assert answers["c"] == WITHHELD


@pytest.mark.parametrize(
    ("reply", "is_repeated"),
    [
        ({"final": 399}, True),
        ({"result": "NOERROR"}, True),
        ({"final": 400}, False),
        ({"refused": True}, False),
        ({"skipped": "not repeated"}, False),
    ],
)
@pytest.mark.parametrize(
    ("copy", "fields"),
    [(f"a at {SIDE}", {"side_address": SIDE}), (f"a{AT_LAN_ADDRESS}", {"lan": True})],
)
def test_rejected_request_is_not_repeated_at_another_address(
    send, copy, fields, reply, is_repeated
):
    answers, _ = send({copy: OK, "a": reply}, {copy: fields})

    assert answers[copy] == (OK if is_repeated else WITHHELD)


def test_refusals_on_side_networks_do_not_count_against_the_other_requests(send):
    sides = {f"{key} at {SIDE}": {"side_address": SIDE} for key in "ab"}

    answers, timeouts = send({key: {"refused": True} for key in sides} | {"c": OK}, sides)

    assert answers["c"] == OK
    assert [*timeouts] == ["c", *sides]


@pytest.mark.parametrize(
    ("fields", "answered", "timeout_s"),
    [
        ({}, [], 8),
        ({"name": "."}, ["a"], 2),
        ({"side_address": SIDE}, [], 2),
        ({"side_address": SIDE}, ["a"], 8),
    ],
)
def test_request_that_may_never_be_answered_has_a_short_timeout(send, fields, answered, timeout_s):
    assert send({"a": OK}, {"a": fields}, answered=answered)[1] == {"a": timeout_s}


def test_questions_of_a_failed_worker_have_timed_out(host, monkeypatch):
    host.start(10, "grafana")
    host.listen(10, 3000)
    services = host.services()
    monkeypatch.setattr(request_plan, "ask", lambda *_: 1 / 0)

    answers = [exchange["answer"] for exchange in read_answers(services).values()]

    assert answers == [{"error": TIMED_OUT}] * 2


def test_status_page_and_dns_root_are_not_repeated_at_the_lan_address(host):
    host.start(10, "gitea")
    host.listen(10, 3000)
    host.start(11, "dnsmasq")
    host.listen(11, 53, "udp")

    questions = plan(host, uplinks=[LAN], indirect=True)

    assert {"3000/tcp http /api/healthz", "53/udp dns . NS"} < {*questions}
    assert [key for key, question in questions.items() if question["address"] == LAN] == [
        f"3000/tcp http /{AT_LAN_ADDRESS}",
        f"53/udp dns localhost A{AT_LAN_ADDRESS}",
    ]


def test_question_for_a_side_network_is_dropped_when_its_address_is_gone(host):
    host.start(10, "darkhttpd")
    host.listen(10, 80)

    baseline = plan(host, side_addresses=[SIDE])

    assert [question["address"] for question in baseline.values()] == ["127.0.0.1", SIDE]
    assert plan(host, questions=baseline, side_addresses=[SIDE]) == baseline
    assert [*plan(host, questions=baseline)] == ["80/tcp http /"]


@pytest.mark.parametrize(("threads", "ids"), [("8\n", ["2049/tcp nfs"]), ("0\n", [])])
def test_kernel_nfs_server_gets_a_request_while_it_has_threads(host, threads, ids):
    host.write("/proc/fs/nfsd/threads", threads)

    assert [*plan(host)] == ids


@pytest.mark.parametrize(
    ("command", "port", "expected"),
    [
        ("uvicorn app --ssl-certfile cert.pem", 8000, ("/", True)),
        ("uvicorn app", 8000, ("/", False)),
        ("uvicorn app", 8443, ("/", True)),
    ],
)
def test_application_server_gets_a_request_for_its_start_page(host, command, port, expected):
    host.start(10, command)
    host.listen(10, port)

    assert [(question["path"], question["tls"]) for question in plan(host).values()] == [expected]


@pytest.mark.parametrize(
    ("port", "expected"),
    [(1883, [False]), (8883, [True]), (9001, []), (8884, []), (1884, [])],
)
def test_mosquitto_gets_a_request_only_at_listeners_that_accept_plain_mqtt(host, port, expected):
    host.write("/etc/mosquitto/mosquitto.conf", "include_dir /etc/mosquitto/conf.d\n")
    host.write(
        "/etc/mosquitto/conf.d/home.conf",
        "listener 8883\ncertfile /etc/ssl/mqtt.pem\n"
        "listener 9001\nprotocol websockets\n"
        "listener 8884\nrequire_certificate true\n",
    )
    host.start(10, "mosquitto -c /etc/mosquitto/mosquitto.conf")
    host.listen(10, port)

    assert [question["tls"] for question in plan(host).values()] == expected


@pytest.mark.parametrize(
    ("program", "port", "ids"),
    [("smbd", 445, ["445/tcp smb"]), ("smbd", 139, []), ("ganesha.nfsd", 2049, ["2049/tcp nfs"])],
)
def test_file_server_gets_a_request_in_its_own_protocol(host, program, port, ids):
    host.start(10, program)
    host.listen(10, port)

    assert [*plan(host)] == ids


@pytest.mark.parametrize(("other_site", "is_requested"), [("", True), ("server { }", False)])
def test_application_is_identified_by_its_web_root_only_on_a_server_with_one_site(
    host, other_site, is_requested
):
    site = "server { listen 81; root /var/www/nextcloud; }"
    host.write("/etc/nginx/nginx.conf", f"http {{ {site} {other_site} }}")
    host.start(10, "nginx")
    host.listen(10, 81)

    assert ("81/tcp http /status.php" in plan(host)) is is_requested


@pytest.mark.parametrize("excluded", [30080, 8080])
def test_entry_point_gets_no_request_if_its_port_or_that_of_its_pod_is_excluded(host, excluded):
    entry = {"endpoint": "blog", "owner": "container blog", "address": LAN, "port": 30080}
    entry |= {"target": "8080/tcp", "shared": {}, "questions": [{"protocol": "http"}]}

    answers = read_answers(host.services(entry_points=[entry], exclude_ports=[excluded]))

    assert answers["blog http"]["answer"] == {"skipped": "compare.exclude_ports"}


def test_postfix_instance_is_read_from_its_own_directory(host):
    host.write("/etc/postfix-out/master.cf", "2525 inet n - y - - smtpd\n")
    host.start(10, "/usr/lib/postfix/sbin/master", environment={"MAIL_CONFIG": "/etc/postfix-out"})
    host.listen(10, 2525)

    assert [*plan(host)] == ["2525/tcp smtp"]


def test_entry_point_gets_neither_a_status_page_nor_a_query_for_the_dns_root():
    start_page = {"protocol": "http", "path": "/"}
    others = [start_page | {"fields": ["installed"]}, {"protocol": "dns", "name": "."}]
    configured = {"container app": {"questions": {"container app 80/tcp": [*others, start_page]}}}
    entry = {"owner": "container app", "target": "80/tcp", "upstreams": [], "shared": {}}

    assert entry_questions(entry, configured) == [start_page | {"upstreams": [], "lan": False}]
