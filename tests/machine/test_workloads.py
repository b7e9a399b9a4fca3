"""Run the examples of docs/how-to/workloads.md against real servers, and a canary over ssh."""

import json
import os
import re
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from tests.programs import needs
from tests.support.machines.drill_host import SCENARIO, TIMEOUT_S, host, shell
from tests.support.paths import ROOT

__all__ = ["host"]  # fixtures

pytestmark = [
    pytest.mark.integration,
    needs("ip", "sshd", "ssh-keygen"),
    pytest.mark.timeout(2 * TIMEOUT_S),
]

PAGE = (ROOT / "docs/how-to/workloads.md").read_text()
EXAMPLES = re.findall(r"(?s)```python\n(.*?)```", PAGE)
POSTGRES = max(Path("/usr/lib/postgresql").glob("*/bin"), default=None)
SHOP = """\
import http.server, secrets, sys, time, urllib.parse
SESSIONS = sys.argv[1]
open(SESSIONS, "a").close()

class Shop(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        form = urllib.parse.parse_qs(self.rfile.read(int(self.headers["Content-Length"])).decode())
        print(file=open("/var/lib/logins", "a"))
        if form["password"] == ["open-sesame"]:
            time.sleep(1.5)  # longer than the interval, so that the second request overlaps
        session = secrets.token_hex()
        print(session, file=open(SESSIONS, "a"))
        self.send_response(303 if form["password"] == ["open-sesame"] else 401)
        self.send_header("Set-Cookie", f"session={session}")
        self.send_header("Location", "/basket")
        self.end_headers()

    def do_GET(self):
        session = self.headers.get("Cookie", "").partition("=")[2]
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b"Your basket" if session in open(SESSIONS).read().split() else b"Sign in")

http.server.ThreadingHTTPServer(("127.0.0.9", 80), Shop).serve_forever()
"""
LEFTOVERS = "find /var/lib -name '*blackstart*'; pgrep -f 'blackstart-[c]anary'; true"


@pytest.fixture
def blackstart(host, tmp_path):
    """Return a function that runs a command in the project, and returns its result."""
    inventory = tmp_path / "site.yaml"
    consents = r"\1, service-kill: \2, service-restart: \2"
    inventory.write_text(re.sub(r"(service-stop: ({.*?}))", consents, inventory.read_text()))
    (tmp_path / "scenarios").mkdir()
    environment = {
        name: value
        for name, value in os.environ.items()
        if name != "BLACKSTART_NO_STATE" and not name.lower().endswith("_proxy")
    }

    def run(*arguments, **variables):
        command = ["nsenter", f"--net={host.own_network}", sys.executable, "-m", "blackstart"]
        result = subprocess.run(
            [*command, *arguments, "--inventory", "site.yaml"],
            cwd=tmp_path,
            env=environment | variables,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            start_new_session=True,
            timeout=TIMEOUT_S,
            check=False,
        )
        print(result.stdout)
        return result

    return run


@pytest.fixture
def drill(blackstart, tmp_path):
    """Return a function that runs a scenario on the test's host, and returns its summary."""

    def run(source, **variables):
        source = re.sub(r"192\.0\.2\.1\d", "127.0.0.9", re.sub(r'"db"|"app"', '"box"', source))
        (tmp_path / "scenarios/test_example.py").write_text(source)
        blackstart("drill", "--arm", "lab", "scenarios", **variables)
        return json.loads(max(tmp_path.glob("reports/drills/*/summary.json")).read_text())

    return run


def example(word):
    (source,) = (source for source in EXAMPLES if word in source)
    return source


def serve(host, name, command, *settings):
    lines = ("[Service]", f"ExecStart={command}", "Restart=always", *settings)
    host.unit(f"{name}.service", *lines, "[Install]", "WantedBy=all.target")
    shell(host, f"systemctl daemon-reload && systemctl enable --now {name} && sleep 2")


