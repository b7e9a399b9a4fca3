"""Build the options of a drill from pytest's command line and the test's marker."""

import os
from collections.abc import Iterable, Mapping
from dataclasses import replace
from datetime import UTC, datetime
from functools import partial

import pytest

from blackstart.errors import UsageError
from blackstart.model.site.site_kind import SiteKind
from blackstart.pace import paced
from blackstart.plugin import settings
from blackstart.plugin.consent_hints import use_consent, want_consent
from blackstart.plugin.outcome import run_id_of
from blackstart.plugin.scenarios import DRILL
from blackstart.plugin.simulated import unsupported_command
from blackstart.plugin.targets import is_selected_by_name
from blackstart.plugin.user_code import runs_user_code
lazy from blackstart.drills.safety.options import DrillOptions, unused_path
lazy from blackstart.drills.safety.state_directory import machine_directory
lazy from blackstart.model.results.pending_reboot import PendingReboot
lazy from blackstart.model.values.durations import parse_duration
lazy from blackstart.plugin.identity import choose_name, identify, recorded_names
lazy from blackstart.plugin.own_reboot import PytestHandOver, is_resumable
lazy from blackstart.plugin.removed_services import describe_removals
lazy from blackstart.reports.drill.previous_times import past_drills

WAIVED = pytest.StashKey[Mapping[str, str]]()
PENDING_REBOOT: pytest.StashKey[PendingReboot] = pytest.StashKey()
"""Why the target of a test should reboot; set with ``--if-reboot-pending``."""
MAX_NAME_BYTES = 150
"""The length of a drill's directory name, without the suffixes of a test's further drills."""
TOX_CI = "__TOX_ENVIRONMENT_VARIABLE_ORIGINAL_CI"
"""The variable in which tox keeps the value of ``CI``, which it does not pass on by default."""


def terms_of(item: pytest.Item, *, is_unattended: bool) -> DrillOptions:
    """Return the options of a test's drill on a real site. Raises ``UsageError``."""
    config, marker = item.config, item.get_closest_marker("drill")
    if marker is None or "budget" not in marker.kwargs:
        raise UsageError(f"{item.nodeid}: add @pytest.mark.drill(fault=..., budget='5m')")
    is_attended, schedule = config.getoption("attended"), config.getoption("of_schedule")
    if is_attended and is_unattended:
        raise UsageError("give --attended or --unattended, not both")
    drills = config.rootpath / str(config.getoption("drills"))
    stamp = datetime.now(UTC).strftime("%Y%m%d-%H%M%S")
    name = f"{stamp}-{item.name}".translate(str.maketrans("[]/", "--_")).rstrip("-")
    name = name.encode()[:MAX_NAME_BYTES].decode(errors="ignore")
    is_preview = config.getoption("plan") or config.getoption("simulated")
    return DrillOptions(
        scenario=item.name,
        budget_s=paced(parse_duration(marker.kwargs["budget"])),
        armed=config.getoption("arm"),
        directory=unused_path(drills / name),
        drills=drills,
        past_drills=partial(past_drills, drills=drills),
        leases=machine_directory(),
        plan_only=config.getoption("plan"),
        waive=config.stash[WAIVED],
        attended=is_attended,
        unattended=is_unattended,
        watched=not is_unattended and bool(is_attended or schedule or not is_ci_job()),
        schedule=schedule,
        test=item.nodeid,
        test_id=identify(item).node_id,
        run_id=run_id_of(config),
        has_user_code=runs_user_code(item.session),
        named=is_selected_by_name(config, item.name.partition("[")[0]),
        settings=settings.checked_settings(item.session),
        duration=settings.duration_of(item, marker),
        want_consent=partial(want_consent, config, item.nodeid),
        use_consent=partial(use_consent, config, item.nodeid) if is_preview else None,
        unsupported_command=partial(unsupported_command, config),
        pending_reboot=item.stash.get(PENDING_REBOOT, None),
        removals=describe_removals(config),
        allow_self=config.getoption("allow_self"),
        hand_over=PytestHandOver(item) if is_resumable(item) else None,
    )


def named_options(item: pytest.Item, site: str, namesakes: Iterable[pytest.Item]) -> DrillOptions:
    """Return ``terms_of`` a test that is about to run, with its name in the site's record."""
    options = terms_of(item, is_unattended=item.config.getoption("unattended"))
    recorded = recorded_names(options.drills, site)
    return replace(options, scenario=choose_name(item, namesakes, recorded))


def site_kind_of(item: pytest.Item) -> SiteKind:
    """Return where a test's drills take place, even if its fixtures have failed."""
    if DRILL in item.stash:
        return item.stash[DRILL].site.kind
    config = item.config
    if config.getoption("twin"):
        return SiteKind.TWIN
    return SiteKind.SIMULATED if config.getoption("simulated") else SiteKind.REAL


def is_ci_job() -> bool:
    """Return whether the variable ``CI`` is set and this process has no terminal."""
    if os.environ.get("CI", os.environ.get(TOX_CI, "")).lower() in ("", "0", "false"):
        return False
    try:  # pytest has redirected the standard streams
        os.close(os.open(os.ctermid(), os.O_RDONLY | os.O_NOCTTY))
    except OSError:
        return True
    return False
