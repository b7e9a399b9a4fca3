"""The table of what each service survives claims only what a real drill has shown."""

import json
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner

from blackstart.cli.main import blackstart
from blackstart.drills.safety.journal_steps import StoredPlan
from blackstart.model.faults.strength import FaultStrength
from blackstart.model.results.reasons import EngineVerdictReason
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.reports.drill import overview
from blackstart.reports.drill.contents import load_report_contents
from blackstart.reports.drill.summary import write_summary
from blackstart.reports.findings.store import load_current_findings
from blackstart.reports.history.services import _drill_problem_row
from blackstart.reports.survival import collect
from blackstart.reports.survival.affected import FaultScope
from blackstart.reports.survival.collect import survival_of_drills, survival_of_site
from blackstart.reports.survival.machines import machines_of_drill
from blackstart.reports.survival.model import ServiceDrillResult, ServiceId, ServiceSurvivalTable
from tests.support.reports import drill_directory
from tests.support.reports.stored_site import (
    DAY_S,
    INVENTORY,
    TEXT,
    TODAY,
    States,
    StoredSite,
    failing,
    lasting,
)


@pytest.fixture
def site(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> StoredSite:
    monkeypatch.chdir(tmp_path)
    return StoredSite(tmp_path / "reports/drills")


def table_of(site: StoredSite) -> ServiceSurvivalTable:
    return survival_of_site(INVENTORY, site.drills, TODAY)


def results_of(
    table: ServiceSurvivalTable, fault: str
) -> dict[str, tuple[ServiceDrillResult, ...]]:
    rows = (row for row in table.rows if fault in row.results)
    return {row.service.removesuffix(".service"): row.results[fault] for row in rows}


def outcomes(table: ServiceSurvivalTable, fault: str) -> dict[str, str]:
    return {name: own[0].outcome.value for name, own in results_of(table, fault).items()}


def test_rows_omit_plumbing_and_columns_include_valid_consents(site: StoredSite) -> None:
    site.nas_outage(20)
    table = table_of(site)
    assert table.faults == ("nas-stop", "cpu-load")
    assert [row.service.removesuffix(".service") for row in table.rows] == [
        *("container blog/web", "ledger", "music", "postgresql", "shop"),
        *("nfs-server", "report"),
    ]


def test_nas_outage_tries_only_the_users_of_the_stopped_protocols(site: StoredSite) -> None:
    site.nas_outage(20, back_s={"nfs-server": 3})
    assert outcomes(table_of(site), "nas-stop") == {
        "ledger": "stayed up",
        "nfs-server": "recovered",
    }
    site.nas_outage(20, values=lasting(20, protocols=("nfs", "smb")))
    assert outcomes(table_of(site), "nas-stop")["music"] == "stayed up"


def test_nas_outage_tries_the_users_of_a_disk_image_on_a_share(site: StoredSite) -> None:
    app = site.states["app"]
    image = {"source": "/dev/loop0", "type": "ext4", "backing_file": "/mnt/books/shop.img"}
    app["mounts"]["value"]["/srv/shop"] = image
    app["behaviour"]["value"]["services"]["shop.service"]["files"] = {"/srv/shop/orders": {}}
    site.nas_outage(20)
    assert outcomes(table_of(site), "nas-stop")["shop"] == "stayed up"


def test_restart_tries_the_service_and_its_clients_on_every_host(site: StoredSite) -> None:
    site.break_service("service-restart", "postgresql.service", back_s={"postgresql": 4.5})
    results = results_of(table_of(site), "service-restart")
    assert {name: (own.recovery_s, own.target) for name, (own,) in results.items()} == {
        "postgresql": (4.5, ""),
        "shop": (None, "postgresql"),
        "report": (None, "postgresql on app"),
    }


@pytest.mark.parametrize(("unit", "is_tried"), [("music.service", True), ("shop.service", False)])
def test_restart_of_a_dns_server_tries_its_subject_without_a_failed_query(site, unit, is_tried):
    site.states["app"]["ports"]["value"]["listeners"]["53/tcp"] = {"unit": "music.service"}
    directory = site.drills / site.break_service("service-restart", unit)
    plan = {"fault": "service-restart", "target": "app", "prior": {"unit": unit}}
    scope = FaultScope(
        StoredPlan.from_document(plan), FaultStrength(), machines_of_drill(directory)
    )
    assert scope.concerns(ServiceId("app", "dns/ns1")) is is_tried


def test_failure_of_one_service_does_not_fail_another(site: StoredSite) -> None:
    site.break_service("service-restart", "postgresql.service", change=failing("shop"))
    expected = {"postgresql": "survived", "shop": "fail", "report": "stayed up"}
    assert outcomes(table_of(site), "service-restart") == expected


def test_client_that_has_not_reconnected_is_unproven(site):
    services = site.states["app"]["behaviour"]["value"]["services"]
    services["postgresql.service"] = {"start": 5}

    def change(states: States) -> None:
        services = states["app"]["behaviour"]["value"]["services"]
        services["postgresql.service"]["start"] = 9000
        services["shop.service"]["connections"] = {}

    site.break_service("service-restart", "postgresql.service", change=change)
    table = table_of(site)

    expected = dict.fromkeys(("postgresql", "shop", "report"), "unproven")
    assert outcomes(table, "service-restart") == expected
    (shop,) = (row for row in table.rows if row.service == "shop.service")
    assert _drill_problem_row(shop).text == "may be broken in a drill (Service restart)"


def test_lost_data_and_ports_fail_their_owners(site: StoredSite) -> None:
    def change(states: States) -> None:
        states["app"]["directories"]["value"]["ledger"] |= {"kind": "missing", "files": 0}
        states["app"]["ports"]["value"]["listeners"] = {}

    site.drill("test_node_is_busy[app]", "cpu-load", "app", change=change)
    found = outcomes(table_of(site), "cpu-load")
    assert {name for name in found if found[name] == "fail"} == {"ledger", "postgresql"}
    assert found["music"] == "stayed up"


def test_service_that_needs_the_internet_fails_although_it_came_back(site: StoredSite) -> None:
    losses = [
        {"label": name, "verdict": verdict, "services": [("app", f"{name}.service")]}
        for name, verdict in (("shop", "fail"), ("music", "pass"))
    ]
    path = "offline/hosts/app/units/shop.service"
    failure = Judgement(
        name="works-offline", target="app", verdict=Verdict.FAIL, reason="needs it", path=path
    )
    steps = (("offline.compared", {"compared": 5, "losses": losses}),)
    site.drill("test_outage[app]", "internet-cut-off", "app", extra=(failure,), more_steps=steps)

    results = outcomes(table_of(site), "internet-cut-off")
    assert [results[name] for name in ("shop", "music", "ledger")] == [
        *("fail", "tolerated", "stayed up")
    ]
    (finding,) = load_current_findings(site.drills, "home", INVENTORY).open_findings
    assert (finding.subject, finding.results[0].harms) == ("shop.service", ("cold-start",))


def test_oom_kill_of_a_container_is_not_filling_memory(site: StoredSite) -> None:
    site.break_service("memory", "blog-web-1", "container", back_s={"container blog/web": 7})
    table = table_of(site)
    assert outcomes(table, "oom-kill") == {"container blog/web": "recovered"}
    assert "memory" not in table.faults


def test_killed_service_that_only_the_undo_started_has_failed(site: StoredSite) -> None:
    healed = Judgement(name="healed", target="app", verdict=Verdict.FAIL, reason="still down")
    site.break_service("service-kill", "music.service", back_s={"music": 61}, extra=(healed,))
    assert outcomes(table_of(site), "service-kill") == {"music": "fail"}


def test_victim_of_full_memory_that_the_undo_started_has_failed(site: StoredSite) -> None:
    healed = Judgement(name="healed", target="app", verdict=Verdict.FAIL, reason="still down")
    back_s = {"music": 61, "shop": 3}
    site.drill("test_memory_until_oom[app]", "memory", "app", back_s=back_s, extra=(healed,))
    found = outcomes(table_of(site), "memory")
    assert (found["music"], found["shop"], found["ledger"]) == ("fail", "recovered", "stayed up")


@pytest.mark.parametrize(
    "drill",
    [
        {"begin": {"twin_of": "home"}},
        {"begin": {"simulated": True}},
    ],
    ids=["twin", "simulated"],
)
def test_drill_without_real_proof_fills_no_cell(site: StoredSite, drill: dict[str, Any]) -> None:
    site.nas_outage(20, **drill)
    assert not any(row.results for row in table_of(site).rows)


def test_fault_that_ended_early_proves_only_its_failures(site: StoredSite) -> None:
    early = Judgement(name="dead-man", target="nas", verdict=Verdict.UNPROVEN, reason="fired")
    site.nas_outage(300, change=failing("shop"), extra=(early,))
    assert outcomes(table_of(site), "nas-stop") == {
        "shop": "fail",
        "ledger": "unproven",
        "nfs-server": "unproven",
    }


def test_host_that_could_not_be_compared_has_no_results(site: StoredSite) -> None:
    def change(states: States) -> None:
        failing("shop")(states)
        states["nas"]["units"] = {"source": "test", "error": "timed out"}

    site.break_service("service-restart", "postgresql.service", change=change)
    assert "report" not in outcomes(table_of(site), "service-restart")


def test_failure_stays_until_the_service_passes_a_drill_that_is_as_strong(site: StoredSite) -> None:
    def ledger() -> list[tuple[str, float]]:
        results = results_of(table_of(site), "nas-stop")["ledger"]
        return [(result.outcome.value, result.strength.duration_s) for result in results]

    site.nas_outage(300, change=failing("ledger"))
    site.nas_outage(20)
    assert ledger() == [("fail", 300), ("stayed up", 20)]
    site.nas_outage(300)
    assert ledger() == [("stayed up", 300)]
    site.nas_outage(20, change=failing("ledger"))
    assert ledger() == [("fail", 20)]


def test_pass_while_the_service_is_still_down_keeps_its_failure(site: StoredSite) -> None:
    site.nas_outage(20, change=failing("ledger"))
    failing("ledger")(site.states)
    site.nas_outage(20)
    assert outcomes(table_of(site), "nas-stop")["ledger"] == "fail"


def test_pass_clears_the_failure_of_a_client_without_a_known_connection(site: StoredSite) -> None:
    site.nas_outage(20, change=failing("shop"))
    site.nas_outage(20)
    assert outcomes(table_of(site), "nas-stop")["shop"] == "stayed up"


def test_result_from_before_a_change_is_old(site: StoredSite) -> None:
    site.drill("test_node_is_busy[app]", "cpu-load", "app")
    app = site.states["app"]
    app["containers"]["value"]["blog/web"]["image_id"] = "b2"
    app["behaviour"]["value"]["services"]["shop.service"]["version"] = "v2"
    app["edited"]["value"] = ["/etc/systemd/system/ledger.service", "/etc/musicbox.conf"]
    site.nas_outage(20)
    table = table_of(site)
    assert {name: own.changed for name, (own,) in results_of(table, "cpu-load").items()} == {
        "container blog/web": "its image changed",
        "shop": "its program changed",
        "ledger": "/etc/systemd/system/ledger.service was edited",
        "music": "",
        "postgresql": "",
    }
    assert not results_of(table, "nas-stop")["ledger"][0].changed


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("file", "owner"),
    [
        ("prometheus/alertmanager.yml", "prometheus-alertmanager"),
        ("default/prometheus-alertmanager", "prometheus-alertmanager"),
        ("prometheus/blackbox.yml", "prometheus-blackbox-exporter"),
        ("prometheus/rules.yml", "prometheus"),
    ],
)
def test_edit_in_a_shared_directory_concerns_only_its_program(site, file, owner):
    units = site.states["app"]["units"]["value"]["units"]
    for suffix in ("", "-alertmanager", "-blackbox-exporter"):
        units[f"prometheus{suffix}.service"] = units["shop.service"].copy()
    site.drill("test_node_is_busy[app]", "cpu-load", "app")
    site.states["app"]["edited"]["value"] = [f"/etc/{file}"]
    site.nas_outage(20)
    results = results_of(table_of(site), "cpu-load")
    assert [name for name, (result,) in results.items() if result.changed] == [owner]


