"""The agent's parts against real sockets and files."""

import ast
import http.server
import sqlite3
import subprocess
import sys
import threading
from contextlib import closing
from pathlib import Path

import pytest

from blackstart.hoststate import agent, remote
from blackstart.hoststate.agent.jobs import TIMED_OUT
from blackstart.hoststate.agent.listeners import questions_for, read_web_server
from blackstart.hoststate.agent.mounts import parse_mountinfo, resolve
from blackstart.hoststate.agent.processes import Process
from blackstart.hoststate.agent.protocols import Direct, ask
from blackstart.hoststate.agent.walk import MOST_ENTRIES, count_files, sqlite_bytes
from blackstart.hoststate.model import Question
from blackstart.hoststate.outside import Outside


@pytest.fixture
def server():
    """Serve ``pages``, and record the requested paths in ``seen``."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            served.seen.append(self.path)
            status, text = served.pages[self.path]
            self.send_response(status)
            self.send_header("Location", text)
            self.end_headers()
            self.wfile.write(text.encode())

        def log_message(self, *_):
            pass

    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as served:
        served.pages, served.seen = {}, []
        thread = threading.Thread(target=served.serve_forever, args=(0.01,))
        thread.start()
        yield served
        served.shutdown()
        thread.join()


def questions(name, arguments, port):
    process = Process(1, 0, name, "x.service", "")
    process.__dict__["arguments"] = arguments
    return questions_for(
        process, port, image="", tcp_ports=1, routes=(), server=read_web_server(process)
    )


@pytest.mark.parametrize(
    "file", sorted(Path(agent.__file__).parent.glob("*.py")), ids=lambda it: it.stem
)
def test_agent_module_is_sent_and_parses_as_python_3_9(file):
    assert file.stem in (*remote._MODULES, "__init__")
    ast.parse(file.read_text(), feature_version=(3, 9))


def test_agent_loads_without_blackstart_and_survives_a_hung_job():
    jobs = 'sys.modules["blackstart.hoststate.agent.jobs"]'
    program = remote._BOOTSTRAP.rpartition("print(")[0]
    program += f'import time; print({jobs}.run_jobs({{"a": lambda: time.sleep(600)}}, 0.1))'
    done = subprocess.run(
        [sys.executable, "-BISc", program],
        input=remote._sources() + "\n",
        capture_output=True,
        text=True,
        timeout=120,
        check=True,
    )
    assert ast.literal_eval(done.stdout) == {"a": {"failed": TIMED_OUT}}


def test_redirect_to_a_set_up_page_is_recorded_without_its_query(server):
    server.pages = {
        "/": (302, "/start?token=abc"),
        "/start?token=abc": (200, "<title>Setup</title>"),
    }
    question = {"protocol": "http", "address": "127.0.0.1", "port": server.server_port}
    answer = ask(question, Direct(), 60)
    assert (answer["status"], answer["redirect"], answer["page"]) == (
        302,
        "/start",
        "a set-up page",
    )


def test_harness_stops_asking_a_listener_after_its_first_refusal(server):
    server.pages = {"/": (401, "")}
    place = {"protocol": "http", "endpoint": "e", "owner": "o", "address": "127.0.0.1"}
    asked = [Question(id=it, port=server.server_port, **place) for it in "abc"]
    found = Outside(Direct(), "127.0.0.1").send(asked, (), 60)
    assert server.seen == ["/"]
    assert [bool(it.answer.skipped) for it in found.values()] == [False, True, True]


@pytest.mark.parametrize(
    ("name", "port", "protocols"),
    [("p910nd", "9100/tcp", []), ("node_exporter", "9100/tcp", ["http"]), ("sshd", "80/tcp", [])],
)
def test_listener_is_identified_by_its_process_and_not_its_port(name, port, protocols):
    assert [it["protocol"] for it in questions(name, [name], port)] == protocols


def test_nginx_gets_requests_for_virtual_hosts_but_not_for_streams(tmp_path):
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


def test_walk_stops_at_its_limit_and_skips_caches(tmp_path):
    (tmp_path / "cache").mkdir()
    (tmp_path / "cache/page").write_text("x")
    (tmp_path / "empty").touch()
    counted = count_files(str(tmp_path), lambda _: False)
    assert (counted["files"], counted["empty"], counted["complete"]) == (1, 1, True)
    for number in range(MOST_ENTRIES + 1):
        (tmp_path / str(number)).touch()
    assert not count_files(str(tmp_path), lambda _: False)["complete"]


def test_sqlite_size_is_the_same_with_and_without_the_write_ahead_log(tmp_path):
    path = str(tmp_path / "app.db")
    with closing(sqlite3.connect(path)) as database:
        database.executescript("pragma journal_mode=wal; create table t as select zeroblob(99999)")
        with_log = sqlite_bytes(path)
    assert with_log == sqlite_bytes(path) > 99999
    assert [it.name for it in tmp_path.iterdir()] == ["app.db"]


def test_links_below_an_automount_point_are_not_followed(tmp_path):
    (tmp_path / "nas").mkdir()
    (tmp_path / "nas/link").symlink_to("/elsewhere")
    path = f"{tmp_path.resolve()}/nas/link"
    automount = parse_mountinfo([f"1 0 0:1 / {tmp_path.resolve()}/nas rw - autofs systemd-1 rw"])
    assert (resolve(path, []), resolve(path, automount)) == ("/elsewhere", path)
