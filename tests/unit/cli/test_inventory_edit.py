"""``blackstart inventory allow`` and ``sudo-password`` change one setting of one host."""

import os
import re
import shlex
import stat
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from datetime import date
from functools import partial
from unittest.mock import Mock

import click
import pytest
from click.testing import CliRunner

from blackstart.cli.discover_merge import add_entries
from blackstart.cli.inventory import inventory
from blackstart.cli.inventory_edit import allow
from blackstart.cli.inventory_file import change_file
from blackstart.connect.access import SudoLogin
from blackstart.drivers.base import CommandResult
from blackstart.drivers.sudo import SudoSession
from blackstart.errors import BlackstartError, UsageError
from blackstart.loader.inventory import load, parse
from blackstart.model.site.consent_hint import accept_command, consent_command
from blackstart.runtime.invocation import repeating_options
from tests.support.drills import command_line
from tests.support.guards.allow import run_printed_commands
from tests.support.paths import ROOT

SITE = """\
site: home  # mine
domain: home.test
ssh: {user: anna, port: 2222}
nodes:
  nas:
    address: 192.0.2.10
    role: nas
    may_break: &usual
      service-stop:
        until: '2020-01-01'  # ask first
        reason: upgrades
        max_duration: 30s  # no longer
        units: [smbd]
        exclude_units: [db]
  web:
    address: 192.0.2.11
    may_break: *usual
  app:
    address: 192.0.2.12
    ssh:
      user: ben
guests:
  vm: {node: web, vmid: 100, kind: qemu, mac: "02:00:00:00:00:20", address: 192.0.2.20, ssh: true}
"""
ALONE = SITE.replace(" &usual", "").replace("    may_break: *usual\n", "")
UNTIL = ("--until", "2099-12-31")
PASSWORD = "correct horse"


@pytest.fixture
def file(tmp_path):
    path = tmp_path / "my site.yaml"
    path.write_text(SITE)
    return path


def run(file, *arguments, stdin=None):
    arguments = [*arguments, "--inventory", str(file)]
    return CliRunner().invoke(inventory, arguments, stdin, catch_exceptions=False).stdout


def test_new_consent_is_added_and_shown(file):
    output = run(file, "allow", "app", "reboot", *UNTIL)
    added = "    may_break:\n      reboot: {until: 2099-12-31}\n"
    assert file.read_text() == SITE.replace("guests:", f"{added}guests:")
    assert output.endswith("+    may_break:\n+      reboot: {until: 2099-12-31}\n")
    assert "already has this" in run(file, "allow", "app", "reboot", *UNTIL)


@pytest.mark.parametrize("codec", ["utf-8", "utf-16-le", "utf-16-be"])
def test_renewal_changes_only_the_bytes_of_the_date(file, codec):
    text = "\ufeff" + ALONE.replace("\n", "\r\n")
    file.write_bytes(text.encode(codec))
    run(file, "allow", "nas", "service-stop", *UNTIL)
    assert file.read_bytes() == text.replace("2020-01-01", "2099-12-31").encode(codec)


@pytest.mark.parametrize(("host", "other"), [("nas", "web"), ("web", "nas")])
def test_host_that_shares_an_anchor_keeps_its_consent(file, host, other):
    before = load(file).may_break(other)
    run(file, "allow", host, "service-stop", *UNTIL)
    assert load(file).may_break(other) == before
    renewed = before["service-stop"].model_copy(update={"until": date(2099, 12, 31)})
    assert load(file).may_break(host) == {"service-stop": renewed}


def test_lists_only_gain_the_given_names(file):
    file.write_text(ALONE.replace("2020", "2098"))
    options = ("--units", "smbd,cups", "--units", "7zip", "--set", "max_duration=5m")
    run(file, "allow", "nas", "service-stop", "--until", "2099-12-31", *options)
    expected = ALONE.replace("2020-01-01", "2099-12-31").replace("30s", "5m")
    assert file.read_text() == expected.replace("[smbd]", "[smbd, cups, 7zip]")


