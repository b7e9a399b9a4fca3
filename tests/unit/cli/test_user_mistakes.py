"""A new user's mistakes get their cause and remedy, and assumptions are stated."""

import json

import pytest
from pydantic import TypeAdapter, ValidationError

from blackstart import kill_service, restart_service, step_clock, stop_service
from blackstart.drills.engine import Drill
from blackstart.errors import ScenarioError
from blackstart.model.site.sections import Path
from tests.support.common import inline_pytest
from tests.support.docs import authoring
from tests.support.drills.plugin_runner import inventory_text

SCENARIO = """
import pytest
from blackstart import services_answer, stop_service

@pytest.mark.drill(fault="service-stop", budget="5m")
def test_stop(drill):
    with drill.fault(stop_service("box", {unit!r})):
        drill.recovers(services_answer())
"""


def simulate(pytester, *words, unit="pihole-FTL"):
    document = json.loads(inventory_text())
    document["guests"]["box"]["ssh"] = True
    pytester.makefile(".yaml", lab=json.dumps(document))
    pytester.makepyfile(test_stop=SCENARIO.format(unit=unit))
    return inline_pytest.run(pytester, "--simulated", "--inventory=lab.yaml", *words)


@pytest.mark.parametrize("fault", [stop_service, restart_service, kill_service])
def test_systemd_unit_name_without_a_unit_suffix_gets_dot_service_appended(fault):
    given = fault("box", "pihole-FTL", "php8.2-fpm", "getty@tty1", "ssh.socket", "mount")
    assert given.units == (
        *("pihole-FTL.service", "php8.2-fpm.service", "getty@tty1.service"),
        *("ssh.socket", "mount.service"),
    )


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(("unit", "code"), [("pihole-FTL", 0), ("pi hole", 2), ("a.target", 2)])
def test_invalid_unit_name_gives_a_scenario_error_without_a_traceback(pytester, unit, code):
    result = simulate(pytester, unit=unit)
    assert result.ret == code
    assert "pydantic" not in result.stdout.str()
    assert (f"test_stop.py:6: {unit!r} is not the name" in result.stdout.str()) is bool(code)


@pytest.mark.parametrize("seconds", [10**12, 7.5, float("nan")])
def test_huge_fractional_or_nan_clock_offset_raises_a_scenario_error(seconds):
    with pytest.raises(ScenarioError, match="whole number of seconds"):
        step_clock("a1", seconds)


@pytest.mark.extended
def test_simulated_drill_prints_that_it_assumed_a_quorum_device_for_two_nodes(pytester):
    assumed = "assumed   the cluster has a quorum device in addition to the nodes' 2 votes"
    assert assumed in simulate(pytester).stdout.str()
    pytester.makefile(".yaml", world="votes: 2")
    assert assumed not in simulate(pytester, "--world=world.yaml").stdout.str()


@pytest.mark.parametrize(
    ("path", "cause"),
    [
        ("/TV Shows", "contains a space"),
        ("/data$", "contains '$'"),
        ("/mnt/nas/", "write it as /mnt/nas"),
        ("/srv/.backups", "begins with a dot"),
        ("/", "is the root directory"),
        ("mnt", "is not an absolute path"),
    ],
)
def test_invalid_path_error_names_the_space_dollar_sign_or_trailing_slash(path, cause):
    with pytest.raises(ValidationError) as refused:
        TypeAdapter(Path).validate_python(path)
    assert cause in str(refused.value)


def test_api_reference_shows_positional_only_and_keyword_arguments():
    assert authoring._signed(Drill.note, "drill.note") == "`drill.note(text, /, **data)`"
