"""A declared service is removed only if its definition is gone. The real scripts run here."""

import json
import os
import subprocess
from dataclasses import dataclass
from pathlib import Path

import pytest

from blackstart.cli import discover_merge
from blackstart.cli.discover_hosts import DiscoveryTarget
from blackstart.drivers.base import CommandResult
from blackstart.loader.edit import set_value
from blackstart.loader.inventory import load, parse
from blackstart.model.site.removed_services import RemovedServices
from blackstart.model.site.ssh_access import SshAccess
from blackstart.model.values.observed import Observed
from blackstart.observe.hoststate.model import (
    ContainerState,
    HostState,
    ListeningPort,
    ListeningPorts,
    RunningContainer,
    SystemdState,
    SystemdUnit,
)
from blackstart.verify.verification.removed_services import find_removed_services

SITE = """\
site: home
domain: home.test
ssh: {{user: anna, sudo_password: "file:/run/password"}}
nodes:
  nas:
    address: 192.0.2.10
    role: host
    may_break:
      reboot: {{until: 2099-01-01}}
      service-kill: {{until: 2099-01-01, units: [notes]}}
      service-stop: {{until: 2099-01-01, units: [notes, apps-whoami-1, ngnix]}}
compose:
  apps:
    host: nas
    directory: {directory}
    services:
    - whoami
    - wiki  # the family's
services:
  notes: {{http: "http://192.0.2.10:8171/"}}
  whoami: {{host: nas, tcp: "192.0.2.10:8182"}}
"""
PROGRAMS = {
    "docker": 'case $* in ps*) cat containers ;; *--services) cat "$STATE/defined" ;; esac',
    "ss": "cat listeners",
    "systemctl": """for unit; do :; done; case $* in
        *docker.service*) ;;
        show*) grep -qx "${unit%.service}" units && echo loaded || echo not-found ;;
        *) exit 3 ;;
        esac""",
}
EARLIER = HostState(
    units=Observed(
        source="ssh",
        value=SystemdState(
            state="running", units={"notes.service": SystemdUnit(active="active", sub="running")}
        ),
    ),
    ports=Observed(
        source="ssh",
        value=ListeningPorts(listeners={"8171/tcp": ListeningPort(unit="notes.service")}),
    ),
    containers=Observed(
        source="ssh",
        value={
            "apps/whoami": ContainerState(
                name="apps-whoami-1", image="a", image_id="1", status="running"
            )
        },
    ),
    engines=Observed(
        source="ssh",
        value={
            "apps/whoami": RunningContainer(
                engine="docker",
                name="apps-whoami-1",
                image="a",
                published={"80/tcp": (("", 8182),)},
            )
        },
    ),
)


@dataclass
class Host:
    """Runs scripts with stand-ins for docker, ss and systemctl, which read files in ``path``."""

    path: Path

    def __post_init__(self):
        self.project, self.file = self.path / "srv/apps", self.path / "home.yaml"
        self.project.mkdir(parents=True)
        (self.project / "compose.yaml").touch()
        self.file.write_text(SITE.format(directory=self.project))
        for name, script in PROGRAMS.items():
            (self.path / name).write_text(f"#!/bin/sh\n{script}\n")
            (self.path / name).chmod(0o755)
        drill = self.path / "reports/drills/1"
        drill.mkdir(parents=True)
        subjects = [
            {"name": f"service/{name}", "under": None, "budget_s": 90}
            for name in ("notes", "whoami")
        ]
        begin = {"site": "home", "targets": ["nas"], "subjects": subjects}
        (drill / "journal.jsonl").write_text(json.dumps({"step": "drill.begin", "data": begin}))
        states = {"hosts": {"nas": {"before": EARLIER.model_dump(mode="json")}}}
        (drill / "host-states.json").write_text(json.dumps(states))

    def has(self, running=("wiki",), defined=("wiki",), units=(), ports=()):
        rows = (f"apps-{name}-1|running||{name}|{self.project}|compose.yaml" for name in running)
        listeners = (f"LISTEN 0 5 0.0.0.0:{port} 0.0.0.0:*" for port in ports)
        files = {"containers": rows, "defined": defined, "units": units, "listeners": listeners}
        for name, lines in files.items():
            if lines is not None:
                (self.path / name).write_text("".join(f"{line}\n" for line in lines))
        return find_removed_services(load(self.file), self, self.path / "reports/drills")

    def run(self, _host, script, **_):
        environment = {"PATH": f"{self.path}:{os.environ['PATH']}", "STATE": str(self.path)}
        result = subprocess.run(
            ["sh", "-c", script],
            cwd=self.path,
            env=environment,
            capture_output=True,
            text=True,
            check=False,
        )
        return CommandResult(result.returncode, result.stdout, result.stderr)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        pass


