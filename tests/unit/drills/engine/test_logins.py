"""A server that has rebooted itself must still admit the logins that it admitted before."""

from types import SimpleNamespace

import pytest

from blackstart.drills.engine.own_reboot import logins
from blackstart.drivers.sections import ScriptSectionOutput
from blackstart.observe.collect.host.boot import parse_boot_facts
from tests.support.checks.host_boots import answers

LOGIN = (
    "login ann 192.0.2.1 192.0.2.1 192.0.2.10 22",
    "config listenaddress 0.0.0.0:22",
    "keys usable /k",
)


@pytest.mark.parametrize(
    ("output", "verdicts"),
    [
        (LOGIN, ["pass"]),
        ((*LOGIN, "config allowusers olduser"), ["fail"]),
        (("invalid",), ["unproven"]),
        ((), []),
    ],
)
def test_settings_after_the_boot_decide(monkeypatch, output, verdicts):
    facts = parse_boot_facts("nas", answers() | {"ssh_login": ScriptSectionOutput(output)})
    monkeypatch.setattr(logins, "collect_boot_facts", lambda *_, **__: facts)
    drill = SimpleNamespace(site=SimpleNamespace(runner=None), log=SimpleNamespace(notice=print))
    comparer = logins.LoginComparer(drill, ["ann 192.0.2.1 192.0.2.10 22 publickey"])

    results = comparer.judge(SimpleNamespace(target="nas"))

    assert [result.verdict for result in results] == verdicts
