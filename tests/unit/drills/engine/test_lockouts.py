"""A lost login is explained by the settings that were saved before the fault."""

from unittest.mock import Mock

import pytest

from blackstart.drills.engine.lockouts import _LockoutReportingRunner, lockout_risks
from blackstart.drills.invariants.came_back import HostStatesAroundFault, judge_unreadable
from blackstart.drivers.ssh.refusals import KeyRefused
from blackstart.model.hosts.access import FirewallRulesFile, SshLoginAfterReboot, SshLoginObstacle
from blackstart.model.hosts.boot import FstabLine, HostBootFacts
from blackstart.model.hosts.network import InterfaceConfig, Nic
from blackstart.model.hosts.storage import FreeSpace
from blackstart.model.values.observed import Observed, unknown_record
from blackstart.observe.hoststate.model import FailedCheck
from tests.support.states.host_states import state


def facts(**known):
    unknown = unknown_record(HostBootFacts, "test", "not read")
    return unknown.model_copy(
        update={name: Observed(source="test", value=it) for name, it in known.items()}
    )


def interface(name):
    stanza = InterfaceConfig.model_construct(
        file="/etc/network/interfaces", line=3, name=name, auto=True
    )
    return {"ifupdown_interfaces": (stanza,), "nics": (Nic.model_construct(name="eth0"),)}


def mount(*options):
    place = {"file": "/etc/fstab", "line": 2, "fstype": "tmpfs"}
    return {"fstab": (FstabLine.model_construct(path="/srv", options=options, **place),)}


OBSTACLE = SshLoginObstacle(problem="root may not log in", setting="PermitRootLogin")
RISKS = {
    "ssh.service rejects its configuration: bad option": {
        "config_errors": {"ssh.service": "bad option"}
    },
    "the file system of / was full": {
        "free_space": (FreeSpace(path="/", size=1 << 30, free=0, inodes=0, inodes_free=0),)
    },
    "root may not log in": {
        "ssh_login_after_reboot": SshLoginAfterReboot(state="checked", obstacles=(OBSTACLE,))
    },
    "in /etc/nftables.conf block tcp/22": {
        "saved_firewalls": (FirewallRulesFile(file="/etc/nftables.conf", blocked=("tcp/22",)),)
    },
    "configures enp3s0, which does not exist": interface("enp3s0"),
    "the required mount /srv has the invalid option defualts": mount("defualts"),
}


@pytest.mark.parametrize("text", RISKS)
def test_failed_ssh_login_after_a_fault_names_the_setting_that_caused_the_lockout(text):
    record = HostStatesAroundFault(
        state(), error="refused", lockout_risks=[*lockout_risks(facts(**RISKS[text]))]
    )
    (judgement,), _ = judge_unreadable("box", record, twin=False)
    assert text in judgement.reason


@pytest.mark.parametrize(
    "known",
    [
        {},
        {"config_errors": {"nginx.service": "typo"}},
        interface("eth0"),
        mount("defualts", "nofail"),
    ],
)
def test_setting_that_cannot_affect_ssh_is_not_listed_as_a_lockout_risk(known):
    assert [*lockout_risks(facts(**known))] == []


def predicted_state():
    check = FailedCheck(name="ssh_login_survives_a_reboot", problem="no key", fix="add the key")
    return state().model_copy(update={"failed_checks": (check,)})


def test_refused_login_after_a_fault_repeats_the_prediction():
    record = HostStatesAroundFault(predicted_state(), error="refused", refused_user="root")
    (judgement,), _ = judge_unreadable("box", record, twin=False)
    assert "ssh_login_survives_a_reboot had failed: no key" in judgement.reason
    assert judgement.fix == "log in on the console of box: add the key; then reboot"


def test_lasting_refusal_is_reported_once_while_the_drill_waits():
    error = KeyRefused("refused")
    notices = []
    refusing = Mock(run=Mock(side_effect=error))
    runner = _LockoutReportingRunner(refusing, {"box": predicted_state()}, notices.append)
    counts = []
    for error.attempts in (1, 2, 3, 4):
        with pytest.raises(KeyRefused):
            runner.run("box", "true", timeout_s=1)
        counts.append(len(notices))
    assert counts == [0, 0, 1, 1]
    assert "console of box: add the key" in notices[0]
