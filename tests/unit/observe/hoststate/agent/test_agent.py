"""The agent's parts against real sockets and files."""

import ast
import json
import socket
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest

from blackstart.linux.mounts import parse_mountinfo
from blackstart.observe.hoststate import agent
from blackstart.observe.hoststate.agent.databases import _read_mysql_files
from blackstart.observe.hoststate.agent.disks import FilesystemDeviceIndex
from blackstart.observe.hoststate.agent.jobs import AT_ONCE, TIMED_OUT
from blackstart.observe.hoststate.agent.mounts import resolve
from blackstart.observe.hoststate.agent.protocols import DirectSocketTransport, ask
from blackstart.observe.hoststate.agent.request_plan import send_in_turn
from blackstart.observe.hoststate.agent.walk import MOST_ENTRIES, count_files
from blackstart.observe.hoststate.comparing.compare import compare
from blackstart.observe.hoststate.model import (
    ServiceProbeExchange,
    ServiceProbeReply,
    ServiceProbeRequest,
)
from blackstart.observe.hoststate.reading import agent_runner
from blackstart.observe.hoststate.reading.external_requests import ExternalHostConnector
from tests.support.servers.agent_targets import questions, server
from tests.support.states.host_states import state

__all__ = ["server"]  # fixtures


@pytest.mark.extended(keep=3)
@pytest.mark.parametrize(
    "file", sorted(Path(agent.__file__).parent.glob("*.py")), ids=lambda it: it.stem
)
def test_every_remote_agent_module_is_uploaded_and_has_valid_python_3_9_syntax(file):
    assert (
        file.stem == "__init__" or f"{agent.__name__}.{file.stem}" in agent_runner.agent_modules()
    )
    ast.parse(file.read_text(), feature_version=(3, 9))


def test_remote_agent_runs_on_plain_python_and_times_out_a_hung_job():
    jobs = 'sys.modules["blackstart.observe.hoststate.agent.jobs"]'
    program = agent_runner._BOOTSTRAP.rpartition("print(")[0]
    program += f'import time; print({jobs}.run_jobs({{"a": lambda: time.sleep(600)}}, 0.1))'
    done = subprocess.run(
        [sys.executable, "-BISc", program],
        input=agent_runner._sources() + "\n",
        capture_output=True,
        text=True,
        timeout=120,
        check=True,
    )
    assert ast.literal_eval(done.stdout) == {"a": {"failed": TIMED_OUT}}


def test_http_redirect_to_a_setup_page_is_recorded_without_its_query_string(server):
    server.pages = {
        "/": (302, "/start?token=abc"),
        "/start?token=abc": (200, "<title>Setup</title>"),
    }
    question = {"protocol": "http", "address": "127.0.0.1", "port": server.server_port}
    answer = ask(question, DirectSocketTransport(), 60)
    assert (answer["status"], answer["redirect"], answer["page"]) == (
        302,
        "/start",
        "a set-up page",
    )


def test_http_probing_of_a_port_stops_after_its_first_401_response(server):
    server.pages = {"/": (401, "")}
    place = {"protocol": "http", "endpoint": "e", "owner": "o", "address": "127.0.0.1"}
    asked = [ServiceProbeRequest(id=it, port=server.server_port, **place) for it in "abc"]
    found = ExternalHostConnector(DirectSocketTransport(), "127.0.0.1").send(asked, (), 60)
    assert server.seen == ["/"]
    assert [bool(it.answer.skipped) for it in found.values()] == [False, True, True]


@pytest.mark.parametrize(
    ("name", "port", "protocols"),
    [("p910nd", "9100/tcp", []), ("node_exporter", "9100/tcp", ["http"]), ("sshd", "80/tcp", [])],
)
def test_probe_protocol_is_chosen_by_the_listening_program_and_not_the_port_number(
    name, port, protocols
):
    assert [it["protocol"] for it in questions(name, [name], port)] == protocols


def test_nginx_virtual_hosts_get_http_probes_but_stream_listeners_do_not(tmp_path):
    file = tmp_path / "nginx.conf"
    file.write_text(
        "http { server { listen 81 ssl; server_name a.lan *.b.lan; } }\n"
        "stream { server { listen 82; } }"
    )
    arguments = [f"nginx: master process nginx -c {file}"]
    assert [(it["name"], it["tls"]) for it in questions("nginx", arguments, "81/tcp")] == [
        ("a.lan", True)
    ]
    assert questions("nginx", arguments, "82/tcp") == []


