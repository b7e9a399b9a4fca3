"""Fixes are shell lines that do what they say, for root and for a sudo user."""

import os
import subprocess

import pytest

from blackstart.checking.configuration import config_error_fix
from blackstart.checking.fixes import (
    append_lines_command,
    edit_file_command,
    join_fixes,
    with_shell_comment,
)
from blackstart.checking.interfaces import persist_address_fix
from blackstart.model.hosts.services import ServiceWithChangedFiles
from blackstart.verify.verification.fixes import with_sudo
from tests.support.checks.host_boots import well
from tests.support.invariants.drill_evidence import seen

EDIT = "${EDITOR:-vi}"


@pytest.fixture(params=[str, with_sudo], ids=["root", "sudo"])
def paste(request, tmp_path):
    """Run a fix in a shell whose editor and systemctl print their arguments."""
    for name, body in {"sudo": 'exec "$@"', "systemctl": 'echo systemctl "$@"'}.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{body}\n")
        (tmp_path / name).chmod(0o755)
    environment = {"PATH": f"{tmp_path}:{os.environ['PATH']}", "EDITOR": "echo"}

    def run(fix):
        command = ["sh", "-c", request.param(fix)]
        return subprocess.check_output(command, env=environment, text=True, cwd=tmp_path)

    return run


def test_suggested_fix_pasted_into_a_shell_runs_its_commands_but_not_its_comments(paste):
    fixes = [
        edit_file_command("/a  # b", "it's $(wrong)\ntouch x", then="systemctl daemon-reload"),
        with_shell_comment("echo second", "then: echo third"),
    ]
    assert paste(join_fixes(fixes * 2)) == "/a  # b\nsystemctl daemon-reload\nsecond\n"


def test_fix_that_appends_to_a_file_adds_a_missing_final_newline_first(paste, tmp_path):
    file = tmp_path / "a b"
    file.write_text("last")
    paste(append_lines_command(str(file), "[Unit]", "A='%s' > b"))
    assert file.read_text() == "last\n[Unit]\nA='%s' > b\n"


@pytest.mark.parametrize(
    ("unit", "message", "command"),
    [
        ("nginx", '[emerg] invalid "root" in /etc/nginx/home:6', f"{EDIT} +6 /etc/nginx/home"),
        ("ssh", "/etc/ssh/sshd_config: line 9: Bad option", f"{EDIT} +9 /etc/ssh/sshd_config"),
        ("ssh", "/etc/ssh/sshd_config: terminating", f"{EDIT} /etc/ssh/sshd_config"),
        ("redis", "line 22 of /etc/redis.conf: Bad directive", f"{EDIT} +22 /etc/redis.conf"),
        (
            "nftables",
            "/etc/nftables.conf:10:24-28: Error: syntax error",
            f"{EDIT} +10 /etc/nftables.conf && nft -c -f /etc/nftables.conf",
        ),
        ("nginx", 'cannot load "/etc/a.pem": No such file', "grep -rnsF /etc/a.pem /etc"),
        ("mqtt", "its user mqtt cannot read /etc/k, which only root can read", "ls -lL /etc/k"),
        ("mqtt", "its user cannot read /etc/k", "namei -l /etc/k"),
        ("edited", 'invalid value for "size"', f"{EDIT} /etc/edited.conf"),
        ("other", 'invalid value for "size"', "systemctl cat other.service"),
    ],
)
def test_fix_for_a_service_config_error_opens_the_file_in_an_editor_and_restarts_nothing(
    unit, message, command
):
    files = ("/etc/key.pem", "/etc/edited.conf", "/usr/bin/edited")
    changed = seen((ServiceWithChangedFiles(unit="edited.service", files=files),), "find")
    facts = well().model_copy(update={"services_changed_since_start": changed})
    assert config_error_fix(f"{unit}.service", message, facts).partition("  # ")[0] == command


@pytest.mark.parametrize(
    ("stanza", "expected"),
    [
        ({"ifupdown2": False}, "its own auto line"),
        ({"ifupdown2": True}, f"{EDIT} +"),
    ],
)
def test_fix_for_a_non_persistent_ip_opens_the_configuration_of_the_right_nic(stanza, expected):
    facts = well()
    first = next(it for it in facts.ifupdown_interfaces.value if it.name != "lo").model_copy(
        update=stanza
    )
    facts = facts.model_copy(update={"ifupdown_interfaces": seen((first,), "ifupdown")})
    assert expected in persist_address_fix(f"192.0.2.53/24 on {first.name}", facts)
