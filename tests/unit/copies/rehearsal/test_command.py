"""``blackstart rehearse --plan`` as a person types it: what is restored where, and what is not."""

import json
from collections.abc import Mapping
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import click
import pytest
from click.testing import CliRunner

from blackstart.cli.main import blackstart
from blackstart.copies.rehearsal.model import BackedUpGuest, RehearsalPlan
from blackstart.drills.safety.scenario_id import retest_arguments
from blackstart.drivers.reachability import UnreachableEndpoints
from blackstart.errors import Refusal, Unproven, UsageError
from blackstart.loader.inventory import load
from blackstart.model.hypervisors.proxmox_facts import ClusterVotes, ProxmoxFacts
from blackstart.model.values.observed import Observed
from blackstart.predict.forecast.model import (
    ForecastOperation,
    MeasuredOutage,
    MeasuredOutages,
    PastDrill,
)
from blackstart.predict.upgrades.model import DebianPackage, PendingGuestUpgrade
from blackstart.runtime.shipped import resolve_test_argument
from blackstart.verify.automation import notify
from blackstart.verify.automation.schedule import DrillSchedule
from tests.support.checks.proxmox_cases import saved
from tests.support.common import inline_pytest
from tests.support.invariants.drill_evidence import lost, seen
from tests.support.reports.drill_directory import Story, make
from tests.support.sites.proxmox_site import (
    BACKUPS,
    DAY_S,
    NOW,
    cluster,
    document,
    facts,
    hypervisor,
    readiness,
)

CONFIG = {"memory": "2048", "scsi0": "local:1/x.raw,size=8G", "hostpci0": "mapping=gpu"}
HELD = BackedUpGuest(config=CONFIG, drives=("scsi0",))


class Connected:
    """A site whose backups can be opened."""

    def __init__(self, proxmox: ProxmoxFacts, archives: Mapping[str, Observed[Any]]) -> None:
        self.state_readers = self.guest_readers = None
        self.greetings: dict[str, Any] = {}
        self.reachability = UnreachableEndpoints()
        self.inventory = load(Path("lab.yaml"))
        self.facts, self.host_boots = facts, dict
        self.readiness = lambda: readiness(proxmox)
        self.opened: dict[str, tuple[str, str]] = {}
        self._archives = archives

    def __enter__(self) -> Any:
        return self

    def __exit__(self, *_: object) -> None:
        """Nothing to close."""

    def archives(self, wanted: Mapping[str, tuple[str, str]]) -> Mapping[str, Observed[Any]]:
        self.opened = dict(wanted)
        return {guest: self._archives.get(guest, seen(HELD)) for guest in wanted}


@pytest.fixture
def typed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Any:
    """Runs the command on this site; its exit code and output."""
    monkeypatch.chdir(tmp_path)

    def run(
        *words: str,
        given: ProxmoxFacts | None = None,
        archives: Mapping[str, Observed[Any]] | None = None,
        plan: tuple[str, ...] = ("--plan",),
        **declared: Any,
    ) -> tuple[int, str]:
        Path("lab.yaml").write_text(json.dumps(document(**declared)))
        site = Connected(given or cluster(), archives or {})
        monkeypatch.setattr("blackstart.cli.rehearse.connect", lambda *_, **__: site)
        result = CliRunner().invoke(
            blackstart, ["rehearse", "--inventory", "lab.yaml", *plan, *words]
        )
        if isinstance(result.exception, Exception):
            raise result.exception
        return result.exit_code, result.output

    return run


def test_restore_test_plan_shows_a_guests_new_vmid_size_and_source_backup(
    typed: Any,
) -> None:
    code, told = typed("--all", rehearse={"share": 0.9})
    assert code == 0, told
    assert told.startswith("PLAN      rehearsal of home: 3 guests in 1 batch")
    assert "box (101) is restored as 9000: 2.0 GiB of memory, 8.0 GiB on" in told
    assert "from pbs:backup/vm/101, 24h00m old\n" in told
    assert "removed from the copy's configuration: hostpci0" in told
    assert "nothing was changed" in told