def test_file_count_of_a_directory_stops_at_its_limit_and_skips_cache_directories(tmp_path):
    (tmp_path / "cache").mkdir()
    (tmp_path / "cache/page").write_text("x")
    (tmp_path / "empty").touch()
    counted = count_files(str(tmp_path), lambda _: False)
    assert (counted["files"], counted["empty"], counted["complete"]) == (1, 1, True)
    for number in range(MOST_ENTRIES + 1):
        (tmp_path / str(number)).touch()
    assert not count_files(str(tmp_path), lambda _: False)["complete"]


def test_symlinks_below_an_automount_point_are_not_followed(tmp_path):
    (tmp_path / "nas").mkdir()
    (tmp_path / "nas/link").symlink_to("/elsewhere")
    path = f"{tmp_path.resolve()}/nas/link"
    automount = parse_mountinfo([f"1 0 0:1 / {tmp_path.resolve()}/nas rw - autofs systemd-1 rw"])
    assert (resolve(path, []), resolve(path, automount)) == ("/elsewhere", path)


@pytest.mark.extended
@pytest.mark.parametrize(("work", "workers"), [("sum(range(10**7))", 1), ("time.sleep(2)", 2)])
def test_agent_starts_a_second_worker_process_for_sleeping_jobs_but_not_for_cpu_bound_jobs(
    work, workers
):
    jobs = 'sys.modules["blackstart.observe.hoststate.agent.jobs"]'
    job = f'lambda: {{"work": {work}, "pid": __import__("os").getpid()}}'
    call = f'{jobs}.run_jobs(dict.fromkeys("ab", {job}), 60)'
    code = agent_runner._BOOTSTRAP.replace("module.read(json.loads(sys.stdin.readline()))", call)
    output = subprocess.check_output(
        [sys.executable, "-ISc", code], input=agent_runner._sources().encode()
    )
    results = json.loads(output.partition(b" ")[2])
    assert len({result["pid"] for result in results.values()}) == workers


@pytest.mark.extended
def test_agent_reuses_worker_processes_and_a_crashed_job_does_not_affect_other_jobs():
    jobs = 'sys.modules["blackstart.observe.hoststate.agent.jobs"]'
    many = '{str(it): lambda: {"pid": __import__("os").getpid()} for it in range(50)}'
    call = f'{jobs}.run_jobs({{"crash": sys.exit, **{many}}}, 60)'
    code = agent_runner._BOOTSTRAP.replace("module.read(json.loads(sys.stdin.readline()))", call)
    output = subprocess.check_output(
        [sys.executable, "-ISc", code], input=agent_runner._sources().encode()
    )
    results = json.loads(output.partition(b" ")[2])
    assert results.pop("crash") == {"failed": "the reader crashed"}
    assert len(results) == 50
    assert len({it["pid"] for it in results.values()}) <= AT_ONCE


def send(server, *, guarded=(), answered=(), refused=()):
    address = {"protocol": "http", "address": "127.0.0.1", "port": server.server_port}
    asked = [{"id": it, "path": it, "guarded": it in guarded, **address} for it in server.pages]
    request = {"answered": answered, "refused": refused, "hold": refused, "timeout_s": 30}
    return send_in_turn(asked, request)


@pytest.mark.extended
def test_url_that_answered_200_is_probed_again_even_when_other_urls_return_403(server):
    server.pages = {"/a": (403, ""), "/b": (403, ""), "/c": (403, ""), "/open": (200, "hello")}
    send(server, guarded=("/a", "/b", "/c"))
    send(server, answered=("/open",), refused=("/a", "/b"))
    assert server.seen == ["/open", "/a", "/b", "/open"]


@pytest.mark.extended
def test_http_probing_stops_after_two_requests_when_a_service_starts_returning_403(server):
    server.pages = {f"/{it}": (403, "") for it in "abcdef"}
    send(server, answered=tuple(server.pages))
    assert server.seen == ["/a", "/b"]


