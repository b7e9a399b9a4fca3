"""The commands of the README's "Use it on your site" lead to a schedule that will run."""

import re
import shlex
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.support.machines.debian.host import TIMEOUT_S, debian_host
from tests.support.machines.debian.installation import install_blackstart
from tests.support.machines.drill_host import host, shell  # noqa: F401 - a fixture
from tests.support.machines.running_site import run_ip
from tests.support.machines.tutorial import HOME, tutorial_site
from tests.support.paths import ROOT

pytestmark = [pytest.mark.integration, pytest.mark.timeout(6 * TIMEOUT_S)]

SECTION = (ROOT / "README.md").read_text().split("## Use it on your site")[1].split("\n## ")[0]
(*_, ENTER), CLUSTER, ONE_SERVER, (ATTEND, STATUS), NOTIFY, _, (BEFORE, AFTER) = (
    re.findall(r"(?m)^    (.+)", part) for part in SECTION.split("\n### ")
)
INSTALL_OFFLINE = (
    "python3 -m venv ~/.blackstart && ~/.blackstart/bin/pip install -q '.[report]' "
    "&& . ~/.blackstart/bin/activate"
)
"""The README's installation downloads packages; ``tests/install`` runs it."""
SHORTEN_WAITS = r"printf 'hold: 3s\nsettle: 3s\n' >>home.yaml"
PHONE = """\
[Service]
StandardOutput=append:/run/phone
ExecStart=/usr/bin/python3 -uc "from http.server import *; \\
    BaseHTTPRequestHandler.do_POST = lambda request: [ \\
        print(request.rfile.read(int(request.headers['Content-Length']))), \\
        request.send_response(200), request.end_headers()]; \\
    HTTPServer(('127.0.0.1', 8080), BaseHTTPRequestHandler).serve_forever()"
"""
MAX_PLAN_LINES, MAX_VERDICT_LINES = 15, 12


@pytest.fixture
def nas(tmp_path):
    (tmp_path / "nas-host").mkdir()
    with debian_host(tmp_path / "nas-host") as nas:
        nas.console("echo nas >/etc/hostname; sed -i 's/ home$/ nas/' /etc/hosts").check()
        yield nas


@pytest.fixture
def desk(tmp_path, nas, host):  # noqa: F811 - a fixture
    """Yield a computer on which ``ssh root@nas`` and ``ssh root@nuc1`` work."""
    nas.reboot()
    network = nas.client_network
    nic = f"link add eth0 type veth peer nuc1 netns {network}"
    run_ip(host.own_network, nic, "address add 192.0.2.11/24 dev eth0", "link set eth0 up")
    run_ip(network, "link set nuc1 master lan0 up")
    keys = host.disk / "var/lib/keys"
    (keys / "id.pub").write_text((nas.home / "id_ed25519.pub").read_text())
    shell(host, "hostname nuc1")
    known_hosts = (nas.home / "known_hosts").read_text().replace(",home", ",nas")
    known_hosts += f"192.0.2.11,nuc1 {(keys / 'host.pub').read_text()}"
    with tutorial_site(tmp_path, network=network) as desk:
        shell(
            desk.host,
            f"""set -e
            hostname desk; echo desk >/etc/hostname
            printf '127.0.0.1 localhost\\n192.0.2.10 nas\\n192.0.2.11 nuc1\\n' >/etc/hosts
            umask 077; mkdir {HOME}/.ssh; cd {HOME}/.ssh
            echo {shlex.quote((nas.home / "id_ed25519").read_text())} >id_ed25519
            echo {shlex.quote(known_hosts)} >known_hosts""",
        )
        yield desk


def follow(run, commands):
    """Run the commands up to ``schedule add``, and return the output of that one."""
    discover, allow, plan, schedule = commands
    for command in (discover, SHORTEN_WAITS, allow):
        run(command)
    preview = run(plan)
    assert "1 ready" in preview, preview
    assert count_lines(preview) <= MAX_PLAN_LINES, preview
    return run(schedule)


def count_lines(output):
    """Count the lines, except those that only a slow computer prints while it waits."""
    return sum(not re.search(r"s so far\)$|still writing", line) for line in output.splitlines())


def test_second_computer_schedules_a_reboot_and_verifies_another(nas, desk):
    def run(command):
        result = desk.run(command)
        print(f"$ {command}\n{result.stdout}")
        assert result.ok, result.stdout
        return result.stdout

    run(f"{INSTALL_OFFLINE} && {ENTER}")
    assert "0 of 3" in follow(run, CLUSTER)
    with ThreadPoolExecutor() as pool:
        for _ in range(3):
            drill = pool.submit(run, ATTEND)
            nas.wait_until_off()
            nas.boot()
            _, verdict, rest = drill.result().partition("\nPASS ")
            assert verdict
            assert count_lines(rest) <= MAX_VERDICT_LINES
    assert "has no known obstacle" in run("blackstart schedule list")

    desk.host.unit("phone.service", PHONE)
    run("systemctl start phone")
    run("\n".join(NOTIFY).replace("ntfys://ntfy.example.org", "ntfy://127.0.0.1:8080"))
    assert "TEST home" in run("cat /run/phone")

    assert re.search(r"(?m)^GO ", run(BEFORE))
    nas.reboot()
    assert re.search(r"(?m)^GO ", run(AFTER))


def test_only_server_schedules_its_own_reboot_as_a_user_with_sudo(nas):
    def run(command):
        output = nas.ssh(command, user="admin").check()
        print(f"$ {command}\n{output}")
        return output

    install_blackstart(nas)
    (linger,) = re.findall(r"sudo loginctl enable-linger \S+", follow(run, ONE_SERVER))
    run(linger)
    for _ in range(3):
        assert "nas reboots now" in nas.ssh(ATTEND, user="admin").output
        nas.wait_until_off()
        nas.boot()
        assert "PASS" in run(STATUS)
    assert "has no known obstacle" in run("blackstart schedule list")
