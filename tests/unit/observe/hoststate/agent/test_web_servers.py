"""Test how the agent reads the virtual hosts of Caddy, from recorded files, Apache and nginx."""

import json

import pytest

from blackstart.observe.hoststate.agent.actions import ACTION
from blackstart.observe.hoststate.agent.web_servers import (
    MOST_DEPTH,
    WebServerConfig,
    WebVirtualHost,
    is_host_name,
    read_apache,
    read_caddy,
    read_nginx,
)
from tests.support.agent.replay import recording

CADDY_HOME = "/var/lib/caddy"
AUTOSAVE = f"{CADDY_HOME}/.config/caddy/autosave.json"
CERTIFICATES = f"{CADDY_HOME}/.local/share/caddy/certificates/local"


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("wiki.example.org", True),
        ("NAS", True),
        ("*.lan", False),
        ("_", False),
        ("10.0.0.1", False),
    ],
)
def test_patterns_and_addresses_are_not_host_names(text, expected):
    assert is_host_name(text) is expected


# --- Caddy


def start_caddy(host, content):
    host.write(AUTOSAVE, content)
    return host.start(20, "caddy run", environment={"HOME": CADDY_HOME})


def caddy_sites(host, content):
    """Return the sites by their first name, or by their port if they have no name."""
    sites = read_caddy(start_caddy(host, content)).sites
    return {site.names[0] if site.names else site.port: site for site in sites}


def test_caddy_sites_have_the_port_and_scheme_that_caddy_serves(host):
    sites = caddy_sites(host, recording("caddy/sites.json"))
    assert {name: (site.port, site.tls) for name, site in sites.items()} == {
        "admin.example.org": (443, True),
        "wiki.example.org": (443, True),
        "door.example.org": (443, True),
        "www.example.org": (443, True),
        "lan.example.org": (443, True),
        "plain.example.org": (80, False),
        "status.example.org": (8088, False),
        "secure.example.org": (8443, True),
        9180: (9180, False),
    }


def test_caddy_reverse_proxy_has_all_of_its_names_and_upstreams(host):
    assert caddy_sites(host, recording("caddy/sites.json"))["wiki.example.org"] == WebVirtualHost(
        port=443,
        tls=True,
        names=["wiki.example.org", "docs.example.org"],
        paths={"/": ["127.0.0.1:8080", "127.0.0.1:8081"]},
    )


def test_caddy_file_server_has_its_root(host):
    server = read_caddy(start_caddy(host, recording("caddy/sites.json")))
    assert server.roots == ["/srv/www"]
    assert [(site.names, site.roots, site.paths) for site in server.sites if site.roots] == [
        (["www.example.org"], ["/srv/www"], {"/": []})
    ]


def test_caddy_site_with_basic_authentication_is_guarded(host):
    sites = caddy_sites(host, recording("caddy/sites.json"))
    assert [name for name, site in sites.items() if site.guarded] == ["admin.example.org"]


def test_caddy_site_that_admits_only_a_subnet_is_lan_only(host):
    sites = caddy_sites(host, recording("caddy/sites.json"))
    assert [name for name, site in sites.items() if site.lan_only] == ["lan.example.org"]


def test_caddy_rewrite_to_a_switch_is_marked_as_an_action(host):
    site = caddy_sites(host, recording("caddy/sites.json"))["door.example.org"]
    assert site.paths == {"/": ["192.0.2.7:80", ACTION]}


@pytest.mark.parametrize(
    ("name", "is_action"),
    [("relay", True), ("post", True), ("put", True), ("prefix", False), ("sso", False)],
)
def test_caddy_proxy_that_changes_the_method_or_the_page_is_marked_as_an_action(
    host, name, is_action
):
    site = caddy_sites(host, recording("caddy/rewrites.json"))[f"{name}.example.org"]
    assert (ACTION in site.paths["/"]) is is_action


def test_caddy_site_with_the_sablier_plugin_has_it_as_an_upstream(host):
    content = recording("caddy/sites.json").replace(b'"metrics"', b'"sablier"')
    assert caddy_sites(host, content)[9180].paths == {"/": ["sablier"]}


def test_caddy_name_with_on_demand_tls_is_used_only_once_it_has_a_certificate(host):
    content = recording("caddy/on_demand.json")
    assert [*caddy_sites(host, content)] == ["new.example.org"]
    host.write(f"{CERTIFICATES}/blog.example.org/blog.example.org.crt")
    assert caddy_sites(host, content)["blog.example.org"].names == ["blog.example.org"]


def test_caddy_serves_plain_http_on_its_configured_http_port(host):
    site = caddy_sites(host, recording("caddy/on_demand.json"))["new.example.org"]
    assert (site.port, site.tls) == (8080, False)