@pytest.mark.extended
@pytest.mark.parametrize(("port", "count"), [(81, 0), (82, 1)])
def test_http_503_is_not_a_regression_on_an_nginx_site_limited_to_one_request_per_minute(
    tmp_path, port, count
):
    file = tmp_path / "nginx.conf"
    file.write_text(
        "http { limit_req_zone $a zone=slow:1m rate=1r/m; server { listen 82; }"
        "server { listen 81; location / { limit_req zone=slow; } } }"
    )
    (asked,) = questions("nginx", [f"nginx -c {file}"], f"{port}/tcp")
    question = ServiceProbeRequest(id="q", endpoint="", owner="nginx.service", port=port, **asked)
    before, after = (
        state(
            answers={
                "q": ServiceProbeExchange(
                    question=question, answer=ServiceProbeReply(status=it, final=it)
                )
            }
        )
        for it in (200, 503)
    )
    assert len(compare(before, after).lost) == count


@pytest.mark.extended
def test_nohup_out_is_excluded_from_the_file_count_of_a_data_directory(tmp_path):
    (tmp_path / "nohup.out").write_text("started")
    assert count_files(str(tmp_path), lambda _: False)["files"] == 0


@pytest.mark.extended
def test_http_probe_reports_a_redirect_loop_when_two_urls_redirect_to_each_other(server):
    server.pages = {"/": (302, "/a"), "/a": (302, "/")}
    assert send(server)["/"]["page"] == "a redirect loop"


@pytest.mark.extended
@pytest.mark.parametrize(
    ("command", "is_asked"),
    [
        ("/bin/busybox httpd -f", True),
        ("python3 -m http.server 9100", True),
        ("/opt/venv/bin/python3 /opt/venv/bin/gunicorn app", True),
        ("socat TCP-LISTEN:9100 OPEN:/var/lib/prometheus/lp0", False),
        ("bridge --log /var/log/httpd/bridge", False),
        ("/bin/busybox nc -ll -p 9100", False),
    ],
)
def test_http_server_is_detected_by_its_program_name_and_not_by_its_arguments(command, is_asked):
    words = command.split()
    assert bool(questions(Path(words[0]).name, words, "9100/tcp")) is is_asked


@pytest.mark.extended
def test_non_empty_mysql_tables_are_counted_from_the_root_page_of_their_ibd_files(
    tmp_path, monkeypatch
):
    def table(rows):
        return bytes(3 * 16384 + 24) + (17855).to_bytes(2) + bytes(28) + rows.to_bytes(2)

    for name, rows in (("wiki/pages", 7), ("wiki/drafts", 0), ("mysql/user", 1)):
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / f"{name}.ibd").write_bytes(table(rows))
    monkeypatch.chdir(tmp_path)
    assert _read_mysql_files() == {"wiki": {"tables": 2, "filled": 1, "size": 2 * len(table(0))}}


@pytest.mark.extended
@pytest.mark.parametrize(
    ("protocol", "reply", "result"),
    [
        ("smb", b"\0\0\0\x40\xfeSMB", "accepted"),
        ("smb", b"\x83\0\0\1\x81", "denied"),
        ("nfs", bytes(28), "accepted"),
        ("nfs", b"", None),
        ("mqtt", b"\x20\2\0\0", "accepted"),
        ("mqtt", b"\x20\2\0\5", "not authorised"),
    ],
)
def test_smb_nfs_and_mqtt_probes_tell_an_accepted_connection_from_a_denied_one(
    protocol, reply, result
):
    ours, theirs = socket.socketpair()
    with theirs:
        theirs.sendall(reply)
        theirs.shutdown(socket.SHUT_WR)
        transport = SimpleNamespace(connect=lambda *_: ours)
        answer = ask({"protocol": protocol, "address": "", "port": 0}, transport, 30)
    assert answer.get("result") == result


@pytest.mark.extended
@pytest.mark.parametrize(
    ("line", "reason"),
    [
        ("8:17 / /srv rw - ext4 /dev/sdb1 rw", "its disk may be asleep"),
        ("0:40 / /tank rw - zfs tank rw", "its disk may be asleep"),
        ("0:41 / /nas rw - autofs systemd-1 rw", "its automount is idle"),
        ("8:33 / /fast rw - ext4 /dev/sdc1 rw", ""),
        ("8:17 / / rw - ext4 /dev/sdb1 rw", ""),
    ],
)
def test_agent_skips_a_non_root_mount_whose_disk_may_be_spun_down(line, reason):
    (mount,) = parse_mountinfo([f"2 1 {line}"])
    assert FilesystemDeviceIndex({}, ["8:17"]).reason_to_spare(mount) == reason
