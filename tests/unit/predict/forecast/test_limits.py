"""A forecast is given only where it is useful, and one from a single boot allows for a slow one."""

import pytest

from blackstart.predict.forecast import report
from blackstart.predict.forecast.critical_path import longest_chain
from blackstart.predict.forecast.expectation import ExplainedForecast
from blackstart.predict.forecast.model import (
    Forecast,
    ForecastBasis,
    PredictionInterval,
    RecoveryForecast,
)
from blackstart.predict.forecast.past_boots import ShutdownTimings
from blackstart.predict.forecast.predict import forecast
from blackstart.predict.forecast.scoring import score
from tests.support.sites.outages import (
    COLD_START,
    GUEST_STOP,
    REBOOT,
    at,
    drill,
    journal_of_maas,
    journal_of_pve1,
    sources,
)


def slowed(boot, factor):
    def scaled(spans):
        return {name: at(it.done_s * factor, it.begun_s * factor) for name, it in spans.items()}

    changes = {"units": scaled(boot.units), "guests": scaled(boot.guests)}
    return boot.model_copy(update={**changes, "finished_s": boot.finished_s * factor})


def with_boots(past, *boots):
    return past.model_copy(update={"boots": boots})


def one_slow_boot():
    past = journal_of_pve1(2)
    return with_boots(past, slowed(past.boots[0], 100), past.boots[1])


def one_slow_shutdown():
    past = journal_of_pve1(3)
    slow = past.boots[1].model_copy(update={"shutdown": ShutdownTimings(took_s=3000)})
    return with_boots(past, past.boots[0], slow, past.boots[2])


def only(*returns):
    return Forecast(occasion=REBOOT, counted_from="start", returns=returns)


@pytest.mark.parametrize("journal", [one_slow_boot, one_slow_shutdown])
def test_too_wide_downtime_forecast_is_shown_as_unknown_and_excluded_from_accuracy_scoring(journal):
    known = sources(pve1=journal())
    made = forecast(known, REBOOT)
    node = next(it for it in made.returns if it.subject == "node/pve1")
    assert (node.basis, node.back, node.gone) == (ForecastBasis.UNKNOWN, None, None)
    assert report.lines(ExplainedForecast(forecast=made), everything=False) == [
        ("downtime", f"{report.NOT_KNOWN}: {report.TOO_WIDE}; the last boot of pve1 took 70s")
    ]
    assert score(made, drill(REBOOT).measured).scored_count == 0
    assert longest_chain(known, REBOOT) is None


def test_forecast_quotes_the_latest_drill_instead_of_a_range_when_recovery_times_vary_widely():
    drills = [drill(GUEST_STOP, took=lambda it: it * 100), drill(GUEST_STOP)]
    guest = next(it for it in forecast(sources(drills=drills), GUEST_STOP).returns)
    assert (guest.back, guest.source) == (None, "recovery took 16s in the last drill")


@pytest.mark.parametrize(
    ("lower_s", "upper_s", "counted"), [(36, 2813, 0), (0, 12660, 0), (2, 240, 1), (900, 2400, 1)]
)
def test_forecast_with_a_very_wide_interval_is_excluded_from_accuracy_statistics(
    lower_s, upper_s, counted
):
    back = PredictionInterval(lower_s=lower_s, likely_s=lower_s, upper_s=upper_s)
    made = only(
        RecoveryForecast(
            subject="node/pve1", basis=ForecastBasis.BOOTS, source="2 boots", back=back
        )
    )
    scored = score(made, drill(REBOOT).measured)
    assert (scored.scored_count, len(scored.relative_interval_widths)) == (counted, counted)


@pytest.mark.parametrize("everything", [False, True])
def test_downtime_forecast_for_a_single_host_prints_its_time_range_once(everything):
    back = PredictionInterval(lower_s=36, likely_s=40, upper_s=50)
    made = only(
        RecoveryForecast(
            subject="node/pve1", basis=ForecastBasis.BOOTS, source="2 boots", back=back
        )
    )
    lines = report.lines(ExplainedForecast(forecast=made), everything=everything)
    assert "".join(text for _, text in lines).count("36s to 50s") == 1


@pytest.mark.parametrize("occasion", [REBOOT, COLD_START], ids=lambda it: it.fault)
@pytest.mark.parametrize("factor", [1, 2, 4, 7])
def test_forecast_from_one_slow_boot_is_either_correct_or_withheld(occasion, factor):
    journals = {
        host: with_boots(past, slowed(past.boots[0], factor))
        for host, past in {"pve1": journal_of_pve1(1), "maas": journal_of_maas(1)}.items()
    }
    scored = score(forecast(sources(**journals), occasion), drill(occasion).measured)
    assert not scored.misses
    assert scored.hit_count or factor > 1
