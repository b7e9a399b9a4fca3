"""The runner rejects harmful lines, which these tests substitute for the printed ones."""

from dataclasses import replace

import pytest

from blackstart.model.repairs.files import backup_command
from blackstart.model.repairs.units import ENABLE_LINGER, ENABLE_SERVICE
from tests.fixes.case import Case, Group, Loss
from tests.fixes.runner import GroupRunner
from tests.support.machines.debian.host import debian_host

WIKI = Case(
    name="wiki",
    kinds=[ENABLE_SERVICE],
    setup="serve wiki 8080",
    breaks_later="systemctl disable wiki",
    finding=Loss("wiki.service"),
    request="get home:8080",
)
GROUP = Group(name="harmful", cases=[WIKI], setup="serve photos 8081")


@pytest.fixture
def host(tmp_path, monkeypatch):
    monkeypatch.setattr("tests.fixes.runner.RECOVERY_TIMEOUT_S", 3)
    with debian_host(tmp_path) as host:
        yield host


def headlines(problems):
    return [problem.splitlines()[0] for problem in problems]


def test_rejects_a_line_whose_harm_appears_after_the_reboot(host):
    class HarmfulRunner(GroupRunner):
        def paste_twice(self, case, line):
            super().paste_twice(case, "systemctl start wiki && systemctl disable photos")

    group = replace(GROUP, cases=[replace(WIKI, kinds=[ENABLE_SERVICE, ENABLE_LINGER])])
    problems = HarmfulRunner(host, group).run()
    assert set(headlines(problems)) == {
        "wiki: the fix has the kinds ['enable-service']",
        "wiki: the request fails after the reboot",
        "wiki: the finding remains after the reboot",
        "harmful: something else is lost",
    }
    assert any("photos.service" in problem for problem in problems)


def test_rejects_a_line_that_cuts_off_new_logins(host):
    line = "iptables -A INPUT -p tcp --syn --dport 22 -j REJECT"
    with pytest.raises(AssertionError, match="no login after the first paste"):
        GroupRunner(host, GROUP).paste_twice(WIKI, line)


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("mkdir /srv/wiki", ["wiki: the second paste fails"]),
        ("echo >/etc/motd", ["wiki: /etc/motd is edited without a copy"]),
        ("echo >>/etc/wiki", ["wiki: the second paste changes /etc/wiki again"]),
        (f"{backup_command('/etc/motd')} && echo >/etc/motd", []),
    ],
    ids=["fails-when-repeated", "no-copy", "appends-twice", "careful"],
)
def test_requires_a_repeatable_line_that_copies_what_it_edits(host, line, expected):
    runner = GroupRunner(host, GROUP)
    runner.paste_twice(WIKI, line)
    assert headlines(runner.problems) == expected


def test_reboot_keeps_only_the_disk(host):
    boot_id = host.ssh("cat /proc/sys/kernel/random/boot_id").check()
    host.ssh("touch /etc/kept; nft add table inet unsaved; sysctl net.ipv4.ip_forward=1").check()
    host.reboot()
    assert host.ssh("cat /proc/sys/kernel/random/boot_id").check() != boot_id
    state = host.ssh("ls /etc/kept; nft list ruleset; sysctl -n net.ipv4.ip_forward").check()
    assert state.split() == ["/etc/kept", "0"]


def test_only_network_sysctls_are_writable(host):
    for run in (host.console, host.client):
        assert run("findmnt -no OPTIONS -T /proc/sys/vm").check().startswith("ro,")


def test_closing_the_host_removes_its_control_group(tmp_path):
    with debian_host(tmp_path) as host:
        assert host.cgroup.exists()
    assert not host.cgroup.exists()