def test_side_effect_that_the_undo_restarted_fails_instead_of_the_target(site):
    restarted = Judgement(
        name=EngineVerdictReason.NOT_HEALED,
        target="app",
        verdict=Verdict.FAIL,
        reason="it stayed down",
        evidence=("affected: container blog-web-1",),
    )
    site.break_service("service-kill", "shop.service", extra=(restarted,))
    results = results_of(table_of(site), "service-kill")
    assert [name for name, (own,) in results.items() if own.outcome == "fail"] == [
        "container blog/web"
    ]


def test_second_edit_of_a_file_makes_a_result_old(site: StoredSite) -> None:
    def record(days: float) -> None:
        times = {"/etc/shop.conf": drill_directory.WALL + days * DAY_S, "/etc/music/a": 1.0}
        site.states["app"]["edited"]["value"] = list(times)
        site.states["app"]["edit_times"] = {"value": times, "source": "test"}

    record(0.5)
    site.drill("test_node_is_busy[app]", "cpu-load", "app")
    record(1.5)
    site.nas_outage(20)
    results = results_of(table_of(site), "cpu-load")
    assert [name for name, (result,) in results.items() if result.changed] == ["shop"]


@pytest.mark.parametrize(("day", "is_old"), [(0.5, False), (2, True)])
def test_change_that_a_later_verify_saw_makes_a_result_old(
    site: StoredSite, day: float, is_old: bool
) -> None:
    site.break_service("service-restart", "shop.service")
    state = site.states["app"] | {"taken_at": int(drill_directory.WALL + day * DAY_S)}
    state["behaviour"]["value"]["services"]["shop.service"]["version"] = "v2"
    file = Path("reports/verify/states/home/app.json")
    file.parent.mkdir(parents=True)
    file.write_text(json.dumps({"latest": {"state": state}}))
    assert bool(results_of(table_of(site), "service-restart")["shop"][0].changed) is is_old


