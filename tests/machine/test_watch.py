"""The nightly watch on a real systemd, which it also verifies through a real sshd."""

import json
import sys
from pathlib import Path

import pytest

from tests.support.machines.machine import WRITABLE_ETC, machine
from tests.support.paths import ROOT
from tests.support.servers.sshd import SSHD, make_key

pytestmark = pytest.mark.integration

TIMEOUT_S = 300.0
UNIT, POLL = "blackstart-watch@lab", "blackstart-boots@lab"
SITE = """\
site: lab
domain: lab.test
ssh: {user: root, key: file:/var/lib/site/id, known_hosts: file:/var/lib/site/known_hosts}
nodes:
  box: {address: 127.0.0.9, role: host}
notify: {to: [file:/var/lib/site/to]}
"""
RECEIVER = """\
import http.server

class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        with open("/var/lib/site/received", "ab") as file:
            file.write(self.rfile.read(int(self.headers["Content-Length"])) + b"\\n")
        self.send_response(200)
        self.end_headers()

http.server.HTTPServer(("127.0.0.1", 8000), Handler).serve_forever()
"""
SETUP = f"""\
set -e
cd /var/lib/site
ip link set lo up
mkdir -p /run/sshd; id sshd || useradd -r sshd
usermod -p '*' root
printf json://127.0.0.1:8000/ >to; chmod 600 to; touch received
systemctl set-environment PYTHONPATH={ROOT}
systemctl enable --now notes.service
{SSHD} -f /dev/null -h $PWD/host -o AuthorizedKeysFile=$PWD/id.pub -o StrictModes=no </dev/null
"""


@pytest.mark.timeout(900)
def test_watch_notifies_only_when_a_misconfiguration_appears_and_when_it_is_fixed(tmp_path):
    if SSHD is None:
        pytest.skip("needs sshd: apt install openssh-server")
    disk = tmp_path / "disk"
    site = disk / "var/lib/site"
    site.mkdir(parents=True)
    (disk / "before-boot").write_text(WRITABLE_ETC)
    (site / "site.yaml").write_text(SITE)
    (site / "receiver.py").write_text(RECEIVER)
    make_key(site / "id")
    (site / "known_hosts").write_text(f"127.0.0.9 {make_key(site / 'host')}\n")

    def shell(line, code=0):
        done = host.run("any", line, timeout_s=TIMEOUT_S)
        assert done.exit_code == code, done.stdout + done.stderr
        return done.stdout

    def watch(arguments, code=0, directory="/"):
        command = (
            f"{sys.executable} -m blackstart watch {arguments} --inventory /var/lib/site/site.yaml"
        )
        return shell(f"cd {directory} && PYTHONPATH={ROOT} {command}", code)

    def night():
        (site / "received").write_text("")
        before = (site / "reports/watch/lab.json").read_text()
        shell(f"systemctl start {UNIT}.service")
        assert (site / "reports/watch/lab.json").read_text() != before, "the service has run"
        return [json.loads(it) for it in (site / "received").read_text().splitlines()]

    with machine(disk, sys.base_prefix, sys.prefix, str(ROOT), str(Path(SSHD).parents[1])) as host:
        install = "[Install]\nWantedBy=all.target"
        service = f"[Service]\nExecStart={sys.executable} /var/lib/site/receiver.py"
        shell(f"printf '{service}\n{install}\n' >/etc/systemd/system/notes.service")
        shell("ln -s /usr/lib/systemd/system/all.target /etc/systemd/system/default.target")
        shell(SETUP)
        watch("enable --on yearly", directory="/var/lib/site")
        assert shell(f"systemctl is-active {UNIT}.timer {POLL}.timer").split() == ["active"] * 2
        shell(f"systemctl stop {POLL}.timer; systemctl start {POLL}.service")
        assert (site / "received").read_text() == ""

        shell("systemctl disable notes.service")
        (drift,) = night()
        assert "New" in drift["title"]
        assert "notes" in drift["title"]
        assert "/etc/systemd/system/all.target.wants/notes.service removed" in drift["message"]
        assert "notes" in (site / "reports/watch/lab.html").read_text()
        assert night() == []
        shell("systemctl enable notes.service")
        (fix,) = night()
        assert "Fixed" in fix["title"]
        assert "notes" in fix["title"]

        shell(f"systemctl stop {UNIT}.timer")
        assert f"systemctl enable --now {UNIT}.timer" in watch("status", code=1)
        (site / "site.yaml").unlink()  # the timer can be removed even so
        watch("disable")
        assert "@lab" not in shell("find /etc/systemd/system /var/lib/systemd; systemctl --failed")
        assert list((site / "reports/watch").iterdir()) == []
