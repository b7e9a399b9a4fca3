"""blackstart's own commands, as messages print them."""

import shlex
import shutil
import subprocess
import sys
from pathlib import Path

import click
import pytest

from blackstart.cli.main import COMMANDS, blackstart
from blackstart.drills.faults.base import manual_command
from blackstart.loader.inventory import parse
from blackstart.reports.drill.allure_program import ALLURE_VERSION, cache_directory
from blackstart.runtime.invocation import (
    TAKEN_BY,
    blackstart_command,
    inventory_file,
    program_command,
    repeating_options,
)
from blackstart.runtime.shipped import PACKAGE
from tests.support.drills.command_line import run


@pytest.mark.parametrize("name", COMMANDS)
def test_the_site_is_named_to_every_command_that_takes_it(name):
    command = blackstart.get_command(click.Context(blackstart), name)
    leaves = command.commands.values() if isinstance(command, click.Group) else [command]
    for option, takers in TAKEN_BY.items():
        takes = all(any(f"--{option}" in it.opts for it in leaf.params) for leaf in leaves)
        assert takes == (name in takers), option


def test_a_command_repeats_the_options_of_its_run_as_text():
    with repeating_options(inventory="my site; rm.yaml", drills="records"):
        assert shlex.split(blackstart_command("recover")) == [
            *("blackstart", "recover", "--inventory", "my site; rm.yaml", "--drills", "records")
        ]
        assert blackstart_command("rack up") == "blackstart rack up"
    assert blackstart_command("recover") == "blackstart recover"


def test_the_rack_needs_no_name():
    with repeating_options(inventory=PACKAGE / "inventory/rack.yaml", drills="reports/drills"):
        assert (blackstart_command("recover"), inventory_file()) == ("blackstart recover", None)


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("setting", [("PATH", "/usr/bin:/bin"), ("TOX_ENV_DIR", sys.prefix)])
def test_the_program_is_found_by_a_shell_without_its_environment(monkeypatch, setting):
    monkeypatch.setenv(*setting)
    line = f"{program_command()} --version"
    done = subprocess.run(
        ["/bin/sh", "-c", line], env={"PATH": ""}, capture_output=True, check=True
    )
    assert b"version" in done.stdout


SITE = """\
site: lab
domain: lab.example
nodes:
  kvm1: {address: 127.0.0.1, api: libvirt}
guests:
  web: {node: kvm1, address: 127.0.0.2, mac: "52:54:00:00:00:02"}
"""


@pytest.fixture
def home(tmp_path: Path) -> Path:
    (tmp_path / "lab.yaml").write_text(f"{SITE}ssh:\n  known_hosts: file:{tmp_path}/known_hosts\n")
    (tmp_path / "known_hosts").touch()
    return tmp_path


@pytest.mark.extended
def test_a_drill_asks_once_for_the_consent_to_its_own_fault(home, monkeypatch):
    # Record a failed installation of Allure, so that the drill does not download it.
    monkeypatch.setenv("XDG_CACHE_HOME", str(home / "cache"))
    cache_directory().mkdir(parents=True)
    (cache_directory() / f"allure-{ALLURE_VERSION}.failed").write_text("offline")
    ran = run(home, "blackstart", "drill", "--inventory=lab.yaml", "--arm=lab", "-k", "guest_stop")
    assert ran.code == 3, ran.said
    assert ran.said.count("inventory allow web guest-stop") == 1, ran.said
    assert "reboot" not in ran.said
    assert "ERROR" not in ran.said


@pytest.mark.extended
def test_a_journal_names_its_inventory_for_every_directory(home):
    ran = run(home, "blackstart", "drill", "--inventory=lab.yaml", "--simulated")
    assert str(home / "lab.yaml") in (ran.drills[0] / "journal.jsonl").read_text()


@pytest.mark.skipif(not shutil.which("ssh"), reason="no ssh: apt install openssh-client")
def test_a_rescue_command_logs_in_as_the_inventory_does(tmp_path):
    (key := tmp_path / "my key").touch()
    login = f"{{port: 2222, key: 'file:{key}', known_hosts: 'file:/etc/keys', host_key_alias: one}}"
    _, *words = shlex.split(
        manual_command(parse(f"{SITE}ssh: {login}", "lab.yaml"), "kvm1", "true")
    )
    settings = subprocess.check_output(["ssh", "-G", "-F", "none", *words], text=True)
    wanted = {
        "port 2222",
        f"identityfile {key}",
        "userknownhostsfile /etc/keys",
        "hostkeyalias one",
    }
    assert wanted <= set(settings.splitlines())
