"""Forecast when a host's undeclared services are back, from its last observed reboot.

The forecast for ``services/HOST`` does not follow a start order that has changed since that reboot.
"""

from collections.abc import Iterable

from blackstart.model.outages.service_outages import HostOutages
from blackstart.predict.forecast.estimates import RETURNS
from blackstart.predict.forecast.intervals import (
    DurationSample,
    ordered_interval,
    prediction_interval,
    running_mean,
)
from blackstart.predict.forecast.model import Forecast, ForecastBasis, RecoveryForecast

_NETWORK = ("networking", "NetworkManager", "ssh", "sshd")
"""The first of these services to start marks when the host begins to respond."""


def with_observed_services(forecast: Forecast, boots: Iterable[HostOutages]) -> Forecast:
    """Add the services of each host that has a forecast, unless drills have timed them."""
    returns = {item.subject: item for item in forecast.returns}
    for boot in boots:
        host = returns.get(f"node/{boot.host}") or returns.get(f"guest/{boot.host}")
        drilled = returns.get(boot.subject)
        if host and not (drilled and drilled.back) and (item := _after_host(host, boot)):
            returns[boot.subject] = item
    return forecast.model_copy(update={"returns": tuple(returns.values())})


def _after_host(host: RecoveryForecast, boot: HostOutages) -> RecoveryForecast | None:
    """Add to a host's forecast the time by which its last service followed its network."""
    if host.back is None or boot.recovery_s is None:
        return None
    network_s = min((it.lower_s for it in boot.services if it.service in _NETWORK), default=0.0)
    last = boot.services[0]
    width_s = boot.recovery_s - last.lower_s
    sample = DurationSample(max(last.lower_s + width_s / 2 - network_s, 0.0), 0, width_s)
    delay = prediction_interval(running_mean([sample], RETURNS), RETURNS)
    return RecoveryForecast(
        subject=boot.subject,
        basis=ForecastBasis.ESTIMATE
        if host.basis is ForecastBasis.ESTIMATE
        else ForecastBasis.PRESENT_BOOT,
        source=f"the last observed reboot, in which {last.service} was the last",
        counted_from=host.counted_from,
        during=host.during,
        back=ordered_interval(
            host.back.lower_s + delay.lower_s,
            host.back.likely_s + delay.likely_s,
            host.back.upper_s + delay.upper_s,
        ),
    )