def test_caddy_without_automatic_https_uses_tls_only_with_a_certificate(host):
    sites = caddy_sites(host, recording("caddy/manual_tls.json"))
    assert {name: site.tls for name, site in sites.items()} == {
        "files.example.org": False,
        "nas.example.org": True,
    }


@pytest.mark.parametrize(("port", "tls"), [(8088, False), (443, True)])
def test_caddy_without_automatic_https_or_a_policy_uses_tls_only_on_port_443(host, port, tls):
    config = json.loads(recording("caddy/manual_tls.json"))
    server = config["apps"]["http"]["servers"]["srv0"]
    server.update(automatic_https={"disable": True}, listen=[f":{port}"])
    assert caddy_sites(host, json.dumps(config))["files.example.org"].tls is tls


def test_caddy_tls_site_without_a_name_is_left_out(host):
    content = recording("caddy/sites.json").replace(b":9180", b":443")
    assert 443 not in caddy_sites(host, content)


def test_caddy_address_is_used_as_a_name_only_if_it_has_a_certificate(host):
    content = recording("caddy/sites.json").replace(b"secure.example.org", b"192.0.2.5")
    assert "192.0.2.5" not in caddy_sites(host, content)
    host.write(f"{CERTIFICATES}/192.0.2.5/192.0.2.5.crt")
    assert caddy_sites(host, content)["192.0.2.5"].port == 8443


@pytest.mark.parametrize(
    ("environment", "config", "data"),
    [
        ({}, "/root/.config", "/root/.local/share"),
        ({"XDG_CONFIG_HOME": "/config", "XDG_DATA_HOME": "/data"}, "/config", "/data"),
    ],
)
def test_caddy_files_are_located_by_its_environment(host, environment, config, data):
    host.write(f"{config}/caddy/autosave.json", recording("caddy/on_demand.json"))
    host.write(f"{data}/caddy/certificates/local/shop.example.org/shop.example.org.crt")
    server = read_caddy(host.start(20, "caddy run", environment=environment))
    assert [site.names for site in server.sites] == [["shop.example.org"], ["new.example.org"]]


@pytest.mark.parametrize("content", ["", "null", "{}"])
def test_caddy_without_a_saved_configuration_has_no_sites(host, content):
    assert read_caddy(start_caddy(host, content)) == WebServerConfig()


def test_listener_of_caddy_gets_a_request_for_the_site_on_its_port(host):
    host.listen(start_caddy(host, recording("caddy/sites.json")).pid, 8443)
    (question,) = host.services().configured["caddy.service"]["questions"]["8443/tcp"]
    assert (question["name"], question["path"], question["tls"]) == (
        "secure.example.org",
        "/",
        True,
    )


# --- Apache


def apache(host, text):
    host.write("/etc/apache2/apache2.conf", text)
    return read_apache(host.start(20, "apache2 -k start"))


def apache_site(host, lines):
    (site,) = apache(host, f"<VirtualHost *:80>\n{lines}\n</VirtualHost>").sites
    return site


def test_apache_virtual_hosts_are_read_from_included_files(host):
    host.write(
        "/etc/apache2/sites-enabled/wiki.conf",
        """
        <VirtualHost *:443>
            ServerName wiki.example.org:443
            ServerAlias docs.example.org *.example.org
            # ServerAlias old.example.org
            DocumentRoot "/srv/wiki"
            SSLEngine On
            AuthType Basic
        </VirtualHost>
        <VirtualHost *>
            SSLEngine off
        </VirtualHost>
        """,
    )
    server = apache(host, "IncludeOptional sites-enabled/*.conf\nDocumentRoot /var/www/html")
    names = ["wiki.example.org", "docs.example.org"]
    assert server == WebServerConfig(
        sites=[
            WebVirtualHost(443, True, names, {"/": []}, ["/srv/wiki"], guarded=True),
            WebVirtualHost(80, paths={"/": []}),
        ],
        roots=["/srv/wiki", "/var/www/html"],
        only_http=True,
    )


@pytest.mark.parametrize("root", ["/etc/httpd", "/usr/local/apache2"])
def test_apache_includes_are_relative_to_the_parent_of_conf(host, root):
    host.write(f"{root}/conf/httpd.conf", "Include conf.d/site.conf")
    host.write(f"{root}/conf.d/site.conf", "DocumentRoot /srv/www")
    assert read_apache(host.start(20, "httpd")).roots == ["/srv/www"]


def test_apache_without_a_configuration_is_not_assumed_to_speak_http(host):
    assert read_apache(host.start(20, "httpd")) == WebServerConfig()


