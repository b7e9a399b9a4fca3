"""A forecast in the terminal: a few lines, all of it on request, and never at a finding's cost."""

import pytest

from blackstart.model.results.finding import Finding, decide
from blackstart.predict.forecast import report as forecast
from blackstart.predict.forecast.expectation import ExplainedForecast
from blackstart.predict.forecast.model import (
    Forecast,
    ForecastBasis,
    ForecastOperation,
    RecoveryForecast,
)
from blackstart.reports import verify
from tests.support.reports.forecasts import between, expectation
from tests.support.verify.sample_findings import INVENTORY, TODAY
from tests.support.verify.sample_sites import SITES

FIVE = ("node/pve1", "guest/maas", "dns/maas", "guest/web", "service/web")
BUDGET = RecoveryForecast(
    subject="mount/vms", basis=ForecastBasis.BUDGET, source="never measured", budget_s=300
)
NEVER = RecoveryForecast(subject="guest/off", basis=ForecastBasis.NEVER, source="onboot is 0")


def only(*returns: RecoveryForecast) -> ExplainedForecast:
    made = Forecast(
        occasion=ForecastOperation(fault="reboot"), counted_from="start", returns=returns
    )
    return ExplainedForecast(forecast=made)


def test_short_forecast_prints_downtime_the_slowest_service_and_one_way_to_speed_it_up() -> None:
    assert forecast.lines(expectation(*FIVE), everything=False) == [
        (
            "downtime",
            "all 5 affected hosts and services expected back after 80s to 90s (based on drills)",
        ),
        ("", "  dns/maas: goes down after 4.0s to 6.0s, expected back after 60s to 70s (3 drills)"),
        (
            "",
            "  guest/web: goes down after 4.0s to 6.0s, expected back after 70s to 80s (3 drills)",
        ),
        (
            "",
            "  service/web: goes down after 4.0s to 6.0s, "
            "expected back after 80s to 90s (3 drills)",
        ),
        ("", "  2 more; use --all to list them"),
        (
            "longest",
            "service/web is down for 80s, including 60s because web starts after maas (`up=60`)",
        ),
        ("shorter", "service/web would be back 40s sooner: wait 20s after starting maas"),
        ("", "  on pve1: qm set 102 --startup order=1,up=20"),
        ("", "  caution: keep the delay if later guests need it"),
        (
            "shorter",
            "1 more suggested; use --all to list every change that would speed up recovery",
        ),
    ]


def test_full_forecast_prints_all_services_boot_steps_and_undo_commands() -> None:
    given = expectation(*FIVE, others=(BUDGET,)).model_copy(update={"unread": {"maas": "no right"}})
    texts = [text.strip() for _, text in forecast.lines(given, everything=True)]
    assert all(any(text.startswith(f"{name}: ") for text in texts) for name in FIVE)
    assert "mount/vms: recovery time unknown, up to 5m00s allowed (never measured)" in texts
    assert "could not read the past boots of maas: no right" in texts
    assert "20s while pve1 boots" in texts
    assert "undo: qm set 102 --startup order=1,up=60" in texts


@pytest.mark.parametrize(
    ("given", "headline"),
    [
        (
            expectation(*FIVE, others=(BUDGET, NEVER)),
            "5 of 7 affected hosts and services expected back after 80s to 90s (based on drills); "
            "no forecast for 1; 1 would not come back",
        ),
        (only(BUDGET), f"{forecast.NOT_KNOWN}: no past boot or drill has measured it"),
        (only(NEVER), "guest/off would not come back"),
        (
            ExplainedForecast(error="too late"),
            f"{forecast.NOT_KNOWN}: no forecast could be made (too late)",
        ),
    ],
)
def test_forecast_headline_counts_services_without_an_estimate_separately_from_recovering_ones(
    given: ExplainedForecast, headline: str
) -> None:
    assert forecast.headline(given) == headline


@pytest.mark.parametrize(
    ("given", "words"),
    [
        ({"counted_from": "power"}, "back 40s to 50s after power returns"),
        ({"counted_from": "revert"}, "back 40s to 50s after the revert"),
        ({"during": "pve2"}, "back 40s to 50s into the reboot of pve2"),
    ],
)
def test_forecast_line_says_whether_recovery_counts_from_power_return_or_fault_revert(
    given: dict[str, object], words: str
) -> None:
    item = RecoveryForecast(
        subject="guest/a", basis=ForecastBasis.BOOTS, source="2 boots", back=between(40, 50)
    )
    assert (
        forecast.format_subject_forecast(item.model_copy(update=given))
        == f"guest/a: expected {words} (2 boots)"
    )


@pytest.mark.parametrize("everything", [False, True])
def test_times_that_rest_on_typical_values_are_not_printed(everything: bool) -> None:
    given = expectation(*FIVE)
    assert given.forecast is not None
    returns = (
        item.model_copy(update={"basis": ForecastBasis.ESTIMATE}) for item in given.forecast.returns
    )
    given = only(*returns).model_copy(update={"chain": given.chain})
    texts = [text for _, text in forecast.lines(given, everything=everything)]
    assert texts[0].startswith("duration unknown: not measured yet")
    assert not any("0s" in text for text in texts)


def screen(found: list[Finding], expected: ExplainedForecast) -> tuple[verify.Line, ...]:
    decision = decide(found, None, INVENTORY, TODAY).model_copy(update={"act": "reboot:pve1"})
    return verify.lines(
        verify.VerifyReport(decision, verify.sort_findings(decision, found), "lab", expected, None)
    )


@pytest.mark.parametrize("name", SITES)
def test_forecast_lines_never_push_a_finding_off_the_one_screen_verify_output(name: str) -> None:
    whole = screen(SITES[name][0], expectation(*FIVE))
    bare = screen(SITES[name][0], only(BUDGET.model_copy(update={"basis": ForecastBasis.NEVER})))
    assert {line for line in bare if line[0] != "downtime"} <= {*whole}
    height, without_forecast = (
        sum(verify.count_screen_rows(text) for _, text, _ in lines) for lines in (whole, bare)
    )
    # Blockers are never cut, so they alone may need more than a screen.
    assert height <= max(verify.HEIGHT, without_forecast)
    if "nothing wrong" in name:
        assert {"longest", "shorter"} <= {label for label, _, _ in whole}
