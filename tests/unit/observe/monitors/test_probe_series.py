"""Every probe is judged and assigned to its own machine, whatever its labels are."""

import json
import time
from types import SimpleNamespace

import pytest

from blackstart.observe.monitors import prometheus, uptime_kuma
from blackstart.observe.monitors.model import MonitoringServer

APP, NAS = "192.0.2.10", "192.0.2.20"


def target(instance, url=""):
    url = url or f"http://127.0.0.1:9115/probe?target={instance}"
    labels = {"job": "web", "instance": instance}
    return {"labels": labels, "scrapeUrl": url, "health": "up", "lastError": ""}


def series(name, instance, value, age_s=1, **labels):
    metric = {"__name__": name, "job": "web", "instance": instance, **labels}
    return {"metric": metric, "values": [[at - age_s, str(value)] for at in (970, 985, 1000)]}


def read_results(targets, *samples):
    data = {
        "time": {"result": [1000, "1000"]},
        "targets": {"activeTargets": targets},
        "samples": {"result": samples},
        "rules": {"groups": []},
    }

    def get(paths):
        return {key: json.dumps({"data": data.get(key, {"result": []})}) for key in paths}

    client = SimpleNamespace(get=get, server=MonitoringServer(kind="prometheus"))
    checks = prometheus.read_snapshot(client, None, time.time()).checks.values()
    return [(*check.hosts, check.samples[-1][1]) for check in checks]


def test_relabelled_probe_is_matched_to_its_target_by_its_timestamps():
    scrapes = series("up", APP, 1), series("up", NAS, 1, age_s=4)
    probes = series("probe_success", "files", 1, age_s=4), series("probe_success", "blog", 0)
    results = read_results([target(APP), target(NAS)], *scrapes, *probes)
    assert results == [(APP, False), (NAS, True)]


@pytest.mark.parametrize(
    ("instance", "age_s", "results"),
    [(APP, 20, [(APP, False)]), (APP, 200, []), ("localhost:80", 20, [(False,)])],
    ids=["current", "removed", "loopback"],
)
def test_remote_written_probe_is_judged_without_a_target(instance, age_s, results):
    assert read_results([], series("probe_success", instance, 0, age_s)) == results


def test_federated_probes_are_judged_separately():
    assert read_results(
        [target("edge", "http://edge/federate")],
        series("up", "edge", 1),
        series("probe_success", "edge", 0, exported_instance=APP),
        series("probe_success", "edge", 1, exported_instance=NAS),
    ) == [("edge", True), (APP, False), (NAS, True)]


@pytest.mark.parametrize(("kind", "hosts"), [("port", ("nas.lan",)), ("dns", ()), ("push", ())])
def test_uptime_kuma_monitor_names_only_a_host_that_it_connects_to(kind, hosts):
    labels = f'monitor_name="a",monitor_type="{kind}",monitor_hostname="nas.lan",monitor_port="53"'
    bodies = {"": f"# TYPE monitor_status gauge\nmonitor_status{{{labels}}} 1"}
    client = SimpleNamespace(get=lambda _: bodies, server=MonitoringServer(kind="uptime-kuma"))
    (check,) = uptime_kuma.read_snapshot(client, None, 0).checks.values()
    assert check.hosts == hosts
