"""A host with systemd and sshd, on which drills break a real service."""

import subprocess
from datetime import date, timedelta

import pytest

from tests.programs import cache
from tests.support.machines.machine import WRITABLE_ETC, machine
from tests.support.servers.sshd import SSHD, make_key

TIMEOUT_S = 600.0
SITE = """\
site: lab
domain: lab.test
hold: 3s
settle: 3s
ssh: {{user: root, key: "file:{keys}/id", known_hosts: "file:{keys}/known_hosts"}}
nodes:
  box:
    address: 127.0.0.9
    role: host
    may_break: {{service-stop: {{until: {until}}}}}
services:
  website: {{http: "http://127.0.0.9:8000/", budget: 2m}}
"""
SCENARIO = """\
import pytest

from blackstart import default_invariants, stop_service


@pytest.mark.drill(fault="service-stop", budget="5m")
def test_website_is_stopped(drill, target_host):
    with drill.fault(stop_service(target_host, "website")):
        drill.recovers(*default_invariants(drill.inventory))
        drill.hold(3)
"""
SSH = """\
[Service]
RuntimeDirectory=sshd
ExecStart={sshd} -D -f /dev/null -h /var/lib/keys/host -o AuthorizedKeysFile=/var/lib/keys/id.pub \
    -o StrictModes=no
"""
WEBSITE = """\
[Service]
ExecStartPre=/bin/sh -c 'echo started >>/var/lib/website.log'
ExecStart=/usr/bin/python3 -m http.server --bind 127.0.0.9 --directory /var/lib/www 8000
"""
UNITS_ON_DISK = 'mount --bind "$disk/units" ./etc/systemd/system\n'
SETUP = """\
set -e
cat /proc/sys/kernel/random/uuid >/run/boot-id
mount --bind /run/boot-id /proc/sys/kernel/random/boot_id
hostname box
id sshd || useradd -r sshd
usermod -p '*' root
mkdir /var/lib/www
ln -s /usr/lib/systemd/system/all.target /etc/systemd/system/default.target
systemctl enable --now ssh.service website.service
until grep -q ':1F40 0*:0000 0A' /proc/net/tcp && grep -q ':0016 0*:0000 0A' /proc/net/tcp; do
    sleep 0.1
done
"""
"""Gives the host a boot ID of its own, and waits until both services listen."""


@pytest.fixture
def host(tmp_path):
    disk = tmp_path / "disk"
    keys = disk / "var/lib/keys"
    keys.mkdir(parents=True)
    (disk / "before-boot").write_text(WRITABLE_ETC + UNITS_ON_DISK)
    make_key(keys / "id")
    (keys / "known_hosts").write_text(f"127.0.0.9 {make_key(keys / 'host')}\n")
    until = date.today() + timedelta(days=2)
    (tmp_path / "site.yaml").write_text(SITE.format(keys=keys, until=until))
    with machine(disk, *([str(cache())] if cache().is_dir() else [])) as booted:
        install = ("[Install]", "WantedBy=all.target")
        booted.unit("ssh.service", SSH.format(sshd=SSHD), *install)
        booted.unit("website.service", WEBSITE, *install)
        inside = ["nsenter", f"--net={booted.own_network}"]
        subprocess.run([*inside, "ip", "link", "set", "lo", "up"], check=True, timeout=TIMEOUT_S)
        shell(booted, SETUP)
        yield booted


def shell(host, script):
    result = host.run("box", script, timeout_s=TIMEOUT_S)
    assert result.ok, result.stdout + result.stderr
    return result.stdout
