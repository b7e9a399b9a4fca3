"""Public helpers for UPS units and power failures."""

from blackstart.predict.power.fixes import (
    MIN_ADVISED_POWER_CUT_WAIT_S,
    SHUTDOWN_HOOK_TIMEOUT_MARGIN_S,
)
from blackstart.predict.power.forecast import (
    PowerForecastGap,
    PowerProblem,
    describe_gaps_by_reason,
    format_input_with_source,
)
from blackstart.predict.power.readings import (
    CYBERPOWER_DELAY_STEP_S,
    UpsReadings,
    parse_ups_reading,
)
from blackstart.predict.power.setup import (
    NUT_DEFAULTS_S,
    SiteUpsUnits,
    describe_unsupported_ups_monitor,
    node_shutdown_time,
    nut_containers,
    resolve_machine_name,
    running_ups_monitor,
    shutdown_hook_obstacle,
    shutdown_hook_power_cut_wait_s,
)

__all__ = [
    "CYBERPOWER_DELAY_STEP_S",
    "MIN_ADVISED_POWER_CUT_WAIT_S",
    "NUT_DEFAULTS_S",
    "SHUTDOWN_HOOK_TIMEOUT_MARGIN_S",
    "PowerForecastGap",
    "PowerProblem",
    "SiteUpsUnits",
    "UpsReadings",
    "describe_gaps_by_reason",
    "describe_unsupported_ups_monitor",
    "format_input_with_source",
    "node_shutdown_time",
    "nut_containers",
    "parse_ups_reading",
    "resolve_machine_name",
    "running_ups_monitor",
    "shutdown_hook_obstacle",
    "shutdown_hook_power_cut_wait_s",
]
