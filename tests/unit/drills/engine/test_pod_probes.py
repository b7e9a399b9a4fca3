"""Probes of pods replace the recovery times that reads can only bracket."""

import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from types import SimpleNamespace

from blackstart.drills.engine.measurements.pods import PodOutageTimer, with_probed_times
from blackstart.drivers.time import SystemClock
from blackstart.model.outages.samples import ProbeSample, ProbeSeries
from blackstart.model.outages.service_outages import HostOutages, ServiceOutage
from tests.support.invariants.drill_evidence import site
from tests.support.states.kubernetes_cluster import Cluster

WIKI = "container default/wiki/wiki"


def series(results):
    samples = tuple(ProbeSample(at=100 + at, ok=result == "+") for at, result in enumerate(results))
    return ProbeSeries(probe="p", kind="http", subject=f"home {WIKI}", period_s=1, samples=samples)


def outages(host, upper_s):
    outage = ServiceOutage(service=WIKI, down_s=0, lower_s=1, upper_s=upper_s)
    return HostOutages(host=host, budget_s=300, services=(outage,))


def test_recovery_ends_at_the_answer_after_the_last_failure_and_is_reported_once():
    home, agent = with_probed_times(
        [outages("home", 20), outages("agent", 2)], [series("+-+--++")], 100
    )
    assert (home.recovery_s, agent.recovery_s) == (None, 5)


def test_pod_that_was_not_timed_gets_a_time():
    untimed = HostOutages(host="home", budget_s=300, untimed=(WIKI,))
    (home,) = with_probed_times([untimed], [series("--+")], 100)
    assert (home.recovery_s, home.untimed) == (2, ())


def test_probe_neither_revives_a_lost_pod_nor_times_one_without_an_answer():
    for host, results in ((outages("home", None), "-+"), (outages("home", 9), "+--")):
        assert [*with_probed_times([host], [series(results)], 100)] == [host]


def test_probe_requests_the_ingress_by_name_at_its_address():
    hosts, was_asked = [], threading.Event()

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            hosts.append(self.headers["Host"].partition(":")[0])
            self.send_error(503)
            was_asked.set()

        def log_message(self, *_):
            pass

    cluster = Cluster()
    cluster.publish("wiki")
    state = cluster.read()
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        ((key, exchange),) = state.answers.value.items()
        place = {"address": "127.0.0.1", "port": server.server_port, "outside": True}
        question = exchange.question.model_copy(update=place)
        state.answers.value[key] = exchange.model_copy(update={"question": question})
        drivers = SimpleNamespace(inventory=site(), twin=None, clock=SystemClock())
        drill = SimpleNamespace(site=drivers, hosts=SimpleNamespace(baselines={"home": state}))
        probes = PodOutageTimer(drill)
        probes.start()
        server.timeout = 30
        server.handle_request()
        assert was_asked.wait(30)
    probes.close()
    assert hosts == ["wiki.lan"]
