"""A package is upgraded by dpkg on a real systemd: what the state shows, and what `verify` says."""

import json
import shutil
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from blackstart.observe.hoststate.changes import HostStateChanges
from blackstart.observe.hoststate.comparing.compare import compare
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.reading.host_reader import EVERYTHING, HostStateReader
from tests.support.machines.machine import Machine, machine
from tests.support.paths import ROOT

pytestmark = pytest.mark.integration

BOUND_S = 180.0
OWN_ETC = """
mkdir -p /var/etc/systemd /var/lib/dpkg/updates /var/lib/dpkg/info /var/log /var/site/checks
touch /var/lib/dpkg/status
for name in passwd group hosts nsswitch.conf os-release; do cp -L /etc/$name /var/etc/; done
mount --rbind /etc/systemd /var/etc/systemd
mount --rbind /var/etc /etc
"""
"""The machine's /etc is this computer's, and read-only."""
INSTALL = """
top=/run/web; rm -rf $top; mkdir -p $top/DEBIAN $top/etc/systemd/system; cd $top
printf 'Package: web\\nVersion: {version}\\nArchitecture: all\\nMaintainer: T\\n' >DEBIAN/control
echo 'Description: a server' >>DEBIAN/control
echo /etc/web.conf >DEBIAN/conffiles
echo 'greeting = {version}' >etc/web.conf
cd etc/systemd/system
printf '[Socket]\\nListenStream={port}\\n[Install]\\nWantedBy=all.target\\n' >door.socket
printf '[Service]\\nExecStart=/bin/true\\n' >door.service
printf '[Service]\\nType=exec\\nExecStart={start}\\n[Install]\\nWantedBy=all.target\\n' >web.service
printf '#!/bin/sh\\nsystemctl enable web door.socket\\nsystemctl restart web door.socket\\n:\\n' \\
    >$top/DEBIAN/postinst
chmod 755 $top/DEBIAN/postinst
dpkg-deb -Znone --build $top /run/web.deb && dpkg --force-confold -i /run/web.deb
"""
OWN_CHECK = 'import pytest\n@pytest.mark.check\ndef test_own():\n    """Own."""\n'


def shell(host: Machine, text: str) -> str:
    done = host.run("any", f"set -e\n{text}", timeout_s=BOUND_S)
    assert done.ok, done.stdout + done.stderr
    return done.stdout


def install(host: Machine, version: int, port: int = 8080, start: str = "/bin/sleep 1d") -> None:
    shell(host, INSTALL.format(version=version, port=port, start=start))


@pytest.fixture
def host(tmp_path: Path) -> Iterator[Machine]:
    if not shutil.which("dpkg-deb"):
        pytest.skip("a package is installed by dpkg, which this computer does not have")
    with machine(tmp_path / "disk", sys.base_prefix, sys.prefix, str(ROOT)) as booted:
        shell(booted, OWN_ETC)
        install(booted, 1)
        yield booted


def since(before: HostState, host: Machine) -> HostStateChanges:
    return compare(before, HostStateReader(host, "any", parts=EVERYTHING).read(before))


def test_harmless_upgrade_and_reboot_report_no_regression(host: Machine) -> None:
    shell(host, "echo 'password = hunter2' >>/etc/web.conf; systemd-run --unit=by-hand sleep 1d")
    before = HostStateReader(host, "any", parts=EVERYTHING).read_baseline()
    assert before.unread == {}
    assert "hunter2" not in before.model_dump_json()
    no_journal = "web: its errors: the journal is empty or cannot be read"
    unchanged = HostStateChanges(
        uncompared=("door: port 8080/tcp: it starts on demand", no_journal)
    )
    assert since(before, host).model_copy(update={"compared": {}, "ages": {}}) == unchanged

    install(host, 2)
    host.power_cut()
    host.boot()
    shell(host, OWN_ETC)
    changes = since(before, host)
    assert (changes.lost, changes.unread + changes.pending, changes.rebooted) == (
        (),
        (),
        True,
    )
    assert changes.summary_lines() == (
        "packages upgraded (1): web 1 → 2",
        "your /etc/web.conf was kept; the package's new version is /etc/web.conf.dpkg-dist",
    )


def test_unit_in_a_restart_loop_after_an_upgrade_is_reported_as_a_regression(host: Machine) -> None:
    before = HostStateReader(host, "any", parts=EVERYTHING).read_baseline()
    install(host, 2, start="/bin/false\\nRestart=always\\nRestartSec=50ms\\nStartLimitInterval=0")
    end = time.monotonic() + BOUND_S
    while int(shell(host, "systemctl show -p NRestarts --value web")) < 5:
        assert time.monotonic() < end
        time.sleep(0.1)
    (loss,) = since(before, host).lost
    assert loss.text.startswith("web.service restarts in a loop")


def verify(host: Machine, words: str) -> tuple[int, str]:
    """With a check of its own in place of the hundreds that have their own tests."""
    line = f"{sys.executable} -m blackstart verify localhost --only-own {words}"
    done = host.run("any", f"cd /var/site && PYTHONPATH={ROOT} {line}", timeout_s=BOUND_S + 300)
    return done.exit_code, done.stdout + done.stderr


@pytest.mark.timeout(900)  # a lost port is awaited for the default boot budget
def test_verify_fails_for_what_a_bad_upgrade_has_broken(host: Machine) -> None:
    site = host.disk / "var/site"
    (site / "checks/test_own.py").write_text(OWN_CHECK)
    _, said = verify(host, "--before upgrade")
    assert "do not upgrade yet" in said  # a run of only the own checks is never a GO
    assert "dist-upgrade" not in said
    (file,) = site.glob("reports/verify/before-upgrade/*.json")
    assert (file.stat().st_mode & 0o777, file.parent.stat().st_mode & 0o777) == (0o600, 0o700)

    install(host, 2, port=8081, start="/bin/gone")
    code, said = verify(host, "--after upgrade --json after.json")
    assert code == 1, said
    for text in ("web.service has failed", "--no-remove -y web=1", "web 1 → 2"):
        assert text in said
    (changes,) = json.loads((site / "after.json").read_text())["upgrade"]["hosts"].values()
    assert [item["part"] for item in changes["lost"]] == ["units", "ports"]
    assert changes["files"] == {"/etc/web.conf": "changed"}
