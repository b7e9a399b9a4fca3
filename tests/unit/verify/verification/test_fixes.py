"""Fixes can be pasted by a sudo user."""

import pytest

from blackstart.drivers.sections import NOT_REACHED, ScriptSectionOutput
from blackstart.errors import TimedOut
from blackstart.model.results.finding import Severity
from blackstart.model.results.verdict import Verdict
from blackstart.model.values.observed import unknown_fact
from blackstart.verify.verification.fixes import with_sudo
from tests.support.verify.scripted_host import finding


@pytest.mark.parametrize(
    "expected",
    [
        "sudo systemctl enable a.service; sudo docker update --restart=no b",
        "correct the unit's file, then: sudo systemctl daemon-reload",
        "sudo mount '/srv/a; zfs b', and find out why: sudo journalctl -b -u '*.mount'",
        "cd /srv && sudo docker compose up -d",
        "systemctl --user enable a",
        "mount the share; install the interpreter",
        "blackstart recover",
    ],
)
def test_sudo_is_added_to_the_commands_in_a_suggested_fix_but_not_to_its_prose(expected):
    assert with_sudo(expected.replace("sudo ", "")) == with_sudo(expected) == expected


def test_suggested_fix_with_sudo_also_runs_its_shell_redirection_as_root():
    assert with_sudo("echo a=1 >>/etc/b") == "echo a=1 | sudo tee -a /etc/b"
    assert with_sudo("iptables-save >/etc/b") == "sudo sh -c 'iptables-save >/etc/b'"


@pytest.mark.parametrize(("user", "prefix"), [("root", ""), ("admin", "sudo ")])
def test_suggested_fix_has_sudo_only_for_a_non_root_ssh_user(home, user, prefix):
    home.declare(ssh={"user": user})
    home.more = [finding("enabled", Verdict.FAIL, "it is off", fix="systemctl enable a")]
    assert f"fix: {prefix}systemctl enable a" in home.run("verify").output


def test_verify_groups_ssh_timeouts_of_one_host_and_suggests_longer_timeouts(home):
    on_host = TimedOut("any wording")
    on_host.host = "nas"
    facts = {
        "a": unknown_fact("ssh nas", TimedOut("any wording")),
        "b": ScriptSectionOutput(error=NOT_REACHED).unknown_fact("ssh nas: lsblk"),
        "c": unknown_fact("api GET cluster/status", on_host),
        "e": unknown_fact("ssh other: df", TimedOut("late")),
        "f": unknown_fact("api GET nodes", "no answer within 4 s"),
        "d": ScriptSectionOutput(error="exit 1: the command timed out").unknown_fact(
            "ssh nas: lsblk"
        ),
    }
    home.more = [
        finding(check, Verdict.UNPROVEN, fact.error, because=fact.because)
        for check, fact in facts.items()
    ]
    done = home.run("verify")
    assert (done.exit_code, "overloaded: 5 checks unproven" in done.output) == (3, True)
    assert "fix: BLACKSTART_SLOWNESS=16 blackstart verify" in done.output


def test_verify_prints_the_long_fix_of_a_critical_failure_in_full_despite_many_warnings(home):
    fix = "systemctl enable " + "some-unit.service " * 20
    home.more = [finding("long", Verdict.FAIL, "it is off", fix=fix)]
    home.more += (
        finding(f"w{it}", Verdict.FAIL, "word " * 50, severity=Severity.WARNING) for it in range(5)
    )
    assert f"fix: {fix.strip()}" in home.run("verify").output