def test_apache_include_loop_ends(host):
    server = apache(host, "DocumentRoot /srv/www\nInclude apache2.conf")
    assert len(server.roots) == MOST_DEPTH + 1


@pytest.mark.parametrize(
    ("rule", "lan_only"),
    [("ip 192.168.1.0/24", True), ("ip 127.0.0.1 10.0.0.0/8", False), ("user alice", False)],
)
def test_apache_site_is_lan_only_if_it_requires_an_address_other_than_loopback(
    host, rule, lan_only
):
    assert apache_site(host, f"Require {rule}").lan_only is lan_only


def test_apache_port_with_the_proxy_protocol_gets_no_request(host):
    server = apache(host, "<VirtualHost *:8080>\nRemoteIPProxyProtocol On\n</VirtualHost>")
    assert server.other_ports == {8080}


@pytest.mark.parametrize(
    ("lines", "paths"),
    [
        ("ProxyPass / http://app:3000/ retry=0", {"/": ["app:3000"]}),
        ("ProxyPass /git http://app:3000/", {"/": [], "/git/": ["app:3000"]}),
        ("ProxyPass /static !", {"/": []}),
        ("ProxyPass /api/v1 http://app:3000/", {"/": []}),
        ("ProxyPass /reboot http://app:3000/", {"/": [], "/reboot/": ["app:3000", ACTION]}),
        (
            '<Location "/git">\nProxyPass http://app:3000/ retry=0\n</Location>',
            {"/": [], "/git/": ["app:3000"]},
        ),
        ("Define PORT 3000\nProxyPass / http://app:${PORT}/", {"/": ["app:3000"]}),
        ("RewriteRule ^/(.*) http://app:3000/$1 [P,L]", {"/": ["app:3000"]}),
        ("RewriteRule ^/(.*) https://app/$1 [R=301]", {"/": []}),
        (
            "<Proxy balancer://pool>\nBalancerMember http://a:1 loadfactor=2\n"
            "BalancerMember http://b:2\n</Proxy>\nProxyPass / balancer://pool/",
            {"/": ["a:1", "b:2"]},
        ),
    ],
)
def test_apache_proxy_gives_the_upstreams_of_each_application(host, lines, paths):
    assert apache_site(host, lines).paths == paths


# --- nginx


def nginx(host, http, top=""):
    host.write("/etc/nginx/nginx.conf", f"{top}\nhttp {{ {http} }}")
    return read_nginx(host.start(20, "nginx"))


def nginx_site(host, server, http=""):
    (site,) = nginx(host, f"{http} server {{ {server} }}").sites
    return site


def test_nginx_server_has_a_site_for_each_port(host):
    host.write(
        "/etc/nginx/sites-enabled/wiki",
        """
        server {
            listen 8080;  # listen 81;
            listen [::]:443 ssl http2;
            listen 443 quic;
            listen unix:/run/nginx.sock;
            server_name wiki.example.org *.example.org;
            root "/srv/wiki";
            location /files/ { alias /srv/files; }
        }
        """,
    )
    fields = ["wiki.example.org"], {"/": []}, ["/srv/wiki"]
    assert nginx(host, "include sites-enabled/*;") == WebServerConfig(
        sites=[WebVirtualHost(8080, False, *fields), WebVirtualHost(443, True, *fields)],
        roots=["/srv/wiki", "/srv/files"],
        only_http=True,
    )


@pytest.mark.parametrize("server", ["", "listen 192.0.2.5;"])
def test_nginx_server_without_a_port_listens_on_80(host, server):
    assert nginx_site(host, server).port == 80


def test_nginx_without_a_configuration_is_not_assumed_to_speak_http(host):
    assert read_nginx(host.start(20, "nginx")) == WebServerConfig()


def test_nginx_include_loop_ends(host):
    host.write("/etc/nginx/loop.conf", "server { } include loop.conf;")
    assert len(nginx(host, "include loop.conf;").sites) == MOST_DEPTH


@pytest.mark.parametrize("option", ["proxy_protocol", "http2"])
def test_nginx_port_that_does_not_speak_plain_http_gets_no_request(host, option):
    server = nginx(host, f"server {{ listen 81 {option}; }}")
    assert (server.sites, server.other_ports) == ([], {81})


@pytest.mark.parametrize("module", ["stream", "mail"])
def test_nginx_port_of_another_module_gets_no_request(host, module):
    server = nginx(host, "", top=f"{module} {{ server {{ listen 993 ssl; }} }}")
    assert (server.only_http, server.other_ports) == (False, {993})


