"""Metrics as Prometheus reads them, and a dashboard that asks for no others."""

import json
import re
import shutil
import subprocess
from datetime import UTC, date, datetime, timedelta
from pathlib import Path

import pytest
from click.testing import CliRunner
from ruamel.yaml import YAML

from blackstart.cli.main import blackstart
from blackstart.loader.inventory import load
from blackstart.model.faults.strength import FaultStrength
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.model.results.workloads import WorkloadResult
from blackstart.model.site.inventory import Inventory
from blackstart.reports.drill.summary import write_summary
from blackstart.reports.findings.store import FindingStore, load_current_findings
from blackstart.reports.history.record import history
from blackstart.runtime.shipped import resolve_shipped
from blackstart.verify.automation import publish as monitoring
from blackstart.verify.automation.metrics import (
    LatestGoNoGoDecision,
    PrometheusGauge,
    metrics,
    watch_metrics,
)
from blackstart.verify.automation.watch.state import WatchState
from tests.support.paths import ROOT
from tests.support.reports.drill_directory import WALL, Story, make, nginx_back
from tests.support.reports.site_status import status_of

TODAY = date(2026, 3, 1)
DOCS = ROOT / "docs"
DASHBOARD, ALERTS = DOCS / "grafana.json", DOCS / "alerts.yaml"
MANUAL = DOCS / "reference/metrics.md"
LATE = Judgement(name="services", target="web", verdict=Verdict.FAIL, reason="no answer")
LONG = FaultStrength(values={"duration": 300.0})
TEXT = r'"(?:[^"\\\n]|\\[\\"n])*"'
NAME = r"[a-z][a-z0-9_]*"
SAMPLE = re.compile(rf"({NAME})\{{({NAME}={TEXT}(?:,{NAME}={TEXT})*)\}} (-?[0-9.]+(?:e[+-]?\d+)?)")
Series = dict[str, dict[str, float]]


def parsed(text: str) -> Series:
    """Each metric with its series; fails on what the text format of Prometheus does not allow."""
    found: Series = {}
    assert text.endswith("\n")
    lines = iter(text.splitlines())
    name = ""
    for line in lines:
        if line.startswith("# HELP "):
            name = line.split()[2]
            assert name not in found, "a metric is told in one place"
            assert len(line.split()) > 3
            assert next(lines) == f"# TYPE {name} gauge"
            found[name] = {}
            continue
        read = SAMPLE.fullmatch(line)
        assert read, line
        assert read[1] == name
        assert read[2] not in found[name], "a series is told once"
        found[name][read[2]] = float(read[3])
    return found


@pytest.fixture(scope="module")
def rack() -> Inventory:
    return load(resolve_shipped("inventory/rack.yaml"))


def with_workloads(past):
    """Give the first scenario's latest drill a workload of each kind."""
    figures = {"verdict": "pass", "text": "", "calls": 9, "failed": 2, "outage_s": 3}
    workloads = (
        WorkloadResult(name="orders", kind="writes", data={"acknowledged": 7}, **figures),
        WorkloadResult(name="basket", kind="requests", **figures),
    )
    line, *others = past.lines
    latest = line.newest_drill.model_copy(update={"workloads": workloads})
    line = line.model_copy(update={"attempts": (*line.attempts[:-1], latest)})
    return past.model_copy(update={"lines": (line, *others)})


@pytest.fixture(scope="module")
def text(rack: Inventory, tmp_path_factory: pytest.TempPathFactory) -> str:
    """A drill that passed and then failed, one that was refused, and a finding with a date."""
    folder = tmp_path_factory.mktemp("metrics")
    stories = (
        Story(held_s=0.0),
        Story(held_s=0.0, extra=(LATE,), services=nginx_back(60, 60), strength=LONG),
        Story(node="pve2", refused=("x",)),
    )
    for number, story in enumerate(stories):
        write_summary(make(folder / "drills", story, number))
    book = load_current_findings(folder / "drills", "rack")
    (found,) = book.findings
    owned = found.model_copy(update={"due": TODAY - timedelta(days=1)})
    book = book.model_copy(update={"findings": (owned,)})
    past = with_workloads(history(rack, folder / "drills", TODAY))
    ran = datetime(2026, 2, 1, tzinfo=UTC)
    watch = WatchState(site="rack", verdict=Verdict.FAIL, last_run=ran, deadline=ran)
    decided = LatestGoNoGoDecision("no-go", ran, {"reboot:pve1": "no-go"})
    return metrics(status_of(rack, past, book, TODAY), decided) + watch_metrics(watch)


