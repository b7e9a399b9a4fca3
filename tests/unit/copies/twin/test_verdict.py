"""How boots confirm a loss, and the findings and the decision that follow."""

from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from blackstart.cli.verify_twin import TwinOptions, boot_twins, take_twin_options
from blackstart.copies.twin.boot import TwinBootResult
from blackstart.copies.twin.findings import findings
from blackstart.copies.twin.loss import (
    BOOTS,
    CLAIMS,
    COMPLETE,
    NO_HARDWARE,
    NO_NETWORK,
    SLOW,
    UNITS,
    TwinRegression,
)
from blackstart.copies.twin.resources import TwinResourceLimiter
from blackstart.copies.twin.trial import boot_until_confirmed
from blackstart.errors import Unproven, UsageError
from blackstart.model.site.inventory import Inventory
from tests.support.copies import twin_host
from tests.support.copies.twin_decision import decision
from tests.support.copies.twin_states import SITE

NGINX, APACHE, CRON = (
    TwinRegression(UNITS, it, f"{it} has failed") for it in ("nginx", "apache", "cron")
)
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
def test_regression_is_a_failure_only_when_a_second_boot_of_the_twin_also_fails(
    boots, failures, unproven
):
    outcomes = iter(TwinBootResult(tuple(losses)) for losses in boots)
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
def test_twin_decision_is_no_go_for_a_failure_unproven_for_a_limitation_and_otherwise_go(
    losses, word
):
    assert decision(findings_of(*losses)) == word


def test_failure_seen_only_after_a_power_cut_is_no_go_for_a_cold_start_but_go_by_default():
    found = findings_of(replace(NGINX, power_cut_only=True))
    assert (decision(found), decision(found, "cold-start")) == ("go", "no-go")


def test_decision_stays_no_go_for_a_real_failure_when_twin_limitations_are_accepted():
    accept = [{"check": COMPLETE, "target": "nas", "reason": "no NAS", "until": "2031-01-01"}]
    assert decision(findings_of(OFFLINE), accept=accept) == "go"
    assert decision(findings_of(OFFLINE, APACHE), accept=accept) == "no-go"


def test_failure_in_one_of_two_boots_stays_unproven_when_an_incomplete_twin_is_allowlisted():
    accept = [{"check": COMPLETE, "target": "nas", "reason": "no NAS", "until": "2031-01-01"}]
    outcomes = iter([TwinBootResult((NGINX,)), TwinBootResult()])
    assert (
        decision(findings_of(*boot_until_confirmed(lambda: next(outcomes))), accept=accept)
        == "unproven"
    )


def test_finding_for_a_stuck_boot_has_console_output_and_a_screenshot_as_evidence():
    panic = TwinRegression(
        BOOTS, "no login", "the kernel panics", evidence=("console: Kernel panic",)
    )
    finding = findings_of(panic, logged_in=False)[0]
    assert finding.evidence == ("console: Kernel panic", "screenshot: nas.png")
    assert "--shell" not in finding.fix


def test_passing_twin_finding_mentions_the_generic_kernel_only_when_one_was_used():
    assert "generic kernel" in findings_of(kernel=object())[0].evidence[0]
    assert "generic kernel" not in findings_of()[0].evidence[0]


def test_no_twin_is_booted_and_the_decision_is_unproven_when_the_host_has_no_ssh_login():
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
def test_invalid_twin_options_raise_a_usage_error(given, message):
    with pytest.raises(UsageError, match=message):
        take_twin_options(dict.fromkeys(["twin", "shell", "twin_limit", "twin_cache"]) | given)


def test_twin_memory_is_limited_by_the_hosts_size_and_the_memory_available_locally():
    big = twin_host.host(memory_mib=64000, used_mib=20000)
    assert TwinResourceLimiter(8192).memory_for(twin_host.host(memory_mib=960)) == 1024
    assert TwinResourceLimiter(8192).memory_for(big) == 7680
    with pytest.raises(Unproven, match="only 700 MiB"):
        TwinResourceLimiter(700).memory_for(big)
