"""``--simulated`` with scenarios that were written for a real host."""

import re

import pytest

from tests.support.drills.command_line import run

INVENTORY = "site: home\ndomain: home.test\nnodes:\n  box: {address: 192.0.2.10, role: host}\n"
SCENARIOS = """
import contextlib, pytest
from blackstart import containers_run, default_invariants, guests_boot, reboot, stop_service

pytestmark = pytest.mark.drill(fault="service-stop", budget="1m")

@contextlib.contextmanager
def outage(drill, unit="nginx"):
    with drill.fault(stop_service("box", unit)):
        drill.recovers(*default_invariants(drill.inventory))
        yield

def is_running(drill):
    try:
        return drill.host("box").service("nginx").is_running  # caught
    except Exception:
        return False

@pytest.fixture
def marker(site):
    site.runner.run("box", "touch /srv/marker", timeout_s=5)  # setup

@pytest.fixture
def cleanup(drill):
    yield
    drill.host("box").run("rm /srv/marker")  # teardown

def test_setup(drill, marker):
    with outage(drill): pass

def test_before(drill, cleanup):
    drill.site.runner.run("box", "sync; sync", timeout_s=5)  # before
    with outage(drill): pass

def test_inside(drill, cleanup):
    with outage(drill):
        assert drill.host("box").file("/srv/marker").exists  # inside

def test_after(drill, cleanup):
    with outage(drill): pass
    assert drill.host("box").service("nginx").is_running  # after

def test_teardown(drill, cleanup):
    with outage(drill): pass

def test_caught(drill):
    is_running(drill)
    with outage(drill): pass

def test_caught_inside(drill):
    with outage(drill):
        assert is_running(drill)

def test_caught_after(drill):
    with outage(drill): pass
    assert is_running(drill)

def test_assertion(drill, cleanup):
    with outage(drill): pass
    assert 1 == 2

def test_finally(drill):
    with outage(drill):
        try:
            assert 1 == 2
        finally:
            drill.host("box").run("rm /srv/marker")

def test_undeclared_unit(drill):
    with outage(drill, "unbound"): pass

@pytest.mark.drill(fault="reboot", budget="5m")
def test_undeclared_targets(drill):
    with drill.fault(reboot("box")):
        drill.recovers(guests_boot("box"), containers_run())
"""


@pytest.fixture(scope="module")
def output(tmp_path_factory):
    """Return the short output of each test."""
    home = tmp_path_factory.mktemp("project")
    (home / "home.yaml").write_text(INVENTORY)
    (home / "test_own.py").write_text(SCENARIOS)
    options = "--simulated", "--inventory=home.yaml", "--no-report", "--tb=no", "-rN"
    ran = run(home, "pytest", "test_own.py", *options)
    assert "Traceback" not in ran.said
    sections = re.split(r"^drill +test_(\w+) .*", ran.said, flags=re.MULTILINE)
    return dict(zip(sections[1::2], sections[2::2], strict=True))


def problems(section):
    return re.findall(r"^(?:unproven|fail|refused|error).*", section, re.MULTILINE | re.IGNORECASE)


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    "name",
    ["setup", "before", "inside", "after", "teardown", "caught", "caught_inside", "caught_after"],
)
def test_unsupported_command_is_one_unproven_line_with_its_place(output, name):
    line = SCENARIOS.partition(f"# {name.partition('_')[0]}\n")[0].count("\n") + 1
    (problem,) = problems(output[name])
    assert re.match(rf"UNPROVEN .* test_own.py:{line}: .*drill\.is_real", problem)


@pytest.mark.parametrize("name", ["assertion", "finally"])
def test_assertion_before_an_unsupported_command_fails(output, name):
    assert problems(output[name])[0].startswith("FAIL")


@pytest.mark.parametrize("name", ["undeclared_unit", "undeclared_targets"])
def test_what_only_the_real_host_has_refuses_no_drill(output, name):
    assert not problems(output[name])
    assert re.search("^PASS +SIMULATED", output[name], re.MULTILINE)


def test_invariants_that_were_not_judged_are_named(output):
    assert "declares nothing for guests-boot, containers-run" in output["undeclared_targets"]
