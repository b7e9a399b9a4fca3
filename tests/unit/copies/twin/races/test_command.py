"""``--races`` from the command line to the verdict."""

import pickle
from pathlib import Path

import pytest

from blackstart.cli import verify, verify_twin, watch
from blackstart.cli.twins.options import TwinOptions
from blackstart.cli.twins.trials import merge, no_twin, result_of
from blackstart.copies.twin.loss import RESEMBLES, TwinLimitation, TwinRegression
from blackstart.copies.twin.races.search import StartupRaceSearch
from blackstart.copies.twin.races.trial import StartupRaceTrial
from blackstart.copies.twin.trial import TwinBootTest
from blackstart.model.hosts.races import RaceTestResult
from tests.support.copies import boot_race_model
from tests.support.copies.boot_race_model import APP, REDIS
from tests.support.verify.scripted_host import scripted_home

RACE = "app.service does not recover if redis.service starts 45 s late"


@pytest.fixture
def home(tmp_path, monkeypatch):
    """A site whose twins skip their usual boots. ``home.trials`` collects them."""

    def run(trial):
        site.trials.append(trial)
        trial.settings.find_races(trial)

    with scripted_home(tmp_path) as site, monkeypatch.context() as patch:
        site.trials = []
        patch.setattr(verify, "boot_twins", verify_twin.boot_twins)
        patch.setattr(TwinBootTest, "_run", run)
        yield site


@pytest.fixture
def model(monkeypatch):
    """Replace the delayed boots with a model of a host that has one race."""
    host = boot_race_model.World(
        boot_race_model.home(uses=[(APP, REDIS)], gaps=("/mnt/nas",)), {(APP, REDIS)}
    )
    monkeypatch.setattr(
        StartupRaceTrial,
        "_prepare",
        lambda self: setattr(self, "_search", StartupRaceSearch(host.topology)),
    )
    monkeypatch.setattr(
        StartupRaceTrial, "_run_round", lambda self, plan: self._search.record(host.boot(plan))
    )
    return host


def test_verify_is_no_go_until_a_boot_race_is_fixed(home, model):
    result = home.run("verify --twin --races")
    text = " ".join(result.stdout.split())
    assert result.exit_code == 1
    assert RACE in result.stderr
    for part in (RACE, f"After={REDIS}", "the twin recovered", "not tested for races: /mnt/nas"):
        assert part in text
    model.topology = model.topology.with_orderings([(APP, REDIS)])
    assert home.run("verify --twin --races").exit_code == 0


def test_boot_race_test_is_unproven_if_login_to_the_twin_fails(home):
    result = home.run("verify --twin --races")
    assert result.exit_code == 3
    assert "the test for races did not finish" in result.stdout


@pytest.mark.usefixtures("model")
def test_boot_race_found_in_a_modified_twin_is_not_saved_as_a_finding(home, tmp_path):
    (tmp_path / "change.sh").write_text("true\n")
    assert home.run(f"verify --twin --races --change-script {tmp_path}/change.sh").exit_code == 1
    assert APP not in home.run("verify").stdout


@pytest.mark.usefixtures("model")
def test_boot_race_result_survives_pickling_for_a_dask_worker(home):
    home.run("verify --twin --races")
    options = TwinOptions(False, 1 << 30, None, engine="dask://127.0.0.1:1", races=True)
    sent = pickle.loads(pickle.dumps(result_of(home.trials, options, "verify")))
    assert options.local_reason is None
    assert merge([sent, no_twin("other", "no login")]).races[0].confirmed[0].race.describe() == RACE


def test_watch_passes_the_races_option_to_its_scheduled_runs():
    options = {"twin": "weekly", "races": True, "twin_limit": None, "twin_cache": None}
    assert "--races" in watch._build_run_command(Path("home.yaml"), "04:30", options)


def test_possible_race_is_named_in_the_summary_and_neither_blocks_nor_closes_a_race(
    home, model, monkeypatch
):
    def run_round(self, plan):
        lack = TwinLimitation("it still runs", minor=True)
        self._suspicions[APP] = TwinRegression(RESEMBLES, APP, "No data found", lack=lack)
        self._search.record(model.boot(plan))

    monkeypatch.setattr(StartupRaceTrial, "_run_round", run_round)
    racing, ordered = model.topology, model.topology.with_orderings([(APP, REDIS)])
    model.topology = ordered
    result = home.run("verify --twin --races --all")
    assert result.exit_code == 0
    assert f"may have lost a race: {APP}" in result.stdout
    assert "No data found" in result.stdout
    model.topology = racing
    assert "may have lost" not in home.run("verify --twin --races").stdout  # it is confirmed
    model.topology = ordered
    assert home.run("verify --twin --races").exit_code == 1


def test_possible_race_is_not_recorded_as_a_tested_dependency():
    result = RaceTestResult(host="nas", survived={REDIS: (APP, "cron.service")}, suspected=(APP,))
    assert result.survived_without_warning == {REDIS: ("cron.service",)}
