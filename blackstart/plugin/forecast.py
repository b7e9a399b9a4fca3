"""Forecasts the downtime of an operation from the snapshots that the checks have taken.

Only ``verify`` loads this plugin, with ``-p``. It has no assertion: PYTEST_DONT_REWRITE.
"""

from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from pathlib import Path

import pytest

from blackstart.errors import describe_error
from blackstart.model.outages.operation import parse_act
from blackstart.model.results.applicability import not_applicable_reasons
from blackstart.plugin.verify import report_step
from blackstart.predict.forecast.collect import calculate_expectation, read_boots
from blackstart.predict.forecast.expectation import ExplainedForecast
from blackstart.predict.forecast.model import ForecastOperation
from blackstart.predict.graph.builder import boot_inputs
from blackstart.reports.drill.previous_times import past_drills


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add the options that name the operation and the file for its forecast."""
    parser.addoption("--forecast-of", metavar="OPERATION", help="the operation to forecast")
    parser.addoption("--forecast", metavar="FILE", help="write the forecast to this file as JSON")


@pytest.fixture(scope="session", autouse=True)
def _write_forecast(request: pytest.FixtureRequest) -> Iterator[None]:
    """Read the forecast's inputs before the checks, and calculate it with their findings."""
    try:
        calculate = _prepare_forecast(request)
    except Exception as error:  # if the site caused it, the checks report it too
        calculate = partial(ExplainedForecast, error=describe_error(error))
    yield
    expectation = calculate()
    with suppress(OSError, ValueError):
        Path(request.config.getoption("forecast")).write_bytes(
            expectation.model_dump_json().encode()
        )


def _prepare_forecast(request: pytest.FixtureRequest) -> Callable[[], ExplainedForecast]:
    config, fixture = request.config, request.getfixturevalue
    inventory, facts = fixture("inventory"), fixture("facts")
    given = boot_inputs(
        inventory, facts, fixture("host_boot_facts"), fixture("hypervisor_and_bmc_facts").proxmox
    )
    occasion = ForecastOperation.from_operation(
        parse_act(config.getoption("forecast_of"), inventory)
    )
    report_step(config, "reading past boots for the forecast")
    # With --engine, this computer may not be able to reach the site.
    boots = {} if config.getoption("engine") else read_boots(fixture("site"), facts, occasion)
    drills = config.invocation_params.dir / str(config.getoption("drills"))

    def calculate() -> ExplainedForecast:
        checks = config.pluginmanager.get_plugin("blackstart-findings")
        waived = not_applicable_reasons(inventory)
        findings = [item for item in checks.found if item.key not in waived] if checks else []
        earlier = partial(past_drills, inventory.site, drills)
        return calculate_expectation(given, occasion, earlier, boots, findings=findings)

    return calculate