def test_prometheus_metrics_export_verdict_recovery_time_and_last_pass_per_drill(text: str) -> None:
    found = parsed(text)
    pve1 = 'site="rack",scenario="test_node_reboot[pve1]",fault="reboot",target="pve1"'
    pve2 = pve1.replace("pve1", "pve2")
    verdicts = found["blackstart_drill_verdict"]
    assert [verdicts[f'{pve1},verdict="{it}"'] for it in Verdict] == [0, 1, 0]
    assert [verdicts[f'{pve2},verdict="{it}"'] for it in Verdict] == [0, 0, 1]
    assert found["blackstart_drill_recovery_seconds"] == {pve1: pytest.approx(83, abs=1)}
    assert found["blackstart_drill_recovery_measure"] == {f'{pve1},measure="services"': 1}
    nginx = f'{pve1},host="pve1",service="nginx"'
    assert found["blackstart_drill_service_recovery_seconds"] == {nginx: 60}
    assert found["blackstart_drill_budget_seconds"][pve1] == 480
    assert found["blackstart_drill_last_pass_timestamp_seconds"] == {pve1: WALL, pve2: 0}
    assert found["blackstart_drill_last_run_timestamp_seconds"][pve1] == WALL + 3600


def test_prometheus_metrics_export_open_finding_counts_and_the_last_verify_verdict(
    text: str,
) -> None:
    found = parsed(text)
    site = 'site="rack"'
    assert found["blackstart_findings_open"] == {site: 1}
    assert found["blackstart_findings_overdue"] == {site: 1}
    begins = datetime(2026, 3, 1, tzinfo=UTC).timestamp()
    assert found["blackstart_findings_next_due_timestamp_seconds"] == {site: begins}
    act = f'{site},act="reboot:pve1"'
    decisions = found["blackstart_verify_decision"]
    assert [name for name, value in decisions.items() if value] == [
        'site="rack",act="any",decision="no-go"',
        f'{act},decision="no-go"',
    ]


def test_metric_names_follow_prometheus_conventions(text: str) -> None:
    """Base units, no type in a name, and none of the endings that other types have."""
    for name in parsed(text):
        assert re.fullmatch(r"blackstart_(status|(drill|findings|verify|watch)_[a-z_]+)", name)
        assert not re.search(r"_(total|count|sum|bucket|gauge|ms|minutes|hours|days)$", name)