def test_restore_test_plan_forecasts_its_duration_from_earlier_restore_tests(
    typed: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert "forecast  duration unknown" in typed("box")[1]
    occasion = ForecastOperation(fault="rehearsal", target="a1", copies=("box",))
    measured = MeasuredOutages(
        seen={"copy/box": MeasuredOutage(gone_s=0, lower_s=200, upper_s=200)}
    )
    earlier = (PastDrill(id="one", occasion=occasion, measured=measured),)
    monkeypatch.setattr("blackstart.cli.rehearse.past_drills", lambda *_: earlier)
    code, told = typed("box", "--json", "plan.json")
    assert (code, "forecast  copy/box expected to serve after " in told) == (0, True), told
    (turn,) = json.loads(Path("plan.json").read_text())["turns"]
    (back,) = (it["back"] for it in turn["outage"]["forecast"]["returns"])
    assert back["lower_s"] < 200 < back["upper_s"]


def test_restore_test_plan_is_written_as_json_with_vmids_and_memory(typed: Any) -> None:
    code, _ = typed("box", "--json", "plan.json")
    told = json.loads(Path("plan.json").read_text())
    assert code == 0
    (turn,) = told["turns"]
    (copy,) = turn["copies"]
    assert (copy["guest"], copy["vmid"], copy["copy"], copy["rpo"]) == ("box", 101, 9000, 8 * DAY_S)
    assert turn["memory"] == 2 << 30
    assert copy["agent"] is False


@pytest.mark.parametrize("onboot", [False, True])
def test_restore_test_plan_also_restores_the_dhcp_server_guest_that_a_guest_needs(
    typed: Any, monkeypatch: pytest.MonkeyPatch, onboot: bool
) -> None:
    """The router's DHCP server is no alternative for a copy."""
    leasing = facts()
    changed = {"onboot": seen(onboot), "config": seen({"ipconfig0": "ip=dhcp"})}
    guests = {**leasing.guests, "box": leasing.guests["box"].model_copy(update=changed)}
    monkeypatch.setitem(globals(), "facts", lambda: leasing.model_copy(update={"guests": guests}))
    servers = {
        "own": {"address": "192.0.2.62", "interface": "eth0", "guest": "far"},
        "router": {"address": "192.0.2.254", "interface": "eth0"},
    }
    site = {"dhcp": servers, "rehearse": {"share": 0.9}}
    code, told = typed("box", **site)
    assert (code, "2 guests in 1 batch" in told) == (0, True), told
    assert told.index("far (102)") < told.index("dependency of box") < told.index("box (101)")
    code, told = typed("box", given=saved(BACKUPS[0]), **site)
    assert (
        code,
        "depends on far, which this batch does not include among its restored guests" in told,
    ) == (0, True), told


def test_restore_test_refuses_a_guest_that_does_not_fit_in_memory_and_prints_a_fix(
    typed: Any,
) -> None:
    code, told = typed("--all", rehearse={"share": 0.5})
    assert code == 1
    assert "FAIL" in told
    assert "refused   box: the guest needs 2.0 GiB of memory, but only 0.0 GiB" in told
    assert "inspect: shut down unneeded guests there, or raise `rehearse: {share: ...}`" in told


def test_restore_test_plan_fails_for_a_missing_or_outdated_backup(typed: Any) -> None:
    old = BACKUPS[0].model_copy(update={"made_at": NOW - 9 * DAY_S})
    code, told = typed("box", "far", given=saved(old))
    assert code == 1
    assert "9.0 days old (the limit is 8.0 days)" in told
    assert "refused   far: the guest has no backup (api pbs)" in told
    assert "inspect: back up guest 102 on a2" in told


def test_restore_test_plan_skips_a_backup_that_failed_verification(typed: Any) -> None:
    bad = {"volid": "pbs:backup/vm/101/new", "made_at": NOW - 60, "verified": "failed"}
    code, told = typed("box", given=saved(BACKUPS[0].model_copy(update=bad), BACKUPS[0]))
    assert code == 0
    assert "from pbs:backup/vm/101, " in told


def test_restore_test_plan_is_unproven_when_a_backup_is_unreadable(typed: Any) -> None:
    code, told = typed("box", archives={"box": lost("api extractconfig", "500 cut off")})
    assert code == 3
    assert "unproven  box: pbs:backup/vm/101 could not be opened: api extractconfig: 500" in told
    places = {name: lost("api pbs") for name in ("a1/pbs", "a2/pbs")}
    code, told = typed(
        "box", given=cluster(volumes_by_storage={**cluster().volumes_by_storage, **places})
    )
    assert (code, "api pbs: no answer" in told) == (3, True)


def test_restore_test_plan_avoids_a_host_whose_free_memory_is_unreadable(typed: Any) -> None:
    silent = hypervisor("a1", memory=lost("api a1 status"))
    code, told = typed("box", given=cluster(hypervisors={"a1": silent, "a2": hypervisor("a2")}))
    assert code == 0
    assert "on a2, uses" in told


def test_host_loss_restore_test_places_the_guests_of_that_host_on_the_other_hosts(
    typed: Any,
) -> None:
    code, told = typed("--lost", "a1", rehearse={"share": 0.9})
    assert code == 0, told
    assert "on a2, uses" in told
    assert "on a1, uses" not in told
    assert "far (102)" not in told, "it is on a2"
    assert "far (102)" in typed("--lost", "a1", "far", rehearse={"share": 0.9})[1]


def test_host_loss_restore_test_is_refused_when_losing_the_host_would_break_quorum(
    typed: Any,
) -> None:
    """Proxmox VE refuses to restore anything then; the guests' backups are well all the same."""
    votes = ClusterVotes(nodes={"a1": 2, "a2": 1}, device=None, links={})
    code, told = typed("--lost", "a1", given=cluster(votes=seen(votes)), rehearse={"share": 0.9})
    assert code == 1
    assert "refused   a1: without a1, the cluster has 1 of the 2 votes that quorum needs" in told
    assert "run `pvecm expected 1`" in told
    code, told = typed("--lost", "a1", given=cluster(votes=lost("api")), rehearse={"share": 0.9})
    assert code == 3
    assert "unproven  a1: could not determine whether the other nodes have quorum" in told


@pytest.mark.parametrize(
    ("words", "told"),
    [
        (("--lost", "a7"), "no guest is declared on a7"),
        (("--lost", "a1", "--all"), "name the guests to rehearse, or give --all"),
        ((), "name the guests to rehearse, or give --all"),
        (("box", "--all"), "name the guests to rehearse, or give --all"),
        (("bax",), "bax is not a guest of home.*box"),
    ],
)
def test_restore_test_command_rejects_invalid_arguments_with_a_usage_error(
    typed: Any, words: tuple[str, ...], told: str
) -> None:
    with pytest.raises(UsageError, match=told):
        typed(*words)


def test_restore_test_command_is_a_usage_error_on_a_site_without_proxmox(typed: Any) -> None:
    with pytest.raises(UsageError, match="has no Proxmox VE"):
        typed(
            "--all",
            proxmox=None,
            nodes={"k1": {"address": "192.0.2.11", "api": "libvirt"}},
            guests={"box": {"node": "k1", "address": "192.0.2.61", "mac": "bc:24:11:00:00:01"}},
            dns=None,
            backups={},
            k3s=None,
        )


class TestArmed:
    """What is planned is then done, a drill for each turn."""

    @pytest.fixture
    def drilled(self, monkeypatch: pytest.MonkeyPatch) -> list[dict[str, Any]]:
        """The drills that were asked for, each with a copy of its plan."""
        asked: list[dict[str, Any]] = []

        def drill(**words: Any) -> None:
            scenario, option = words["pytest_args"]
            plan = Path(option.partition("=")[2])
            kept = plan.rename(f"drill-{len(asked)}.json")
            asked.append(words | {"plan": plan, "pytest_args": (scenario, f"--rehearsal={kept}")})
            raise SystemExit(1)

        monkeypatch.setattr("blackstart.cli.rehearse.drill", drill)
        return asked

    def test_restore_test_command_with_the_arm_option_passes_the_plan_to_the_drill_runner(
        self, typed: Any, drilled: list[dict[str, Any]], pytester: pytest.Pytester
    ) -> None:
        code, told = typed("--all", plan=("--arm", "home"), rehearse={"share": 0.65})
        assert code == 1
        assert "nothing was changed" not in told
        (words,) = drilled
        scenario, option = words["pytest_args"]
        assert (words["arm"], words["inventory_file"]) == ("home", "lab.yaml")
        result = inline_pytest.run(pytester, scenario, str(option), "--collect-only", "-q")
        assert [line for line in result.outlines if "test_restore[" in line] != []

    @pytest.mark.usefixtures("drilled")
    def test_dry_run_of_a_restore_test_does_not_print_pass(self, typed: Any) -> None:
        code, told = typed("box", "--json", "plan.json")
        assert (code, "PASS" in told) == (0, False)
        assert json.loads(Path("plan.json").read_text())["plan_only"] is True
        code, told = typed("box", "--json", "done.json", plan=("--arm", "home"))
        assert (code, "PASS" in told) == (1, False)
        done = json.loads(Path("done.json").read_text())
        assert (done["verdict"], done["plan_only"]) == ("fail", False)

    def test_temporary_plan_file_of_a_restore_test_is_deleted_once_read(
        self, typed: Any, drilled: list[dict[str, Any]], pytester: pytest.Pytester
    ) -> None:
        """So that a drill that is killed does not leave it."""
        typed("box", plan=("--arm", "home"))
        scenario, option = drilled[0]["pytest_args"]
        plan = Path(option.partition("=")[2]).rename("rehearsal-1.json")
        assert (
            inline_pytest.run(pytester, scenario, f"--rehearsal={plan}", "--collect-only").ret == 0
        )
        assert not plan.exists()

    def test_concurrent_restore_tests_use_separate_plan_files(
        self, typed: Any, drilled: list[dict[str, Any]], monkeypatch: pytest.MonkeyPatch
    ) -> None:
        for process in (41, 42):
            monkeypatch.setattr("os.getpid", lambda process=process: process)
            typed("box", plan=("--arm", "home"))
        assert len({words["plan"] for words in drilled}) == 2

    def test_restore_test_for_a_simulated_host_failure_selects_the_scenario_for_that_host(
        self, typed: Any, drilled: list[dict[str, Any]], pytester: pytest.Pytester
    ) -> None:
        typed("--lost", "a1", plan=("--arm", "home"), rehearse={"share": 0.9})
        ((scenario, option),) = (words["pytest_args"] for words in drilled)
        result = inline_pytest.run(pytester, scenario, str(option), "--collect-only", "-q")
        assert [line for line in result.outlines if "test_node_lost[a1-1]" in line] != []

    def test_raw_lxc_mount_entries_are_removed_from_a_test_restored_container(
        self, typed: Any, drilled: list[dict[str, Any]]
    ) -> None:
        held = BackedUpGuest(
            config={"rootfs": "local:1/x.raw,size=8G", "lxc.mount.entry": "/srv srv none bind"}
        )
        _, told = typed("box", plan=("--arm", "home"), archives={"box": seen(held)})
        assert len(drilled) == 1
        assert "removed from the copy's configuration: lxc.mount.entry" in told

    def test_restore_scenario_is_skipped_when_run_directly_without_a_plan_file(
        self, pytester: pytest.Pytester
    ) -> None:
        result = inline_pytest.run(
            pytester, resolve_test_argument("scenarios/test_restore.py"), "-rs"
        )
        result.assert_outcomes(skipped=1)
        result.stdout.fnmatch_lines(["*runs only as part of `blackstart rehearse`*"])

    def test_restore_test_command_requires_exactly_one_of_the_plan_and_arm_options(
        self, typed: Any
    ) -> None:
        for words in ((), ("--plan", "--arm", "home")):
            with pytest.raises(UsageError, match=r"give --plan .* or --arm SITE"):
                typed("--all", plan=words)


class TestScheduled:
    """A schedule's command line, with pytest replaced by a drill that passes."""

    @pytest.fixture
    def pytest_runs(self, monkeypatch):
        commands = []

        def run(command, **_):
            commands.append(command)
            make(Path("reports/drills"), Story(site="home"))
            return 0

        location = SimpleNamespace(run=run, why_cannot_run=None)
        monkeypatch.setattr("blackstart.cli.drill.location_of", lambda _: location)
        monkeypatch.setattr("blackstart.cli.drill.DrillRun.publish", lambda *_, **__: None)
        return commands

    @pytest.fixture
    def sent(self, monkeypatch):
        messages = []
        monkeypatch.setattr(notify, "send_message", lambda _, sent: messages.append(sent) or {})
        return messages

    @pytest.fixture
    def scheduled(self, typed, pytest_runs):
        def run(*words, unattended=True, **site):
            fields = {"inventory": "lab.yaml", "directory": ".", "calendar": "daily"}
            schedule = DrillSchedule(
                name="weekly", site="home", command="rehearse", refuses_blockers=True, **fields
            )
            command = schedule.own_command("python", unattended=unattended)
            options = tuple(command[command.index("rehearse") + 1 :])
            return typed(*words, plan=options, notify={"to": ["file:/url"]}, **site)[0]

        return run

    def test_guards_get_the_options_of_the_schedule(self, scheduled, pytest_runs, sent):
        assert scheduled("box", "--waive", "window=a test") == 0
        (command,) = pytest_runs
        options = "--unattended", "--refuse-blockers", "--of-schedule=weekly", "--arm=home"
        assert {*options, "--waive=window=a test"} <= {*command}
        assert [message.title[:4] for message in sent] == ["PASS"]

    def test_guest_without_a_backup_fails_the_notification_of_the_others(self, scheduled, sent):
        assert scheduled("box", "far", given=saved(BACKUPS[0])) == 1
        (message,) = sent
        assert message.title == "FAIL home: cannot rehearse far"
        assert "far is not restored: the guest has no backup" in message.body
        assert "\nPASS test_" in message.body

    def test_run_without_any_drill_is_notified(self, scheduled, pytest_runs, sent):
        assert scheduled("far", given=saved(BACKUPS[0])) == 1
        assert [message.title for message in sent] == ["FAIL home: cannot rehearse far"]
        assert not pytest_runs

    def test_error_during_planning_is_notified(self, scheduled, sent):
        with pytest.raises(Unproven):
            scheduled("box", given=cluster(guests=lost("api", "no answer")))
        (message,) = sent
        assert message.title == "UNPROVEN home: the rehearsal could not be planned"
        assert "no answer" in message.body

    def test_attended_run_sends_nothing(self, scheduled, sent):
        assert scheduled("far", unattended=False, given=saved(BACKUPS[0])) == 1
        with pytest.raises(UsageError):
            scheduled("bax", unattended=False)
        assert not sent

    def test_outlook_only_plans_and_names_a_missing_backup(self, scheduled, pytest_runs, sent):
        outlook = "--plan", "--outlook=outlook.json", "--outlook-at=1"
        scheduled("box", *outlook, unattended=False)
        assert {*outlook} <= {*pytest_runs[0]}
        with pytest.raises(Refusal, match="far is not restored: the guest has no backup"):
            scheduled("far", *outlook, unattended=False, given=saved(BACKUPS[0]))
        assert not sent

    def test_upgrade_cannot_run_unattended(self, scheduled):
        with pytest.raises(UsageError, match="cannot be combined"):
            scheduled("box", "--upgrade")


@pytest.mark.parametrize(
    ("scenario", "guests", "planned"),
    [
        ("test_restore[a1-2]", ["far"], "far (102)"),
        ("test_restore[a1-1]", [], "3 guests"),
        ("test_node_lost[a1-1]", ["box"], "on a2, uses"),
    ],
)
def test_printed_retest_of_a_rehearsal_is_a_valid_command(typed, scenario, guests, planned):
    command, *arguments = retest_arguments(scenario, "", guests)
    code, output = typed(*arguments, rehearse={"share": 0.9})
    assert (command, code, planned in output) == ("rehearse", 0, True), output


RESTORES = {
    "photos": {"host": "a1", "command": "restic restore latest", "sentinel": "/srv/.sentinel"}
}


def test_user_defined_restore_command_is_planned_when_named_or_with_the_all_option(
    typed: Any,
) -> None:
    line = "restore   photos on a1, below /var/tmp: restic restore latest"
    unchanged = "plan      nothing was changed"
    code, told = typed("photos", restores=RESTORES)
    assert (code, told.splitlines()) == (0, [line, unchanged])
    _, told = typed("--all", restores=RESTORES)
    assert told.startswith("PLAN      rehearsal of home: 3 guests in 2 batches")
    assert told.splitlines()[-2:] == [line, unchanged]
    typed("photos", "--json", "plan.json", restores=RESTORES)
    assert json.loads(Path("plan.json").read_text())["restores"]["photos"]["host"] == "a1"


def test_user_defined_restore_command_runs_as_a_separate_drill(
    typed: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    given: list[str] = []

    def callback(**words: Any) -> None:
        given.extend(words["pytest_args"])

    drill = click.Command("drill", params=[], callback=callback)
    monkeypatch.setattr("blackstart.cli.rehearse.drill", drill)
    code, _ = typed("photos", plan=("--arm", "home"), restores=RESTORES)
    assert code == 0
    (test,) = given
    assert test.endswith("scenarios/test_own_restore.py::test_own_restore[photos]")


def test_restore_test_fails_for_an_unrestorable_guest_even_if_the_rest_is_unproven(
    typed: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("blackstart.cli.rehearse._run_as_drills", lambda *_: 3)
    code, told = typed("--all", plan=("--arm", "home"), rehearse={"share": 0.1}, restores=RESTORES)
    assert (code, told.startswith("FAIL")) == (1, True), told


class TestUpgrade:
    """``box`` has a package due, ``far`` nothing, and the others cannot be asked."""

    @pytest.fixture(autouse=True)
    def _due(self, monkeypatch: pytest.MonkeyPatch) -> None:
        package = DebianPackage(
            name="app",
            version="2",
            architecture="all",
            file="app_2_all.deb",
            size=1 << 20,
            digest=f"sha256:{'0' * 64}",
            urls=("http://example.org/app.deb",),
            replaces="1",
        )

        def upgrade_of(_: object, guest: str) -> PendingGuestUpgrade:
            if guest not in ("box", "far"):
                raise Unproven(f"{guest} has no package lists", fix="run `apt-get update` there")
            due = {"packages": (package,), "removed": ("old",)} if guest == "box" else {}
            return PendingGuestUpgrade(guest=guest, notes=("its lists are 2h old",), **due)

        monkeypatch.setattr("blackstart.cli.rehearse.read_guest_upgrade", upgrade_of)

    def test_upgrade_trial_plan_lists_the_pending_package_changes_of_each_guest(
        self, typed: Any
    ) -> None:
        code, told = typed("--all", "--upgrade", "--json", "plan.json")
        assert code == 3
        for line in (
            *(
                "pending upgrade: 1 package, 1 removal (1.0 MiB)",
                "app 1 -> 2",
                "old will be removed",
            ),
            *(
                "far: no pending upgrades; its lists are 2h old",
                "inspect: run `apt-get update` there",
            ),
        ):
            assert line in told
        assert "far (102)" not in told
        written = json.loads(Path("plan.json").read_text())
        assert (written["verdict"], written["upgrades"]["box"]["removed"]) == ("unproven", ["old"])

    def test_upgrade_trial_restores_no_guest_when_no_upgrades_are_pending(
        self, typed: Any, monkeypatch: Any
    ) -> None:
        monkeypatch.delattr("blackstart.cli.rehearse._run_as_drills")
        code, told = typed("far", "--upgrade", plan=("--arm", "home"))
        assert (code, told) == (0, "current   far: no pending upgrades; its lists are 2h old\n")

    @pytest.mark.parametrize(("days", "exit_code"), [(7, 0), (8, 3)])
    def test_upgrade_trial_with_nothing_pending_is_unproven_when_package_lists_are_over_a_week_old(
        self, typed: Any, monkeypatch: Any, days: int, exit_code: int
    ) -> None:
        upgrade = PendingGuestUpgrade(guest="far", lists_age_s=days * DAY_S)
        monkeypatch.setattr("blackstart.cli.rehearse.read_guest_upgrade", lambda *_: upgrade)
        code, told = typed("far", "--upgrade", plan=("--arm", "home"))
        assert (code, "apt-get update" in told) == (exit_code, bool(exit_code)), told

    def test_guest_upgrade_is_unproven_if_the_rehearsal_ends_before_the_upgrade_finishes(
        self, typed: Any, monkeypatch: Any
    ) -> None:
        def drill(**words: Any) -> None:
            scenario, option = words["pytest_args"]
            plan = RehearsalPlan.model_validate_json(Path(option.partition("=")[2]).read_text())
            assert scenario.endswith("scenarios/test_upgrade.py")
            assert plan.turns[0].copies[0].upgrade.removed == ("old",)

        monkeypatch.setattr("blackstart.cli.rehearse.drill", drill)
        code, told = typed("box", "--upgrade", plan=("--arm", "home"))
        assert code == 3
        assert told.endswith(
            "UNPROVEN  upgrade of box: the rehearsal ended before the upgrade finished\n"
        )

    def test_restore_test_command_rejects_combining_the_upgrade_and_host_failure_options(
        self, typed: Any
    ) -> None:
        with pytest.raises(UsageError, match="--upgrade or --lost, not both"):
            typed("--upgrade", "--lost", "a1")