@needs("redis-server", "redis-cli")
@pytest.mark.parametrize(
    ("client", "settings", "verdict"),
    [
        ("redis.Redis", "", "fail"),
        ("redis.Redis", "--appendonly yes --appendfsync always", "pass"),
        ("redis-cli", "", "fail"),
    ],
)
def test_redis(host, drill, client, settings, verdict):
    pytest.importorskip("redis")
    options = f"--bind 127.0.0.1 127.0.0.9 --protected-mode no --dir /var/lib {settings}"
    serve(host, "redis-server", f"{shutil.which('redis-server')} {options}")
    source = example(client).replace("redis-cli", shutil.which("redis-cli"))
    summary = drill(source.replace('"1m"', '"20s"'))
    assert summary["verdict"] == verdict
    assert bool(summary["workloads"][0]["data"]["lost"]) == (verdict == "fail")


@pytest.mark.skipif(POSTGRES is None, reason="needs PostgreSQL: apt install postgresql")
def test_postgresql(host, drill):
    """The test's host shares this computer's kernel, so a kill replaces the hard reset."""
    pytest.importorskip("psycopg")
    as_postgres = "setpriv --reuid postgres --regid postgres --clear-groups"
    shell(host, "install -d -o postgres /var/lib/data")
    shell(host, f"{as_postgres} {POSTGRES}/initdb -N -A trust -U drill /var/lib/data")
    shell(host, "echo 'host all all 127.0.0.0/8 trust' >>/var/lib/data/pg_hba.conf")
    options = "-h 127.0.0.9 -k /var/lib/data -c dynamic_shared_memory_type=mmap"
    serve(host, "postgresql", f"{POSTGRES}/postgres -D /var/lib/data {options}", "User=postgres")
    psql = f"{POSTGRES}/psql -h 127.0.0.9 -U drill -At"
    shell(host, f"{psql} postgres -c 'CREATE DATABASE shop'")
    shell(host, f"{psql} shop -c 'CREATE TABLE drill_keys (key text)'")
    source = example("psycopg").replace('hard_reset("db")', 'kill_service("db", "postgresql")')
    summary = drill(
        source.replace("hard_reset", "kill_service").replace("hard-reset", "service-kill")
    )
    assert summary["verdict"] == "pass"
    rows = int(shell(host, f"{psql} shop -c 'SELECT count(*) FROM drill_keys'"))
    assert 3 < summary["workloads"][0]["data"]["acknowledged"] <= rows


@pytest.mark.smoke
@pytest.mark.parametrize(
    ("sessions", "password", "verdict", "logins"),
    [
        ("/var/lib/sessions", "open-sesame", "pass", 1),
        ("/run/shop/sessions", "open-sesame", "fail", 1),
        ("/var/lib/sessions", "wrong", "unproven", 3),
    ],
)
def test_page_behind_a_login(host, drill, tmp_path, sessions, password, verdict, logins):  # noqa: PLR0917
    (tmp_path / "disk/var/lib/shop.py").write_text(SHOP)
    serve(host, "shop", f"/usr/bin/python3 /var/lib/shop.py {sessions}", "RuntimeDirectory=shop")
    summary = drill(example("signed_in").replace('"1m"', '"20s"'), SHOP_PASSWORD=password)
    assert summary["verdict"] == verdict
    assert shell(host, "wc -l </var/lib/logins") == f"{logins}\n"


def test_canary_leaves_nothing_after_a_drill_or_a_kill(host, blackstart, drill, tmp_path):
    shell(host, "mkdir /var/lib/photos")
    with (tmp_path / "site.yaml").open("a") as inventory:
        inventory.write("canaries: {photos: {host: box, path: /var/lib/photos}}\n")
    summary = drill(SCENARIO)
    assert summary["verdict"] == "pass"
    assert summary["workloads"][0]["data"]["acknowledged"] > 6
    assert shell(host, LEFTOVERS) == ""

    killed = f"import os\n{SCENARIO}        os.killpg(0, {signal.SIGKILL:d})\n"
    (tmp_path / "scenarios/test_example.py").write_text(killed)
    assert blackstart("drill", "--arm", "lab", "scenarios").returncode == -signal.SIGKILL
    assert "LEFTOVER of a canary" in blackstart("recover", "--list").stdout
    assert "photos/.blackstart-canary-photos-" in shell(host, LEFTOVERS)
    assert blackstart("recover").returncode == 0
    assert shell(host, LEFTOVERS) == ""
