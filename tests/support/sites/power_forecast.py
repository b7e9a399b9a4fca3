"""Calculate the power forecast of a site with unreachable hosts."""

from blackstart.model.hosts.boot import HostBootFacts
from blackstart.model.results.cause import FindingRootCause
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.observed import Observed
from blackstart.predict.power.forecast import PowerForecast, calculate_power_forecast
from blackstart.predict.power.setup import build_power_setup


def unreachable(cause: FindingRootCause) -> HostBootFacts:
    fact = Observed(source=f"ssh {cause.name}", error="no login", because=cause)
    return HostBootFacts(**{name: dict(fact) for name in HostBootFacts.model_fields})


def calculate(document: dict, hosts: dict[str, HostBootFacts]) -> PowerForecast:
    return calculate_power_forecast(
        "home", build_power_setup(Inventory.model_validate(document), hosts, {})
    )