def test_probes_judge_declared_guests_and_services(tmp_path: Path) -> None:
    story = drill_directory.FAILED
    write_summary(drill_directory.make(tmp_path, type(story)(**vars(story) | {"held_s": 0.0})))
    found = outcomes(survival_of_drills("rack", tmp_path, TODAY), "reboot")
    assert {name for name in found if found[name] == "fail"} == {"guest k3s1", "service/k3s1"}
    assert (found["guest maas"], found["service/web"]) == ("recovered", "recovered")
    assert "guest dns2" not in found


def test_repeated_drills_are_read_once(site: StoredSite, monkeypatch: pytest.MonkeyPatch) -> None:
    names = [site.nas_outage(20) for _ in range(3)]
    read, original = [], collect.machines_of_drill
    monkeypatch.setattr(collect, "machines_of_drill", lambda at: read.append(at) or original(at))
    assert results_of(table_of(site), "nas-stop")["ledger"][0].drill == names[-1]
    assert read == [site.drills / names[-1]]


def test_damaged_states_prove_nothing(site: StoredSite) -> None:
    (site.drills / site.nas_outage(20) / "host-states.json").write_text('{"hosts": [1]')
    assert table_of(site).rows == ()


def test_front_page_and_json_show_the_table(site: StoredSite, tmp_path: Path) -> None:
    Path("site.yaml").write_text(TEXT)
    units = site.states["app"]["units"]["value"]["units"]
    units["<b>.service"] = units["shop.service"].copy()
    site.nas_outage(300, change=failing("ledger"), begin={"inventory": "site.yaml"})
    contents = load_report_contents(tmp_path / "none", site.drills)
    page = overview.page(contents, overview.AllureLinks(), datetime.now(UTC))
    assert '<th scope="row">&lt;b&gt;</th>' in page
    assert '<td data-of="CPU load" class="untried">not tried</td>' in page
    assert "FAIL</b><small>target: nas</small><small>duration=5m protocols=nfs</small>" in page

    CliRunner().invoke(blackstart, ["history", "--inventory", "site.yaml", "--json", "out.json"])
    services = json.loads(Path("out.json").read_text())["survival"]["services"]
    ledger = next(row["results"] for row in services if row["service"] == "ledger.service")
    assert ledger["cpu-load"] == []
    assert (
        ledger["nas-stop"][0].items()
        >= {"outcome": "fail", "old": False, "started": "2026-01-02T00:00:00Z"}.items()
    )
    assert ledger["nas-stop"][0]["strength"] == {"duration": 300, "protocols": ["nfs"]}
