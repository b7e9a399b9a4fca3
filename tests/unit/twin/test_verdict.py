"""How boots confirm a loss, and the findings and the decision that follow."""

from dataclasses import replace
from datetime import date
from pathlib import Path
from types import SimpleNamespace

import pytest

from blackstart.cli.verify_twin import TwinOptions, boot_twins, take_twin_options
from blackstart.errors import Unproven, UsageError
from blackstart.model.act import parse_act
from blackstart.model.finding import decide
from blackstart.model.inventory import Inventory
from blackstart.twin.boot import Outcome
from blackstart.twin.findings import findings
from blackstart.twin.loss import BOOTS, CLAIMS, COMPLETE, NO_HARDWARE, NO_NETWORK, SLOW, UNITS, Loss
from blackstart.twin.resources import Resources
from blackstart.twin.trial import boot_until_confirmed
from tests.unit.twin import parts
from tests.unit.twin.states import SITE

NGINX, APACHE, CRON = (Loss(UNITS, it, f"{it} has failed") for it in ("nginx", "apache", "cron"))
TIMED_OUT, OFFLINE = replace(NGINX, lack=SLOW), replace(NGINX, lack=NO_NETWORK)


@pytest.mark.parametrize(
    ("boots", "failures", "unproven"),
    [
        ([[]], [], []),
        ([[NGINX], [NGINX]], ["nginx"], []),
        ([[NGINX], []], [], ["nginx"]),
        ([[NGINX], [APACHE]], ["apache"], ["nginx"]),
        ([[NGINX], [NGINX, APACHE]], ["nginx"], ["apache"]),
        ([[NGINX, CRON], [APACHE, CRON]], ["apache", "cron"], ["nginx"]),
        ([[OFFLINE]], [], ["nginx"]),
        ([[TIMED_OUT], []], [], []),
        ([[TIMED_OUT], [TIMED_OUT]], [], ["nginx"]),
        ([[TIMED_OUT], [NGINX], [NGINX]], ["nginx"], []),
        ([[NGINX], [TIMED_OUT]], [], ["nginx"]),
    ],
)
def test_a_failure_needs_two_boots(boots, failures, unproven):
    outcomes = iter(Outcome(tuple(losses)) for losses in boots)
    found = boot_until_confirmed(lambda: next(outcomes))
    assert sorted(loss.subject for loss in found if loss.lack is None) == failures
    assert [loss.subject for loss in found if loss.lack] == unproven
    assert next(outcomes, None) is None


def findings_of(*losses, logged_in=True, kernel=None):
    trial = SimpleNamespace(
        name="nas",
        losses=losses,
        compared={*CLAIMS},
        logged_in=logged_in,
        screenshot=Path("nas.png"),
        boots=["power cut"],
        seconds=61,
        kernel=kernel,
        assessment=None,
        guests=None,
        booted_guests=(),
        cache=SimpleNamespace(fetched=300 << 20),
    )
    return list(findings(trial, "blackstart verify nas --twin"))


def decision(found, act="reboot:nas", **more):
    inventory = Inventory.model_validate(SITE | more)
    return decide(found, parse_act(act, inventory), inventory, date(2030, 1, 1)).word


@pytest.mark.parametrize(
    ("losses", "word"),
    [
        ([], "go"),
        ([NGINX], "no-go"),
        ([OFFLINE], "unproven"),
        ([TIMED_OUT], "unproven"),
        ([replace(NGINX, lack=replace(NO_HARDWARE, minor=True))], "go"),
    ],
)
def test_the_decision(losses, word):
    assert decision(findings_of(*losses)) == word


def test_a_loss_that_a_clean_reboot_avoids_forbids_only_a_cold_start():
    found = findings_of(replace(NGINX, power_cut_only=True))
    assert (decision(found), decision(found, "cold-start")) == ("go", "no-go")


def test_accepting_a_lack_hides_no_failure():
    accept = [{"check": COMPLETE, "target": "nas", "reason": "no NAS", "until": "2031-01-01"}]
    assert decision(findings_of(OFFLINE), accept=accept) == "go"
    assert decision(findings_of(OFFLINE, APACHE), accept=accept) == "no-go"


def test_accepting_a_lack_hides_no_loss_that_one_boot_showed():
    accept = [{"check": COMPLETE, "target": "nas", "reason": "no NAS", "until": "2031-01-01"}]
    outcomes = iter([Outcome((NGINX,)), Outcome()])
    assert (
        decision(findings_of(*boot_until_confirmed(lambda: next(outcomes))), accept=accept)
        == "unproven"
    )


def test_a_stuck_boot_has_its_console_and_screenshot():
    panic = Loss(BOOTS, "no login", "the kernel panics", evidence=("console: Kernel panic",))
    finding = findings_of(panic, logged_in=False)[0]
    assert finding.evidence == ("console: Kernel panic", "screenshot: nas.png")
    assert "--shell" not in finding.fix


def test_a_pass_says_when_the_kernel_was_not_the_hosts():
    assert "generic kernel" in findings_of(kernel=object())[0].evidence[0]
    assert "generic kernel" not in findings_of()[0].evidence[0]


def test_a_host_without_a_login_is_unproven():
    inventory = Inventory.model_validate(SITE | {"ssh": "none"})
    twins = boot_twins(TwinOptions(False, 1, None), inventory, None, (), "blackstart verify")
    assert (decision(twins.findings), twins.booted) == ("unproven", False)


@pytest.mark.parametrize(
    ("given", "message"),
    [
        ({"shell": True}, "--shell needs a twin"),
        ({"twin": True, "twin_limit": "lots"}, "a size such as"),
        ({"twin": True, "twin_cache": __file__}, "name a directory"),
    ],
)
def test_wrong_options_are_refused(given, message):
    with pytest.raises(UsageError, match=message):
        take_twin_options(dict.fromkeys(["twin", "shell", "twin_limit", "twin_cache"]) | given)


def test_a_twin_gets_no_more_memory_than_the_host_or_this_computer_has():
    big = parts.host(memory_mib=64000, used_mib=20000)
    assert Resources(8192).memory_for(parts.host(memory_mib=960)) == 1024
    assert Resources(8192).memory_for(big) == 7680
    with pytest.raises(Unproven, match="only 700 MiB"):
        Resources(700).memory_for(big)
