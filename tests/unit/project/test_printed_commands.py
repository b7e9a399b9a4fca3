"""Every command that the code can print is one that its program takes.

``tests/looks/test_hosts.py`` holds each advice against the host for which it is given, and
``tests/contract/test_fixes.py`` the options against the vendors' schemas.
"""

import re
import shutil
import subprocess

import click
import pytest

from blackstart.cli.main import COMMANDS, blackstart
from tests.support.checks.host_boots import but
from tests.support.common.printed_commands import CHANGES, HOLE, OWN, commands, texts, useless

pytestmark = pytest.mark.extended


def given(*tools):
    found = [(at, it) for at, text in texts() for it in commands(text) if it.tool in tools]
    assert found
    return found


MENTIONS = (
    *("Get started:", "# Written by", "Time for the blackstart drill", "Also write the findings"),
    *("has written", "runs only as part of", "lists those with a known address"),
    *("reverted later by", "reverted the fault later", "is still running", "evidence wrote"),
    *("host instead: blackstart verify root@HOST", "host: blackstart verify root@HOST"),
    *("to simulate outages of your site", "verify --before reboot:§, then reboot"),
    "#   blackstart inventory allow",
    "evidence verify pack.zip",  # for an auditor, who has no site
)
"""Texts that speak of a command, and do not send anyone to it from here."""


def test_no_text_names_a_command_of_ours_without_its_site():
    bare = re.compile(rf"(?<![@\w/])blackstart (?!rack$)({'|'.join(COMMANDS)})\b")
    wrong = [
        f"{at}: {text}"
        for at, text in texts()
        if bare.search(text) and not any(it in text for it in MENTIONS)
    ]
    assert not wrong, "take it from blackstart.runtime.invocation.blackstart_command"


def test_our_commands_and_their_options_exist():
    for at, printed in given(OWN):
        command, words = blackstart, list(printed.words)
        if words[0] == HOLE:
            continue
        while isinstance(command, click.Group):
            command = command.get_command(click.Context(command), words.pop(0))
            assert command is not None, f"{at}: {printed}"
        own = words[: words.index("--")] if "--" in words else words
        known = {name for it in command.params for name in it.opts} | {"--help"}
        known |= {"--plan", "-k"} if command.name == "drill" else set()  # they go to pytest
        assert {it for it in own if it.startswith("-")} <= known, f"{at}: {printed}"


OPERANDS = {
    "systemctl": {
        0: "daemon-reload daemon-reexec reboot is-system-running get-default show status list-jobs "
        "list-units list-unit-files list-timers",
        1: "enable disable reenable mask unmask start stop restart edit cat is-active is-enabled "
        "reload reset-failed set-default clean kill",
        2: "add-wants",
    },
    "virsh": {
        0: "list",
        1: "start resume edit dumpxml define autostart net-start net-autostart pool-autostart",
    },
    "pvecm": {0: "status updatecerts", 1: "qdevice expected"},
    "ha-manager": {0: "status", 1: "set remove crm-command", 2: "migrate"},
    "pvenode": {2: "acme"},
}
"""The verbs of each tool by the least number of their operands, from its manual."""
SENTENCES = ("virsh on ", "virsh is ", "systemctl \\s")
SENTENCES += ("systemctl lists ", "systemctl does not ", "systemctl described ")
SOURCES = {"virsh dumpxml", "virsh dominfo"}
"""Where a fact was read."""


def test_other_programs_get_a_verb_of_theirs_and_its_operands():
    wrong = []
    for at, command in given(*OPERANDS):
        verb, *operands = command.plain or [HOLE]
        least = [n for n, verbs in OPERANDS[command.tool].items() if verb in verbs.split()]
        if str(command).startswith(SENTENCES) or str(command) in SOURCES:
            continue
        if HOLE not in verb and (not least or len(operands) < least[0]):
            wrong.append(f"{at}: {command}")
    assert not wrong, "\n".join(wrong)


@pytest.mark.skipif(not shutil.which("systemctl"), reason="no systemctl: apt install systemd")
@pytest.mark.parametrize("verb", CHANGES)
@pytest.mark.parametrize("state", ["enabled", "disabled", "static", "masked"])
def test_systemctl_changes_the_states_that_advice_is_held_against(tmp_path, verb, state):
    def systemctl(word):
        words = ["systemctl", f"--root={tmp_path}", word, "web.service"]
        return subprocess.run(words, capture_output=True, text=True, check=False).stdout.strip()

    unit = tmp_path / "usr/lib/systemd/system/web.service"
    unit.parent.mkdir(parents=True)
    install = "" if state == "static" else "[Install]\nWantedBy=multi-user.target\n"
    unit.write_text(f"[Service]\nExecStart=/bin/true\n{install}")
    systemctl({"enabled": "enable", "masked": "mask"}.get(state, "disable"))
    assert systemctl("is-enabled") == state
    systemctl(verb)
    assert (systemctl("is-enabled") != state) == (state in CHANGES[verb])


@pytest.mark.parametrize(
    ("state", "helps"),
    [("disabled", True), ("static", False), ("enabled", False), ("masked", False)],
)
def test_advice_that_changes_nothing_is_found(state, helps):
    facts = but(unit_file_states={"rpc-statd.service": state})
    assert any(useless("run: systemctl enable rpc-statd.service", facts)) != helps
