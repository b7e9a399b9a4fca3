"""Options of ``drill --twin`` that are refused before anything is contacted."""

import pytest
from click.testing import CliRunner

from blackstart.cli.drill import drill
from blackstart.plugin import twin
from blackstart.runtime.location import SiteAccessLocation
from tests.unit.copies.twin.site import home


@pytest.fixture
def pytest_words(tmp_path, monkeypatch):
    """Return a function that runs the command, and returns the words that it gives to pytest."""
    monkeypatch.chdir(tmp_path)
    (tmp_path / "home.yaml").write_text(home.TEXT)
    monkeypatch.setattr("blackstart.cli.drill.prompt_before_pytest", lambda _: None)
    monkeypatch.setattr("blackstart.verify.automation.publish.publish_results", pytest.fail)
    given = []
    monkeypatch.setattr(SiteAccessLocation, "run", lambda _, words, **__: given.extend(words) or 0)

    def run(*words):
        result = CliRunner().invoke(drill, ["--inventory=home.yaml", *words])
        assert result.exit_code == 0, result.exception
        return given[given.index("pytest") + 1 :]

    return run


def test_drill_with_twin_option_defaults_to_cold_start_and_does_not_pass_the_arm_flag_to_pytest(
    pytest_words,
):
    words = pytest_words("--twin", "--twin-of", "web")
    assert {"--twin", "--twin-of=web"} <= {*words}
    assert [it.rpartition("/")[2] for it in words if it.endswith(".py")] == ["test_cold_start.py"]
    assert not [it for it in words if it.startswith("--arm")]


def test_drill_twin_does_not_treat_an_option_value_naming_a_directory_as_a_scenario_path(
    pytest_words, tmp_path
):
    (tmp_path / "kept").mkdir()
    words = pytest_words("--twin", "-k", "kept", "--drills", "kept")
    assert {"-kkept", "--drills=kept", "--shipped=all"} <= {*words}


@pytest.mark.parametrize(
    ("words", "message"),
    [
        (["--twin", "--arm=home"], "--twin cannot be combined with --arm"),
        (["--twin", "--unattended"], "--twin cannot be combined with --unattended"),
        (["--twin", "--simulated"], "--twin cannot be combined with --simulated"),
        (["--twin-of=web"], "--twin-of needs twins; add --twin"),
    ],
)
def test_drill_twin_raises_a_usage_error_for_conflicting_options(words, message):
    parser = pytest.Parser(_ispytest=True)
    twin.add_options(parser.getgroup("test"))
    parser.addoption("--inventory", default="home.yaml")
    parser.addoption("--arm")
    for flag in ("--unattended", "--simulated"):
        parser.addoption(flag, action="store_true")
    with pytest.raises(twin.UsageError, match=message):
        twin.check_options(parser.parse(words))