def test_promtool_accepts_the_metrics(text: str) -> None:
    promtool = shutil.which("promtool")
    if promtool is None:
        pytest.skip("promtool is not here; it comes with Prometheus")
    done = subprocess.run(
        [promtool, "check", "metrics"],
        input=text,
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    assert (done.returncode, done.stdout + done.stderr) == (0, "")


def test_metric_label_values_are_escaped() -> None:
    odd = 'a "quoted" \\ and\nbroken name'
    (series,) = parsed(str(PrometheusGauge("x", "Odd.", [({"target": odd}, 1.0)])))["x"]
    assert json.loads(series.partition("=")[2]) == odd


def labels_of(text: str) -> dict[str, set[str]]:
    """The labels of each metric that is written."""
    return {
        name: {label for series in every for label in re.findall(rf"({NAME})=\"", series)}
        for name, every in parsed(text).items()
    }


def check_query(query: str, shown: str, text: str) -> set[str]:
    """The metrics of a query; fails where it, or what is shown of it, asks for what is not there.

    ``shown`` has labels of the answer in braces: ``{{site}}``, ``{{ $labels.site }}``.
    """
    labels = labels_of(text)
    query = query.replace("$__", "")
    asked = re.findall(r"\b(blackstart_\w+)(?:\{(.*?)\})?", query)
    assert asked, query
    for name, selectors in asked:
        assert name in labels, f"{name} is not written: {query}"
        for label, how, value in re.findall(rf'({NAME})(=~|!~|!=|=)"(.*?)"', selectors):
            assert label in labels[name], f"{name} has no {label}: {query}"
            if how in {"=", "!="}:
                assert f'{label}="{value}"' in text, f"{label} is never {value}: {query}"
    common = set.intersection(*(labels[name] for name, _ in asked))
    kept = re.findall(r"\b(?:by|on|ignoring|without|group_left|group_right) ?\((.*?)\)", query)
    kept += re.findall(r"label_values\(.*, ?(\w+)\)", query)
    kept += re.findall(r"\{\{ ?(?:\$labels\.)?(\w+) ?\}\}", shown)
    for name in (name.strip() for group in kept for name in group.split(",")):
        assert name in common, f"no answer has {name}: {query} {shown}"
    return {name for name, _ in asked}


def test_grafana_dashboard_queries_only_metrics_that_are_exported(text: str) -> None:
    board = json.loads(DASHBOARD.read_text())
    asked = [
        (target["expr"], target["legendFormat"])
        for panel in board["panels"]
        for target in panel["targets"]
    ]
    variables = [it for it in board["templating"]["list"] if it["type"] == "query"]
    asked += [(it["query"]["query"], "") for it in variables]
    assert len(asked) > 7
    known = {it["name"] for it in board["templating"]["list"]}
    for query, shown in asked:
        check_query(query, shown, text)
        assert set(re.findall(r"\$(\w+)", query)) <= known, query


def test_alert_rules_query_only_existing_metrics(text: str) -> None:
    (group,) = YAML(typ="safe", pure=True).load(ALERTS.read_text())["groups"]
    names = [rule["alert"] for rule in group["rules"]]
    assert len(set(names)) == len(names) > 4
    for rule in group["rules"]:
        assert set(rule) <= {"alert", "expr", "for", "labels", "annotations"}
        check_query(rule["expr"], rule["annotations"]["summary"], text)


@pytest.mark.parametrize(
    ("query", "shown"),
    [
        ("blackstart_drill_verdicts", ""),
        ('blackstart_drill_verdict{host="a"}', ""),
        ('blackstart_drill_verdict{verdict="failed"}', ""),
        ("max by (target) (blackstart_findings_open)", ""),
        ("label_values(blackstart_findings_open, act)", ""),
        ("blackstart_findings_open", "{{target}}"),
        ("blackstart_findings_open", "{{ $labels.target }}"),
    ],
)
def test_promql_test_helper_rejects_an_unknown_metric_or_label(
    query: str, shown: str, text: str
) -> None:
    with pytest.raises(AssertionError):
        check_query(query, shown, text)


def test_docs_list_every_prometheus_metric_with_its_labels(text: str) -> None:
    rows = re.findall(r"^\| `(blackstart_\w+)` \| (.*?) \|", MANUAL.read_text(), re.MULTILINE)
    told = {name: {"site", *re.findall(r"`(\w+)`", labels)} for name, labels in rows}
    for name, labels in told.items():
        if name.startswith("blackstart_drill_"):
            labels.update(("scenario", "fault", "target"))
    assert told == labels_of(text)


def test_history_command_writes_a_world_readable_prometheus_metrics_file(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    write_summary(make(tmp_path / "reports/drills", Story()))
    done = CliRunner().invoke(blackstart, ["history", "--metrics", "home.prom"])
    assert done.exit_code == 0, done.output
    assert parsed(Path("home.prom").read_text())["blackstart_findings_open"] == {'site="rack"': 0}
    assert Path("home.prom").stat().st_mode & 0o777 == 0o644
    assert [path.name for path in tmp_path.iterdir()].count("home.prom.part") == 0


def test_unwritable_metrics_file_is_reported_without_raising(
    rack: Inventory, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    monitoring.publish_results(rack, tmp_path)
    wanted = rack.model_copy(update={"metrics": str(tmp_path / "missing/home.prom")})
    monitoring.publish_results(wanted, tmp_path)
    assert capsys.readouterr().err.startswith("could not write the metrics: ")


def test_site_without_drills_has_no_drill_metrics(rack: Inventory, tmp_path: Path) -> None:
    found = parsed(
        metrics(
            status_of(rack, history(rack, tmp_path, TODAY), FindingStore(site="rack"), TODAY), None
        )
    )
    assert set(found) == {
        "blackstart_status",
        "blackstart_findings_open",
        "blackstart_findings_overdue",
    }
