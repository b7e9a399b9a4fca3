"""A drill stops the VRRP master of two hosts that run a real keepalived. CI runs this."""

import os
import shutil
import subprocess
import sys
from contextlib import ExitStack
from datetime import date, timedelta

import pytest

from tests.programs import cache, needs
from tests.support.machines.drill_host import SSH, TIMEOUT_S, UNITS_ON_DISK, shell
from tests.support.machines.machine import WRITABLE_ETC, machine
from tests.support.machines.running_site import empty_network, run_ip
from tests.support.servers.sshd import SSHD, make_key

pytestmark = [
    pytest.mark.integration,
    pytest.mark.smoke,
    needs("ip", "sshd", "ssh-keygen", "keepalived"),
]
HOSTS = {"a": 10, "b": 11}
SITE = """\
site: lab
domain: lab.test
hold: 2s
settle: 2s
ssh: {{user: root, key: "file:{keys}/id", known_hosts: "file:{keys}/known_hosts"}}
nodes:
  a: {{address: 192.0.2.10, role: host, may_break: {{service-stop: {{until: {until}}}}}}}
  b: {{address: 192.0.2.11, role: host}}
"""
SCENARIO = """\
import pytest

from blackstart import default_invariants, stop_service


@pytest.mark.drill(fault="service-stop", budget="5m")
def test_master_is_stopped(drill, target_host):
    with drill.fault(stop_service(target_host, "keepalived")):
        drill.recovers(*default_invariants(drill.inventory))
        drill.hold({hold_s})
"""
WEBSITE = """\
[Service]
ExecStart=/bin/sh -c 'exec python3 -m http.server --bind $(cat /var/lib/bind) 8000'
WorkingDirectory=/var/lib/www
"""
SETUP = """\
set -e
cat /proc/sys/kernel/random/uuid >/run/boot-id
mount --bind /run/boot-id /proc/sys/kernel/random/boot_id
hostname {name}
id sshd || useradd -r sshd
usermod -p '*' root
mkdir -p /var/lib/www /etc/keepalived
touch /etc/keepalived/keepalived.config-opts  # the build of Debian 13 requires it
echo 0.0.0.0 >/var/lib/bind
cat >/etc/keepalived/keepalived.conf <<END
vrrp_instance web {{
    interface eth0
    virtual_router_id 80
    priority {priority}
    nopreempt
    virtual_ipaddress {{
        192.0.2.80/24
    }}
}}
END
ln -s /usr/lib/systemd/system/all.target /etc/systemd/system/default.target
systemctl enable --now ssh.service website.service keepalived.service
"""
WAIT_FOR_WEBSITE = "until grep -q ':1F40 0*:0000 0A' /proc/net/tcp; do sleep 0.1; done"
HOLDS_ADDRESS = "grep -qw 192.0.2.80 /proc/net/fib_trie"


@pytest.fixture
def site(tmp_path):
    """Yield the network of the clients and both hosts; ``a`` has the floating address."""
    keys = tmp_path / "keys"
    keys.mkdir()
    make_key(keys / "id")
    (keys / "known_hosts").write_text(f"192.0.2.10,192.0.2.11 {make_key(keys / 'host')}\n")
    until = date.today() + timedelta(days=2)
    (tmp_path / "site.yaml").write_text(SITE.format(keys=keys, until=until))
    with ExitStack() as stack:
        network = stack.enter_context(empty_network())
        run_ip(network, "link set lo up", "link add lan up type bridge")
        run_ip(network, "address add 192.0.2.1/24 dev lan")
        hosts = {}
        for name, number in HOSTS.items():
            disk = tmp_path / name
            shutil.copytree(keys, disk / "var/lib/keys")
            programs = f'ln -sf {shutil.which("ip")} "$disk/programs/ip"\n'
            (disk / "before-boot").write_text(WRITABLE_ETC + UNITS_ON_DISK + programs)
            seen = [str(cache())] if cache().is_dir() else []
            hosts[name] = host = stack.enter_context(machine(disk, *seen))
            run_ip(network, f"link add to-{name} up master lan type veth peer name eth0")
            run_ip(network, f"link set eth0 netns {host.own_network}")
            run_ip(host.own_network, "link set lo up", "link set eth0 up")
            run_ip(host.own_network, f"address add 192.0.2.{number}/24 dev eth0")
            install = ("[Install]", "WantedBy=all.target")
            keepalived = f"ExecStart={shutil.which('keepalived')} --dont-fork --vrrp"
            host.unit("ssh.service", SSH.format(sshd=SSHD), *install)
            host.unit("website.service", WEBSITE, *install)
            host.unit("keepalived.service", "[Service]", keepalived, *install)
            shell(host, SETUP.format(name=name, priority=200 - number) + WAIT_FOR_WEBSITE)
            shell(hosts["a"], f"until {HOLDS_ADDRESS}; do sleep 0.1; done")
        yield network, hosts


def drill(network, directory, hold_s):
    (directory / "scenarios").mkdir()
    (directory / "scenarios/test_vrrp.py").write_text(SCENARIO.format(hold_s=hold_s))
    command = ["nsenter", f"--net={network}", sys.executable, "-m", "blackstart", "drill"]
    command += ["--inventory", "site.yaml", "--arm", "lab", "scenarios"]
    environment = {
        name: value
        for name, value in os.environ.items()
        if name != "BLACKSTART_NO_STATE" and not name.lower().endswith("_proxy")
    }
    return subprocess.run(
        command,
        cwd=directory,
        env=environment,
        timeout=TIMEOUT_S,
        capture_output=True,
        text=True,
        check=False,
    )


@pytest.mark.timeout(2 * TIMEOUT_S)
def test_drill_passes_if_the_standby_takes_the_address_and_serves(site, tmp_path):
    network, hosts = site

    result = drill(network, tmp_path, hold_s=10)

    assert result.returncode == 0, result.stdout + result.stderr
    assert "HTTP on port 8000 at 192.0.2.80 moved to b, and " in result.stdout
    shell(hosts["b"], HOLDS_ADDRESS)


@pytest.mark.timeout(2 * TIMEOUT_S)
def test_drill_fails_if_the_standby_takes_the_address_and_does_not_serve(site, tmp_path):
    network, hosts = site
    rebind = "echo 192.0.2.11 >/var/lib/bind; systemctl restart website.service"
    shell(hosts["b"], f"{rebind}; {WAIT_FOR_WEBSITE}")

    result = drill(network, tmp_path, hold_s=20)

    assert result.returncode == 1, result.stdout + result.stderr
    assert "at 192.0.2.80 moved to b, which did not answer" in result.stdout
