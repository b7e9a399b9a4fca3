"""No request reaches an excluded or on-demand port, however a proxy's configuration names it."""

import pytest

from tests.support.hosts.fake_processes import BRIDGE, Program, read_host

TRAEFIK = Program("traefik", ":80/tcp", network=BRIDGE, published={"80/tcp": 80})
ROUTER, SERVICE = "traefik.http.routers", "traefik.http.services"


def nginx(directory, location, server="", http=""):
    file = directory / "nginx.conf"
    site = f"server {{ server_name door.lan; {server} location / {{ {location} }} }}"
    file.write_text(f"http {{ {http} {site} }}")
    return Program(f"nginx -c {file}", ":80/tcp")


def requested(*programs, **options):
    return [question["name"] for question in read_host(*programs, **options)[1]]


@pytest.mark.parametrize(
    "blocks",
    [
        ("proxy_pass $how://$to:$at$request_uri;", 'set $how http; set $to "door"; set $at 7000;'),
        ("set $at 7000; proxy_pass http://door:${at};", "set $at 7001;"),
        ("set $at 7000; set $url http://door:$at; proxy_pass $url;",),
        ("set $at 7000; if ($slow) { set $at 7002; } proxy_pass http://door:$at;",),
        ("if ($slow) { proxy_pass http://door:7000; }",),
        ("proxy_pass http://$to;", "", "map $host $to { door.lan a:7000; default b:7001; }"),
        ("proxy_pass http://$to;", "set $to pool;", "upstream pool { server a:7000; }"),
    ],
)
def test_nginx_target_is_resolved_through_variables(tmp_path, blocks):
    proxy = nginx(tmp_path, *blocks)
    assert requested(proxy, exclude_ports=[7001]) == ["door.lan"]
    assert requested(proxy, exclude_ports=[7000]) == []
    assert requested(proxy, activated=[":7000"]) == []


def test_proxy_with_an_unknown_upstream_port_is_not_probed_when_exclude_ports_is_set(tmp_path):
    proxy = nginx(tmp_path, "proxy_pass http://door:$from_lua;")
    assert requested(proxy) == ["door.lan"]
    assert requested(proxy, exclude_ports=[7000]) == []


def test_nginx_location_is_not_probed_if_its_proxy_pass_variable_is_a_url_with_side_effects(
    tmp_path,
):
    assert requested(nginx(tmp_path, "set $url http://door/relay?turn=on; proxy_pass $url;")) == []


def test_proxy_url_is_not_probed_if_an_nginx_variable_points_to_a_socket_activated_port(tmp_path):
    baseline, _ = read_host(nginx(tmp_path, "proxy_pass http://door:$at;"))
    proxy = nginx(tmp_path, "set $at 7000; proxy_pass http://door:$at;")
    assert requested(proxy, baseline=baseline, activated=[":7000"]) == []


@pytest.mark.parametrize(
    "lines",
    [
        "Define AT 7000\nProxyPass / http://door:${AT}/ retry=0",
        '<Location "/">\nProxyPass http://door:7000/\n</Location>',
        "RewriteRule ^/(.*) http://door:7000/$1 [P,L]",
        "ProxyPass / balancer://b/\n<Proxy balancer://b>\nBalancerMember http://a:7000\n</Proxy>",
    ],
)
def test_apache_upstream_port_is_parsed_from_define_location_rewrite_and_balancer_directives(
    tmp_path, lines
):
    file = tmp_path / "httpd.conf"
    file.write_text(f"<VirtualHost *:80>\nServerName door.lan\n{lines}\n</VirtualHost>")
    proxy = Program(f"apache2 -f {file}", ":80/tcp")
    assert requested(proxy, exclude_ports=[7001]) == ["door.lan"]
    assert requested(proxy, exclude_ports=[7000]) == []


def test_only_the_traefik_router_of_an_excluded_port_is_skipped():
    labels = {}
    for name, port in {"door": "7000", "wiki": "7001"}.items():
        labels[f"{ROUTER}.{name}.rule"] = f"Host(`{name}.lan`)"
        labels[f"{ROUTER}.{name}.service"] = name
        labels[f"{SERVICE}.{name}.loadBalancer.server.port"] = port
    application = Program("app", network=BRIDGE, labels=labels)
    assert requested(TRAEFIK, application, exclude_ports=[7000]) == ["wiki.lan"]


@pytest.mark.parametrize("published", [{"7000/tcp": None}, {"81/tcp": 7000}])
def test_traefik_route_is_not_probed_if_the_container_port_is_excluded(published):
    labels = {f"{ROUTER}.door.rule": "Host(`door.lan`)"}
    application = Program("app", network=BRIDGE, labels=labels, published=published)
    assert requested(TRAEFIK, application) == ["door.lan"]
    assert requested(TRAEFIK, application, exclude_ports=[7000]) == []