@pytest.mark.parametrize("units", ["all", "[all, smbd]", "[smbd]"])
def test_expired_units_are_not_renewed_with_others(file, units):
    file.write_text(ALONE.replace("[smbd]", units))
    run(file, "allow", "nas", "service-stop", *UNTIL, "--units", "redis", "--units", "cups")
    consent = load(file).may_break("nas")["service-stop"]
    assert (consent.units, consent.exclude_units) == (("redis", "cups"), ("db",))


def test_consent_for_all_units_is_not_extended_with_one_of_them(file):
    file.write_text(ALONE.replace("[smbd]", "all").replace("2020", "2098"))
    with pytest.raises(UsageError, match="beyond 2098-01-01"):
        run(file, "allow", "nas", "service-stop", *UNTIL, "--units", "redis")
    run(file, "allow", "nas", "service-stop", "--until", "2098-01-01", "--units", "redis")
    run(file, "allow", "nas", "service-stop", *UNTIL, "--units", "all", "--units", "cups")
    assert load(file).may_break("nas")["service-stop"].units == ("all", "redis", "cups")


def add_consent(file, host):
    click.Context(allow).invoke(
        allow, host=host, fault="reboot", until=UNTIL[1], inventory_file=str(file)
    )


def merge_node(file, name):
    add_entries(file, {("nodes",): {name: {"address": "192.0.2.13"}}})


@pytest.mark.parametrize(("edit", "host"), [(add_consent, "web"), (merge_node, "new")])
def test_simultaneous_edits_are_all_kept(file, monkeypatch, edit, host):
    monkeypatch.setattr(os, "fsync", lambda _: time.sleep(0.2))
    with ThreadPoolExecutor() as pool:
        edits = [pool.submit(add_consent, file, "app"), pool.submit(edit, file, host)]
    assert [future.exception() for future in edits] == [None, None]
    site = load(file)
    assert "reboot" in site.may_break("app")
    assert "new" in site.nodes or "reboot" in site.may_break("web")


@pytest.mark.parametrize(("edit", "host"), [(add_consent, "app"), (merge_node, "new")])
def test_file_of_another_group_is_changed_in_place(file, monkeypatch, edit, host):
    monkeypatch.setattr(os, "fchown", Mock(side_effect=PermissionError))
    copy = file.with_name("hard link")
    copy.hardlink_to(file)
    edit(file, host)
    assert load(copy) == load(file) != parse(SITE, "")
    assert not list(file.parent.glob("*.yaml.*"))


def test_new_service_consent_without_units_gets_a_warning(file):
    assert "may break any unit" in run(file, "allow", "app", "service-kill", *UNTIL)
    assert "any unit" not in run(file, "allow", "app", "service-stop", *UNTIL, "--units", "cups")


def test_mode_owner_and_symlink_are_kept(file):
    link = file.with_name("link.yaml")
    link.symlink_to(file)
    file.chmod(0o640)
    owner = (1234, 1235) if os.geteuid() == 0 else (os.getuid(), os.getgid())
    os.chown(file, *owner)
    run(link, "allow", "app", "reboot", *UNTIL)
    status = file.stat()
    assert (stat.S_IMODE(status.st_mode), status.st_uid, status.st_gid) == (0o640, *owner)
    assert link.is_symlink()
    assert "reboot" in load(file).may_break("app")
    assert not list(file.parent.glob("*.yaml.*"))


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ("naz reboot --until 2099-12-31", "did you mean 'nas'"),
        ("nas rebot --until 2099-12-31", "did you mean 'reboot'"),
        ("nas reboot --until 2020-01-01", "is in the past"),
        ("nas reboot --until 31.12.2099", "write YYYY-MM-DD"),
        ("vm reboot --until 2099-12-31", "reboot applies to a node"),
        ("nas power-cut --until 2099-12-31", "needs a BMC"),
        ("nas reboot --until 2099-12-31 --units cups", "`units:` does not apply to reboot"),
        ("nas service-stop --until 2099-12-31 --units db", "db is in both"),
        ("nas service-stop --until 2099-12-31 --units a;b", "not the name of a unit"),
        ("nas service-stop --until 2099-12-31 --set duration=5m", "did you mean 'max_duration'"),
        ("nas service-stop --until 2099-12-31 --set max_duration=2h", "from 1s to 1h"),
        ("nas service-stop --until 2099-12-31 --set reason", "needs a value"),
    ],
)
def test_invalid_consent_changes_nothing(file, arguments, message):
    with pytest.raises(UsageError, match=message):
        run(file, "allow", *arguments.split())
    assert file.read_text() == SITE