@pytest.fixture
def host(tmp_path):
    return Host(tmp_path)


def test_removed_services_are_found_but_no_misspelled_name(host):
    assert host.has() == RemovedServices(
        compose={"apps": ("whoami",)},
        services=("notes", "whoami"),
        units={"nas": ("apps-whoami-1", "notes")},
    )


@pytest.mark.parametrize("defined", [("wiki", "whoami"), None], ids=["defined", "unreadable"])
def test_service_that_is_only_down_is_not_removed(host, defined):
    assert host.has(defined=defined, units=["notes"]) == RemovedServices()


def test_port_that_another_service_has_taken_stays_declared(host):
    assert host.has(ports=[8171]).services == ("whoami",)


@pytest.mark.parametrize(
    ("command", "is_removed"),
    [
        ("true", False),
        ("mv apps/compose.yaml apps/stack.yml", False),
        ("rm apps/compose.yaml", False),
        ("rm -r apps", False),
        ("rm -r apps; mkdir other", True),
        ("rm apps/compose.yaml; mkdir apps/data", True),
    ],
)
def test_project_without_containers_must_not_look_like_a_missing_disk(host, command, is_removed):
    subprocess.run(["sh", "-c", command], cwd=host.project.parent, check=True)
    assert host.has(running=()).compose == ({"apps": ("whoami", "wiki")} if is_removed else {})


def test_drill_checks_the_rest_and_keeps_the_consents(host):
    declared = load(host.file)
    checked = host.has().subtract_from(declared)
    assert (checked.compose["apps"].services, checked.services) == (("wiki",), {})
    assert checked.nodes == declared.nodes


def test_merge_adopts_both_changes_and_no_consent_grows(host, monkeypatch, capsys):
    host.has()
    monkeypatch.chdir(host.path)
    monkeypatch.setattr(discover_merge, "command_runner", lambda _: host)
    found = set_value(host.file.read_text(), ("compose", "apps", "services"), ["news", "wiki"])

    discover_merge.merge_into_file(host.file, parse(found, ""), load(host.file))

    merged = load(host.file)
    assert (merged.compose["apps"].services, merged.services) == (("wiki", "news"), {})
    consents = {fault: consent.units for fault, consent in merged.may_break("nas").items()}
    assert consents == {"reboot": (), "service-stop": ("ngnix",)}
    assert "    - wiki  # the family's\n" in host.file.read_text()
    assert "whoami" in capsys.readouterr().out.partition("changed")[0]


@pytest.mark.parametrize(
    ("user", "password"), [("anna", "file:/run/password"), ("someone-else", None)]
)
def test_merge_uses_the_stored_sudo_password_of_the_same_login(host, user, password):
    named = DiscoveryTarget("192.0.2.10", "192.0.2.10", SshAccess(user=user))
    (target,) = discover_merge.declared_targets(load(host.file), [named])
    assert target.access.sudo_password == password


def test_merge_does_not_send_the_stored_sudo_password_to_another_port(host):
    named = DiscoveryTarget("192.0.2.10", "192.0.2.10", SshAccess(user="anna", port=2222))
    (target,) = discover_merge.declared_targets(load(host.file), [named])
    assert target.access.sudo_password is None
