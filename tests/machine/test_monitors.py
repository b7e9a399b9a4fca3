"""A drill's monitors against Debian's Prometheus and Alertmanager. CI runs this."""

import json
import os
import time
from pathlib import Path
from shutil import which
from types import SimpleNamespace

import pytest

from blackstart.drills.engine.log import DrillLogWriter
from blackstart.drills.engine.measurements.monitors import DrillMonitoringReader
from blackstart.drills.engine.measurements.silences import AlertSilencer, end_silences
from blackstart.drills.faults.base import FaultPlan, FaultReversibility
from blackstart.drills.safety.journal import DrillJournal
from blackstart.drivers.time import SystemClock, every
from blackstart.observe.monitors.compare import OutageTimes
from blackstart.observe.monitors.reader import MonitorReader
from tests.programs import needs, tree_of
from tests.support.servers.monitor_servers import (
    APP,
    free_port,
    inventory_with,
    monitor_host,
    until,
    web_server,
)

pytestmark = [
    pytest.mark.integration,
    pytest.mark.smoke,
    needs("prometheus", "prometheus-alertmanager"),
    pytest.mark.skipif(os.geteuid() != 0, reason="a PID namespace needs root"),
]
PASSWORD = "example-password"
HASH = "$2b$04$01KZ1hWzjMn0vvjzpC85YOqUGe9JELFaQT6Zn8Gm1snNxmpQyVBxW"
PAGE = f'http://reader:hidden@{APP}/a+(b)"|.*?key=hidden'
RULES = [
    {"alert": "Elsewhere", "expr": "sum(probe_success) == 0", "labels": {"instance": "mon"}},
    {"alert": "HostDown", "expr": 'up{job="node"} == 0'},
    {"alert": "Renamed", "expr": 'up{job="old \\"}name"} == 0'},
    {"alert": "Flapped", "expr": 'changes(up{job="node"}[1h]) > 0', "for": "1h"},
    {"alert": "ProbeFailed", "expr": "probe_success == 0"},
    {"alert": "ExportIsStale", "expr": "time() - max(exported_at) > 1", "for": "1h"},
]


class Wiki:
    """An exporter, a prober and a webhook."""

    is_up, broke_at = True, None

    def __call__(self, request):
        if request.path == "/metrics":
            return 200 if self.is_up else 503, f"exported_at {self.broke_at or time.time() + 60}\n"
        return 200, f"probe_success {int(not self.broke_at)}\n"


def start(directory, wiki):
    router = f"127.0.0.1:{free_port()}"
    probe = {"targets": [wiki], "labels": {"instance": PAGE, "__param_target": PAGE}}
    files = {
        "prometheus.yml": {
            "global": {"scrape_interval": "500ms", "evaluation_interval": "500ms"},
            "alerting": {"alertmanagers": [{"static_configs": [{"targets": [router]}]}]},
            "rule_files": ["rules.yml"],
            "scrape_configs": [
                {"job_name": "node", "static_configs": [{"targets": [wiki]}]},
                {"job_name": "login", "metrics_path": "/probe", "static_configs": [probe]},
            ],
        },
        "rules.yml": {"groups": [{"name": "home", "rules": RULES}]},
        "web.yml": {"basic_auth_users": {"reader": HASH}},
        "alertmanager.yml": {
            "route": {
                "receiver": "phone",
                "group_wait": "0s",
                "routes": [{"matchers": ["alertname=Elsewhere"], "receiver": "nobody"}],
            },
            "receivers": [
                {"name": "nobody"},
                {"name": "phone", "webhook_configs": [{"url": f"http://{wiki}/hidden"}]},
            ],
        },
    }
    # Debian's Alertmanager reads its templates from /usr/share, even if it was only unpacked.
    tree = (
        tree_of("prometheus-alertmanager")
        or Path(which("prometheus-alertmanager")).resolve().parents[2]
    )
    commands = (
        f"prometheus --config.file=prometheus.yml --storage.tsdb.path=data --log.level=warn "
        f"--web.listen-address=127.0.0.1:{free_port()} --web.config.file=web.yml "
        "--web.external-url=http://mon/prefix/",
        f"mount --bind {tree}/usr/share /usr/share; prometheus-alertmanager --storage.path=router "
        f"--config.file=alertmanager.yml --web.listen-address={router} --cluster.listen-address=",
    )
    return monitor_host(directory, files, commands)


def test_outage_is_alerted_and_its_lasting_damage_is_found(tmp_path, monkeypatch):
    monkeypatch.setenv("PROMETHEUS_PASSWORD", PASSWORD)
    monkeypatch.setattr("blackstart.drills.engine.measurements.monitors.POLL_S", 0.5)
    entry = {
        "kind": "prometheus",
        "host": "mon",
        "user": "reader",
        "auth": "env:PROMETHEUS_PASSWORD",
    }
    inventory, wiki = inventory_with(monitors={"servers": {"prometheus": entry}}), Wiki()
    site = SimpleNamespace(inventory=inventory, clock=SystemClock(), every=every)
    log = DrillLogWriter(
        DrillJournal(tmp_path / "drill", site.clock), SimpleNamespace(note=print), tmp_path
    )
    with web_server(wiki, APP) as address, start(tmp_path, address) as host:
        time.sleep(3)  # Prometheus lists its targets after 5 s
        undeclared, reader = MonitorReader(inventory_with(), host), MonitorReader(inventory, host)
        until(lambda: "user: USER" in undeclared.read(undeclared.servers()[:1])[0].fix)
        prometheus, router = reader.servers()

        def is_ready():
            checks = reader.read([prometheus])[0].checks.values()
            return sum(bool(check.green_times) for check in checks) == 2

        def routings():
            return {own.name: own.suppressed_by for own in reader.read([router])[0].routings}

        until(is_ready)
        site.monitors, site.twin = reader, False
        plan = FaultPlan(
            "reboot", "app", FaultReversibility.SELF_HEALING, (), (), nodes_down=("app",)
        )
        drill = SimpleNamespace(site=site, log=log, plan=plan, plans=[plan], before=None)
        drill.hosts = SimpleNamespace(baselines={}, records={})
        monitors = DrillMonitoringReader(drill, service_outages=None)
        monitors.on_approved()
        monitors.start()
        wiki.is_up, wiki.broke_at = False, time.time()
        until(lambda: "HostDown" in routings())
        wiki.is_up, now = True, time.time()
        monitors._wait_for_agreement(OutageTimes(wiki.broke_at, wiki.broke_at, now, now + 4))

        AlertSilencer(reader, log).create(reader.read(reader.servers()), ["app"], time.time() + 60)
        assert routings() == {"ProbeFailed": "a silence", "Elsewhere": ""}
        assert [has_ended for _, has_ended, _ in end_silences(reader, [router])] == [True]
        assert not routings()["ProbeFailed"]
    log.journal.close()

    results = monitors.results
    assert {item.name: item.verdict for item in results.items} == {
        f'login http://{APP}/a+(b)"|.*': "fail",
        "ExportIsStale": "fail",
    }
    assert results.green == 1
    assert ["Flapped" in warning for warning in results.warnings] == [True]
    assert "Alertmanager sent a webhook after" in results.alerting.text
    assert not results.alerting.warnings
    exposed = log.journal.path.read_text() + json.dumps(host.commands)
    assert "hidden" not in exposed
    assert PASSWORD not in exposed