def test_read_only_file_gets_the_line_to_add(file):
    file.chmod(0o444)
    line = "reboot: {until: 2099-12-31}  # under nodes.app.may_break"
    with pytest.raises(UsageError, match=f"(?s)read-only.*{re.escape(line)}"):
        run(file, "allow", "app", "reboot", *UNTIL)
    assert file.read_text() == SITE


def test_shipped_inventory_is_not_edited(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with pytest.raises(UsageError, match="is part of blackstart"):
        run("inventory/example-homelab.yaml", "allow", "missing", "reboot", *UNTIL)


@pytest.mark.parametrize(
    ("fault", "values", "expected"),
    [
        ("reboot", {}, {}),
        ("lease-renewal", {"after_restart": True}, {"after_restart": True}),
        ("nas-cut-off", {"pods": True}, {"pods": True}),
        ("nas-block", {"protocols": ("nfs", "smb")}, {"protocols": ("nfs", "smb")}),
        ("memory", {"duration": 300.0, "share": 85.0}, {"max_duration": 300, "max_share": 85}),
        (
            "service-stop",
            {"duration": 10.0, "units": ("null", "smbd", r"a\x2db@1")},
            {"max_duration": 30, "units": ("null", "smbd", r"a\x2db@1"), "exclude_units": ("db",)},
        ),
    ],
)
def test_suggested_command_gives_the_consent_for_a_year(file, fault, values, expected):
    with repeating_options(inventory=file):
        command = consent_command(load(file), "nas", fault, values, date(2098, 3, 1))
    run_printed_commands(command)
    consent = load(file).may_break("nas")[fault]
    assert consent.until == date(2099, 3, 1)
    assert {key: getattr(consent, key) for key in expected} == expected


@pytest.mark.parametrize(
    ("values", "options"),
    [({"duration": 60.0}, "2020-01-01 --set max_duration=1m"), ({}, "2020-12-30")],
)
def test_valid_consent_is_either_extended_or_renewed(file, values, options):
    command = consent_command(load(file), "nas", "service-stop", values, date(2019, 12, 31))
    assert command.endswith(f" inventory allow nas service-stop --until {options}")


@pytest.mark.extended
def test_custom_fault_can_be_allowed(tmp_path):
    assert command_line.run(tmp_path, "blackstart", "init").code == 0
    arguments = ("inventory", "allow", "app", "hidden-page", "--until", "2098-01-01")
    result = command_line.run(tmp_path, "blackstart", *arguments, "--inventory=inventory/site.yaml")
    assert "+      hidden-page: {until: 2098-01-01}  # the custom fault" in result.said


def test_only_these_commands_edit_an_inventory():
    files = (ROOT / "blackstart").rglob("*.py")
    editors = {file.name for file in files if "loader.edit import" in file.read_text()}
    assert editors == {"inventory_file.py", "discover.py"}  # discover sets only the site's name


@pytest.fixture
def secrets(tmp_path, monkeypatch):
    """Replace each host with one whose sudo wants ``PASSWORD``; return the private directory."""

    def sudo(_command, _timeout_s, stdin):
        if stdin == f"{PASSWORD}\n":
            return CommandResult(0, "sudo\n", "")
        return CommandResult(1, "", "sudo: a password is required")

    @contextmanager
    def login(_inventory, host):
        session = SudoSession()
        yield SudoLogin(host, "anna", host, session, partial(session.privilege, sudo))

    monkeypatch.setattr("blackstart.cli.inventory_edit.fresh_sudo_login", login)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    return tmp_path / "state/blackstart/sudo"


@pytest.mark.parametrize("host", ["nas", "app", "vm"])
def test_sudo_password_is_the_only_change_to_any_login(file, secrets, host):
    before = load(file)
    output = run(file, "sudo-password", host, stdin=f"{PASSWORD}\n")
    (secret,) = secrets.iterdir()
    assert secret.read_text() == f"{PASSWORD}\n"
    assert [stat.S_IMODE(path.stat().st_mode) for path in (secrets, secret)] == [0o700, 0o600]
    assert PASSWORD not in output + file.read_text()
    for name in ("nas", "web", "app", "vm"):
        update = {"sudo_password": f"file:{secret}"} if name == host else {}
        expected = before.ssh_of(name).model_dump() | update
        assert load(file).ssh_of(name).model_dump() == expected


@pytest.mark.parametrize(
    ("stdin", "message"), [("wrong\n", "sudo rejects"), ("", "no password"), ("ab\n", "at least 4")]
)
def test_unusable_sudo_password_is_not_stored(file, secrets, stdin, message):
    with pytest.raises(BlackstartError, match=message):
        run(file, "sudo-password", "nas", stdin=stdin)
    assert (secrets.exists(), file.read_text()) == (False, SITE)


def test_root_needs_no_sudo_password(file):
    file.write_text(SITE.replace("user: anna", "user: root"))
    assert "needs no sudo password" in run(file, "sudo-password", "nas")


@pytest.mark.parametrize("item", ["/srv/a b", "123", "true", "a\\x2db.mount", "a, b: {c}", "-x"])
def test_printed_command_accepts_an_item_with_special_characters(file, item):
    arguments = shlex.split(accept_command("some_check", "nas", [item]))
    run(file, *arguments[arguments.index("accept") :])
    (entry,) = load(file).accept
    assert (entry.check, entry.target, entry.item) == ("some_check", "nas", item)
    assert file.read_text().startswith(SITE)


def test_entry_is_renewed_in_place_and_the_others_keep_their_comments(file):
    others = "  - path: hosts/nas/units/a  # mine\n    reason: old\n    until: 2020-01-01\n"
    expired = "  - {path: hosts/nas/units/b, reason: old, until: 2020-01-01}\n"
    file.write_text(f"{SITE}tolerate:\n{others}{expired}")
    run(file, "tolerate", "hosts/nas/units/b", "hosts/*", "--reason", "new: yes", *UNTIL)
    entries = [(entry.path, entry.reason, entry.until.year) for entry in load(file).tolerate]
    assert entries == [
        ("hosts/nas/units/a", "old", 2020),
        ("hosts/nas/units/b", "new: yes", 2099),
        ("hosts/*", "new: yes", 2099),
    ]
    assert others in file.read_text()


def test_acceptance_of_an_item_does_not_replace_that_of_another(file):
    for item in ("a", "b", "a"):
        run(file, "accept", "some_check", "nas", f"--item={item}", "--reason=known", *UNTIL)
    assert [entry.item for entry in load(file).accept] == ["a", "b"]


def test_power_returns_is_recorded_and_renewed(file):
    for seen in ("pulled the plug", "set in the firmware"):
        run(file, "power-returns", "app", "--seen", seen, *UNTIL)
        assert load(file).nodes["app"].power_returns.seen == seen


@pytest.mark.parametrize(
    "arguments",
    [
        ("power-returns", "vm", "--seen=yes", *UNTIL),
        ("accept", "Not A Check", "nas", "--reason=known", *UNTIL),
        ("accept", "some_check", "nas", "--reason= ", *UNTIL),
        ("tolerate", "hosts/nas/units/a", "--reason=known", "--until=2020-01-01"),
        ("tolerate", "nowhere/a", "--reason=known", *UNTIL),
    ],
)
def test_invalid_entry_changes_nothing(file, arguments):
    with pytest.raises(UsageError):
        run(file, *arguments)
    assert file.read_text() == SITE


def test_deletion_that_cannot_be_saved_is_described_as_a_deletion(tmp_path):
    content = b"site: home\ndomain: lan\nnodes: {nas: {address: 192.0.2.10}}\nservices: {web: {}}\n"
    with pytest.raises(UsageError, match=r"by hand:\n  delete services\.web$"):
        change_file(tmp_path / "missing/home.yaml", content, {("services", "web"): None})
