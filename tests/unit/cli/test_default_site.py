"""The default site: how it is set, which commands use it, and that it never arms a drill."""

import json
import subprocess
import sys
from pathlib import Path

import pytest
from click.testing import CliRunner

from blackstart.cli.main import COMMANDS, GROUPS, blackstart
from blackstart.cli.site import adopt_as_default
from blackstart.errors import Refusal, UsageError
from blackstart.practice.rack.location import RackAccessLocation
from blackstart.runtime.directories import SITE_SETTING, SITE_VARIABLE, default_site
from blackstart.runtime.invocation import (
    CHILD_PLUGIN,
    blackstart_command,
    pytest_command,
    repeating_options,
)
from blackstart.runtime.location import SiteAccessLocation
from blackstart.runtime.shipped import PACKAGE, is_source_copy, resolve_shipped

SITE = """\
site: {name}
domain: home.arpa
nodes:
  a1: {{address: 127.0.0.11, may_break: {{reboot: {{until: 2099-12-31}}}}}}
"""


@pytest.fixture(autouse=True)
def started(tmp_path, monkeypatch):
    """An empty folder with two inventories. Drills are recorded instead of being started."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv(SITE_VARIABLE, raising=False)
    for name in ("home", "office"):
        Path(f"{name}.yaml").write_text(SITE.format(name=name))
    commands = []
    for kind in (SiteAccessLocation, RackAccessLocation):
        monkeypatch.setattr(kind, "run", lambda _, words, **__: commands.append([*words]) or 2)
    monkeypatch.setattr(RackAccessLocation, "why_cannot_run", None)
    monkeypatch.setattr(RackAccessLocation, "prepare", lambda _: False)
    return commands


def run(*words):
    return CliRunner().invoke(blackstart, words)


def site_of_history(*words):
    return json.loads(run("history", "--json", "-", *words).stdout)["site"]


def test_inventory_option_overrides_the_environment_variable_which_overrides_the_default_file(
    monkeypatch,
):
    assert site_of_history() == "rack"
    assert run("inventory", "use", "home.yaml").exit_code == 0
    assert site_of_history() == "home"
    monkeypatch.setenv(SITE_VARIABLE, "office.yaml")
    assert site_of_history() == "office"
    assert site_of_history("--inventory", "home.yaml") == "home"
    monkeypatch.setenv(SITE_VARIABLE, "")
    assert site_of_history() == "rack"


def test_command_prints_which_default_site_it_uses_and_where_that_was_set():
    run("inventory", "use", "home.yaml")
    first = run("findings", "list").stderr.splitlines()[0]
    assert first == "site      home (home.yaml, set in .blackstart-inventory)"


def test_missing_default_inventory_is_an_error_instead_of_falling_back_to_the_test_lab(started):
    SITE_SETTING.write_text("gone.yaml\n")
    error = run("drill").exception
    assert isinstance(error, UsageError)
    assert "gone.yaml (set in .blackstart-inventory) does not exist" in str(error)
    assert not started


def test_an_invalid_inventory_does_not_become_the_default():
    Path("bad.yaml").write_text("site: [\n")
    assert isinstance(run("inventory", "use", "bad.yaml").exception, UsageError)
    assert default_site() is None


@pytest.mark.parametrize("words", [(), ("--each",), ("--all",), ("-k", "reboot")])
def test_drill_on_the_default_site_is_refused_without_the_arm_option(started, words):
    run("inventory", "use", "home.yaml")
    error = run("drill", *words).exception
    assert isinstance(error, Refusal)
    assert "drill --arm home" in str(error)
    assert not started


def test_drill_runs_on_the_default_site_when_the_arm_option_gives_its_name(started):
    run("inventory", "use", "home.yaml")
    run("drill", "--arm", "home")
    assert {"--inventory=home.yaml", "--arm=home"} <= set(started[0])


@pytest.mark.parametrize("name", ["home", "rack"])
def test_arming_the_built_in_test_lab_never_runs_a_drill_on_the_real_default_site(started, name):
    Path("real.yaml").write_text(SITE.format(name=name))
    run("inventory", "use", "real.yaml")
    run("drill", "--arm", "rack")
    assert f"--inventory={PACKAGE / 'inventory/rack.yaml'}" in started[0]


def test_schedule_requires_an_explicit_inventory(monkeypatch):
    monkeypatch.setattr("blackstart.cli.schedule.load", lambda *_: pytest.fail("it went ahead"))
    run("inventory", "use", "home.yaml")
    error = run("schedule", "add", "weekly", "--on", "Sat 03:00").exception
    assert isinstance(error, UsageError)
    assert "--inventory home.yaml" in str(error)


def test_incidents_list_succeeds_when_another_site_is_set_as_the_default():
    run("inventory", "use", "home.yaml")
    assert run("incidents", "list").exit_code == 0


def test_suggested_command_adds_the_lab_inventory_option_once_another_site_is_the_default():
    with repeating_options(inventory="inventory/rack.yaml"):
        assert blackstart_command("recover") == "blackstart recover"
        run("inventory", "use", "home.yaml")
        assert blackstart_command("recover") == "blackstart recover --inventory inventory/rack.yaml"


def test_new_inventory_becomes_the_default_only_when_it_is_inside_the_working_directory(
    tmp_path, monkeypatch
):
    assert "inventory use" in adopt_as_default(tmp_path.parent / "far.yaml")
    monkeypatch.setenv(SITE_VARIABLE, "")
    assert SITE_VARIABLE in adopt_as_default(Path("home.yaml"))
    assert not SITE_SETTING.exists()
    monkeypatch.delenv(SITE_VARIABLE)
    adopt_as_default(tmp_path / "home.yaml")
    assert default_site().file == "home.yaml"


@pytest.mark.extended
def test_init_sets_the_default_inventory_of_its_folder_but_keeps_an_existing_default():
    run("init", "lab")
    assert (Path("lab") / SITE_SETTING).read_text() == "inventory/site.yaml\n"
    assert default_site() is None
    run("inventory", "use", "home.yaml")
    assert run("init").exit_code == 0
    assert default_site().file == "home.yaml"


def test_inventory_check_uses_the_inventory_option_or_else_the_default_site():
    assert "site office" in run("inventory", "check", "--inventory", "office.yaml").stdout
    run("inventory", "use", "home.yaml")
    assert "site home" in run("inventory", "check").stdout


def test_help_lists_commands_in_groups_without_truncating_their_summaries():
    shown = CliRunner().invoke(blackstart, ["--help"], terminal_width=78).stdout
    assert all(f"\n{title}:\n" in shown for title in GROUPS)
    assert all(f"  {summary}\n" in shown for _, summary in COMMANDS.values())
    assert "``" not in shown
    assert "Get started:\n    blackstart verify localhost" in shown


@pytest.mark.parametrize(
    ("typed", "offered"), [("res", "plain,resume"), ("drill --sim", "plain,--simulated")]
)
def test_bash_completion_offers_command_names_and_options(typed, offered):
    SITE_SETTING.write_text("gone.yaml\n")
    asked = {"COMP_WORDS": f"blackstart {typed}", "COMP_CWORD": str(len(typed.split()))}
    done = CliRunner().invoke(blackstart, env={"_BLACKSTART_COMPLETE": "bash_complete", **asked})
    assert done.output.split() == [offered]


def test_pytest_command_line_has_the_blackstart_plugin_only_once_after_a_restart():
    assert pytest_command(*pytest_command("checks")[4:]).count(CHILD_PLUGIN) == 1


def test_checks_directory_of_a_source_checkout_is_not_mistaken_for_custom_checks():
    checks = Path("checks")
    checks.mkdir()
    (copy := checks / "test_guest_boot.py").write_text("# another version\n")
    assert resolve_shipped("checks") == checks
    Path("blackstart").mkdir()
    Path("blackstart/checks").symlink_to("../checks")
    assert resolve_shipped("checks") == PACKAGE / "checks"
    (own := checks / "test_mine.py").touch()
    assert resolve_shipped("checks") == checks
    assert (is_source_copy(copy), is_source_copy(own)) == (True, False)


@pytest.mark.extended(keep=2)
@pytest.mark.parametrize(
    "command", ["verify", "doctor", "graph", "power", "addresses", "recover", "halt"]
)
def test_command_without_a_site_or_a_running_rack_offers_an_inventory_first(command, monkeypatch):
    monkeypatch.setattr(RackAccessLocation, "is_up", False)
    error = run(command).exception
    assert isinstance(error, UsageError)
    assert f" {command} --inventory FILE" in str(error).splitlines()[1]


def test_graph_reports_a_missing_drawing_library_before_it_needs_a_site():
    program = "import sys; sys.modules['matplotlib'] = None; import blackstart.__main__"
    command = [sys.executable, "-c", program, "graph", "--svg", "boot.svg"]
    result = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)
    assert (result.returncode, "matplotlib is not installed" in result.stderr) == (2, True)