@pytest.mark.parametrize("file", ["sites-available/old", "conf.d/old.conf.disabled"])
def test_nginx_site_that_is_not_included_is_listed_as_disabled(host, file):
    host.write("/etc/nginx/sites-available/wiki", "server { listen 81; }")
    host.write(f"/etc/nginx/{file}", "server { listen 82; }")
    sites = nginx(host, "include sites-available/wiki;").sites
    assert [(site.port, site.is_enabled) for site in sites] == [(81, True), (82, False)]


def test_nginx_configuration_on_the_command_line_has_no_disabled_sites(host):
    host.write("/opt/web/nginx.conf", "http { server { listen 81; } }")
    host.write("/opt/web/sites-available/old", "server { listen 82; }")
    host.write("/opt/web/conf.d/old.conf.disabled", "server { listen 83; }")
    server = read_nginx(host.start(20, "nginx -c /opt/web/nginx.conf"))
    assert [site.port for site in server.sites] == [81]


@pytest.mark.parametrize(
    ("server", "paths"),
    [
        ("location / { proxy_pass http://pool; }", {"/": ["a:1", "b:2"]}),
        ("location /git { proxy_pass http://c:3; }", {"/": [], "/git/": ["c:3"]}),
        ("location ^~ /git/ { proxy_pass http://c:3; }", {"/": [], "/git/": ["c:3"]}),
        ("location = /git { proxy_pass http://c:3; }", {"/": []}),
        ("location /api/v1 { proxy_pass http://c:3; }", {"/": []}),
        ("location / { js_content sablier.call; }", {"/": ["sablier"]}),
        ("location / { auth_request /check; }", {"/": ["auth_request /check"]}),
        ("location / { proxy_method POST; proxy_pass http://c:3; }", {"/": ["c:3", ACTION]}),
        ("rewrite ^ /relay/on; location / { proxy_pass http://c:3; }", {"/": ["c:3", ACTION]}),
        (
            "location / { if ($a) { rewrite ^ /on; } proxy_pass http://c:3; }",
            {"/": ["c:3", ACTION]},
        ),
        ("rewrite ^/a /relay/on redirect; location / { proxy_pass http://c:3; }", {"/": ["c:3"]}),
        ("set $p 1; location / { set $p 2; proxy_pass http://c:$p; }", {"/": ["c:2"]}),
        (
            "set $p 1; if ($a) { set $p 2; } location / { proxy_pass http://c:$p; }",
            {"/": ["c:1", "c:2"]},
        ),
    ],
)
def test_nginx_location_gives_the_upstreams_of_each_application(host, server, paths):
    pool = "upstream pool { server a:1 weight=2; server b:2; }"
    assert nginx_site(host, server, http=pool).paths == paths


@pytest.mark.parametrize(
    ("source", "name", "upstreams"),
    [
        ("$host", "wiki.lan", ["a:1"]),
        ("$host", "other.lan", ["a:1", "b:2"]),
        ("$http_referer", "wiki.lan", ["a:1", "b:2"]),
    ],
)
def test_nginx_map_has_one_value_only_if_the_server_name_decides_it(host, source, name, upstreams):
    mapping = f"map {source} $backend {{ hostnames; wiki.lan a:1; default b:2; }}"
    server = f"server_name {name}; location / {{ proxy_pass http://$backend; }}"
    assert nginx_site(host, server, http=mapping).paths == {"/": upstreams}


@pytest.mark.parametrize(
    ("server", "guarded"),
    [
        ("auth_basic wiki;", True),
        ("location / { deny all; }", True),
        ("location /admin { deny all; }", False),
    ],
)
def test_nginx_site_is_guarded_by_the_rules_for_its_start_page(host, server, guarded):
    assert nginx_site(host, server).guarded is guarded


@pytest.mark.parametrize(("rate", "is_limited"), [("5r/m", True), ("5r/s", False)])
def test_nginx_site_is_rate_limited_only_by_a_limit_per_minute(host, rate, is_limited):
    zone = f"limit_req_zone $binary_remote_addr zone=login:1m rate={rate};"
    servers = "server { location / { limit_req zone=login; } } server { listen 81; }"
    assert [site.rate_limited for site in nginx(host, zone + servers).sites] == [is_limited, False]


@pytest.mark.parametrize(
    ("http", "server", "lan_only"),
    [
        ("", "location / { allow 10.0.0.0/8; }", True),
        ("allow 10.0.0.0/8;", "", True),
        ("allow 10.0.0.0/8;", "allow 127.0.0.1;", False),
    ],
)
def test_nginx_site_is_lan_only_if_its_allow_list_lacks_the_loopback(host, http, server, lan_only):
    assert nginx_site(host, server, http).lan_only is lan_only
