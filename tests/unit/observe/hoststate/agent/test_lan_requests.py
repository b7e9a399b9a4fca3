"""Requests show what a client on the LAN gets, and are not sent where they would do harm."""

from types import SimpleNamespace

import pytest

from blackstart.observe.hoststate.agent.actions import ACTION
from blackstart.observe.hoststate.agent.processes import HostProcess
from blackstart.observe.hoststate.agent.protocols import DirectSocketTransport, ask
from blackstart.observe.hoststate.agent.request_plan import (
    AT_LAN_ADDRESS,
    _questions,
    _skip_proxies,
    send_in_turn,
)
from blackstart.observe.hoststate.agent.services import ServiceEndpoint
from blackstart.observe.hoststate.comparing.compare import compare
from blackstart.observe.hoststate.losses.grouping import group_by_cause
from blackstart.observe.hoststate.model import (
    ServiceProbeExchange,
    ServiceProbeReply,
    ServiceProbeRequest,
)
from blackstart.observe.hoststate.reading.external_requests import (
    MOST_REFUSALS,
    MOST_TIMEOUTS,
    ExternalHostConnector,
)
from blackstart.observe.hoststate.subjects.firewall import blocked_ports
from tests.support.agent.fake_host import agent_request
from tests.support.servers.agent_targets import (
    questions,
    server,  # noqa: F401
)
from tests.support.states.host_states import page, rules, state

LAN = "192.0.2.10"


def nginx_questions(tmp_path, directives):
    file = tmp_path / "nginx.conf"
    file.write_text(f"http {{ server {{ listen 81; {directives} }} }}")
    return questions("nginx", [f"nginx -c {file}"], "81/tcp")


def addressed(asked, *, indirect=False):
    """Return the address that the agent chooses for each question, by the question's id."""
    process = HostProcess(1, 0, "nginx", "nginx.service", "")
    services = SimpleNamespace(
        request=agent_request(uplinks=[LAN], indirect=indirect),
        endpoints=[ServiceEndpoint("81/tcp", "nginx.service", process, "81/tcp", 81, ["0.0.0.0"])],
        configured={"nginx.service": {"questions": {"81/tcp": asked}}},
    )
    return {it["id"]: it["address"] for _, it in _questions(services) if it["protocol"] == "http"}


@pytest.mark.parametrize(
    ("directives", "address"),
    [
        ("", "127.0.0.1"),
        ("allow 192.0.2.0/24; deny all;", LAN),
        ("location / { allow 192.0.2.0/24; deny all; }", LAN),
        ("allow 127.0.0.1; allow 192.0.2.0/24; deny all;", "127.0.0.1"),
    ],
)
def test_nginx_site_that_allows_only_the_lan_is_probed_at_the_lan_ip_of_the_host(
    tmp_path, directives, address
):
    assert [*addressed(nginx_questions(tmp_path, directives)).values()] == [address]


def test_host_behind_a_jump_host_probes_its_web_server_at_loopback_and_its_lan_ip(tmp_path):
    assert addressed(nginx_questions(tmp_path, ""), indirect=True) == {
        "81/tcp http /": "127.0.0.1",
        f"81/tcp http /{AT_LAN_ADDRESS}": LAN,
    }


@pytest.mark.parametrize(("status", "count"), [(200, 2), (401, 1)])
def test_http_request_that_got_401_on_loopback_is_not_repeated_at_the_lan_ip(server, status, count):  # noqa: F811
    server.pages = {"/": (status, "")}
    place = {"protocol": "http", "address": "127.0.0.1", "port": server.server_port}
    asked = [
        {"id": f"a{AT_LAN_ADDRESS}", "lan": True, "guarded": False, **place},
        {"id": "a", "guarded": False, **place},
    ]
    send_in_turn(asked, {"answered": (), "refused": (), "hold": (), "timeout_s": 30})
    assert len(server.seen) == count


@pytest.mark.parametrize(
    ("location", "paths"),
    [
        ("/grafana { proxy_pass http://127.0.0.1:3000; }", ["/grafana/"]),
        ("^~ /notes/ { proxy_pass http://127.0.0.1:3000/; }", ["/notes/"]),
        ("/a/ { proxy_pass http://unix:/run/a.sock:/; }", ["/a/"]),
        ("/a/ { rewrite ^/a/(.*) /$1 break; proxy_pass http://127.0.0.1:3000; }", ["/a/"]),
        ("/a/ { proxy_pass http://127.0.0.1:3000/guacamole/; }", ["/a/"]),
        ("/a/ { proxy_pass http://127.0.0.1:3000/relay/0?turn=on; }", []),
        ("/a/ { proxy_pass http://127.0.0.1:3000/?turn=on; }", []),
        ("/a/ { proxy_pass http://127.0.0.1:3000/relay/0/on; }", []),
        ("/a/ { rewrite ^ /relay/1?turn=on break; proxy_pass http://127.0.0.1:3000; }", []),
        ("/a/ { proxy_pass $forward_scheme://$server:$port$request_uri; }", ["/a/"]),
        ("/a/ { proxy_pass $upstream; }", ["/a/"]),
        ("/hooks/ { proxy_pass http://127.0.0.1:3000; }", []),
        ("/garage { proxy_pass http://127.0.0.1:3000/door/open; }", []),
        ("= /go { proxy_pass http://127.0.0.1:3000; }", []),
    ],
)
def test_proxied_nginx_location_is_probed_unless_a_request_could_trigger_an_action(
    tmp_path, location, paths
):
    asked = nginx_questions(tmp_path, f"location {location}")
    assert [it["path"] for it in asked if ACTION not in it["upstreams"]] == ["/", *paths]


