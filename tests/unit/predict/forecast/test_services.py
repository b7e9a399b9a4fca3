"""A forecast covers a host's undeclared services once a drill or a reboot has timed them."""

import pytest

from blackstart.predict.forecast.model import MeasuredOutage
from blackstart.predict.forecast.predict import forecast
from blackstart.predict.forecast.services import with_observed_services
from tests.support.reports.drill_directory import nginx_back
from tests.support.sites.outages import REBOOT, drill, sources
from tests.support.sites.recovery_times import measuring, returns


def timed_drill():
    return measuring(
        drill(REBOOT), services_pve1=MeasuredOutage(gone_s=3, lower_s=400, upper_s=400)
    )


def test_service_forecast_ignores_drills_without_per_service_recovery_times():
    known = sources(drills=[*[drill(REBOOT)] * 3, timed_drill()])
    services = returns(known, REBOOT)["services/pve1"]
    assert (services.back.likely_s, services.source) == (pytest.approx(400), "1 drill")


def test_observed_reboot_adds_the_time_of_the_slowest_service_to_the_host_forecast():
    probed = forecast(sources(drills=[drill(REBOOT)]), REBOOT)
    back = {
        it.subject: it.back for it in with_observed_services(probed, nginx_back(47, 47)).returns
    }
    assert back["services/pve1"].likely_s == pytest.approx(back["node/pve1"].likely_s + 47)
    assert with_observed_services(probed, nginx_back(47, None)) == probed


def test_service_forecast_from_drills_is_not_overridden_by_timings_of_an_ordinary_reboot():
    drilled = forecast(sources(drills=[timed_drill()]), REBOOT)
    assert with_observed_services(drilled, nginx_back(47, 47)) == drilled