def test_nginx_upstream_is_stored_as_host_and_port_without_credentials_or_query(tmp_path):
    (asked,) = nginx_questions(tmp_path, "location / { proxy_pass http://a:b@c.lan:81/?key=d; }")
    assert asked["upstreams"] == ["c.lan:81", ACTION]


def test_reverse_proxy_is_not_probed_when_its_backend_is_excluded_from_probing():
    def site(port, name, *upstreams):
        place = {"endpoint": f"{port}/tcp", "port": port, "name": name, "path": "/"}
        return {"id": f"{port} {name}", "upstreams": upstreams, **place}

    asked = [site(80, it, "127.0.0.1:81") for it in "ab"] + [site(81, it) for it in "ab"]
    reasons = {"80 a": "", "80 b": "", "81 a": "on demand", "81 b": ""}
    _skip_proxies(asked, reasons, {})
    assert (reasons["80 a"], reasons["80 b"]) == ("on demand", "")


def test_http_redirect_that_now_points_to_another_port_is_reported_as_a_regression(server):  # noqa: F811
    def redirect(port):
        server.pages = {"/": (302, f"http://a.lan:{port}/")}
        question = {"protocol": "http", "address": "127.0.0.1", "port": server.server_port}
        return state(**page(302, redirect=ask(question, DirectSocketTransport(), 60)["redirect"]))

    (loss,) = compare(redirect(8443), redirect(8444)).lost
    assert "302 to http://a.lan:8443/, and now 302 to http://a.lan:8444/" in loss.text


def test_dns_probes_for_dnsmasq_query_the_mx_and_srv_records_in_its_config(tmp_path):
    file = tmp_path / "dnsmasq.conf"
    file.write_text("no-hosts\nmx-host=a.lan,mail.a.lan,10\nsrv-host=_ldap._tcp.a.lan,dc.a.lan\n")
    asked = questions("dnsmasq", ["dnsmasq", "-C", str(file)], "53/udp")
    assert {("a.lan", "MX"), ("_ldap._tcp.a.lan", "SRV")} <= {
        (it["name"], it["path"]) for it in asked
    }


def question(key, **fields):
    usual = {"protocol": "http", "endpoint": key, "owner": "nginx.service", "port": 80}
    return ServiceProbeRequest(id=key, **usual | fields)


@pytest.mark.parametrize(("verdict", "count"), [("ACCEPT", 1), ("DROP", 0)])
def test_port_that_the_host_firewall_drops_is_not_probed_from_the_network(verdict, count):
    parts = rules(f"-A INPUT -p tcp --dport 80 -j {verdict}")
    blocked = blocked_ports(state(**parts, routes={"default via 192.0.2.1": "eth0"}))
    asked = question("q", listens_on=("0.0.0.0",))
    inside = {
        "q": ServiceProbeExchange(question=asked, answer=ServiceProbeReply(status=200, final=200))
    }
    assert len(ExternalHostConnector(DirectSocketTransport(), LAN).choose(inside, blocked)) == count


def test_probing_from_the_network_stops_after_a_few_connection_timeouts():
    tried = []

    def connect(*arguments):
        tried.append(arguments)
        raise TimeoutError("timed out")

    ExternalHostConnector(SimpleNamespace(connect=connect), LAN).send(
        [question(str(it), address=LAN) for it in range(50)], (), 1
    )
    assert MOST_TIMEOUTS <= len(tried) < MOST_TIMEOUTS + MOST_REFUSALS


def test_url_that_answered_before_is_still_probed_when_another_url_refuses_requests(server):  # noqa: F811
    server.pages = {"/open": (200, "hello")}
    place = {"endpoint": "e", "address": "127.0.0.1", "port": server.server_port}
    asked = [question(it, path=it, **place) for it in ("/closed", "/open", "/new")]
    ExternalHostConnector(DirectSocketTransport(), "127.0.0.1").send(
        asked, ["/closed"], 60, answered=["/open"]
    )
    assert server.seen == ["/open"]


def test_virtual_hosts_are_grouped_in_one_finding_only_if_they_return_the_same_error():
    def sites(**statuses):
        return state(
            answers={
                key: ServiceProbeExchange(
                    question=question(key), answer=ServiceProbeReply(status=it, final=it)
                )
                for key, it in statuses.items()
            }
        )

    before = sites(a=200, b=200, c=200)
    causes = group_by_cause(compare(before, sites(a=502, b=403, c=502)).lost, before)
    assert [(it.problem.subject, len(it.consequences)) for it in causes] == [("a", 1), ("b", 0)]
