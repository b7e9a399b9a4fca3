"""The agent finds the names and addresses that a host and its containers already use."""

import socket

import pytest

from blackstart.observe.hoststate.agent.client_targets import (
    find_host_targets,
    find_outside_name,
    hosts_in_files_of,
    is_site_name,
    read_neighbours,
)
from tests.support.agent.client_site import ClientSite
from tests.support.agent.fake_host import ROOT_MOUNT, agent_request

SOURCES = "/etc/apt/sources.list"


def targets(host, search=(), **request):
    return find_host_targets(host.services(**request), search)


def hosts_of_app(host, command="app", **request):
    host.start(20, command)
    return hosts_in_files_of(host.services(**request), "app.service")


@pytest.mark.parametrize("name", ["nas", "nas.lan", "nas.fritz.box", "nas.corp.example"])
def test_single_labels_private_domains_and_search_domains_are_site_names(name):
    assert is_site_name(name, ["corp.example"])


@pytest.mark.parametrize("name", ["localhost", "example.org", "a.milan", "10.0.0.5", "$host"])
def test_public_and_invalid_names_are_not_site_names(name):
    assert not is_site_name(name, ["corp.example"])


@pytest.mark.parametrize(
    ("url", "outside"),
    [
        ("http://Mirror.example.org/debian", ("mirror.example.org", 80)),
        ("https://user:secret@mirror.example.org/", ("mirror.example.org", 443)),
        ("https://mirror.example.org:8443/", ("mirror.example.org", 8443)),
        ("ftp://mirror.example.org/", ("time.example.org", 0)),
        ("http://cache.lan:3142/", ("time.example.org", 0)),
        ("http://localhost/", ("time.example.org", 0)),
        ("http://198.51.100.7/", ("time.example.org", 0)),
    ],
)
def test_outside_name_is_the_public_mirror_or_else_the_time_server(host, url, outside):
    host.write(SOURCES, f"# deb http://old.example.org/ stable\ndeb {url} stable main\n")
    host.write("/etc/ntp.conf", "server router.lan\n")
    host.write("/etc/systemd/timesyncd.conf", "[Time]\nNTP=time.example.org\n")
    assert find_outside_name(host.services(), []) == outside


def test_excluded_linked_and_binary_files_are_not_read(host):
    line = "deb http://mirror.example.org/ stable\n"
    host.write("/etc/apt/mirrors/excluded", line)
    host.write("/etc/apk/repositories", f"\0{line}")
    host.link(SOURCES, "/etc/apt/mirrors/excluded")
    assert find_outside_name(host.services(exclude_paths=["/etc/apt/mirrors"]), []) == ("", 0)


def test_line_that_the_size_limit_cuts_is_ignored(host):
    start = "\ndeb http://mirror.example.o".rjust(8192, "#")
    host.write(SOURCES, f"{start}rg/ stable\n")
    assert find_outside_name(host.services(), []) == ("", 0)


def test_mounts_jobs_and_services_name_the_hosts_targets(host):
    host.write("/etc/fstab", "nas:/export /a nfs\n//Files.lan/share /b cifs\n10.0.0.5:/x /c nfs\n")
    host.write("/etc/crontab", "@daily root curl https://example.org/ http://ping.lan/up\n")
    host.start(20, "app --broker=mqtt://10.0.0.6:1883", environment={"DB_HOST": "db.lan:5432"})
    host.start(21, "curl http://manual.lan/", unit="session-2.scope")
    assert targets(host) == (["files.lan", "ping.lan", "db.lan", "nas"], ["10.0.0.5", "10.0.0.6"])


def test_names_that_the_site_serves_follow_the_two_likeliest_names(host, monkeypatch):
    monkeypatch.setattr(socket, "gethostname", lambda: "Server.example.org")
    host.write("/etc/fstab", "".join(f"{name}.lan:/export /mnt nfs\n" for name in "abc"))
    clients = agent_request()["clients"] | {"names": ["wiki.lan", "localhost", "not a name"]}
    names, _ = targets(host, ["lan", "home"], clients=clients)
    assert names == ["a.lan", "b.lan", "wiki.lan", "server.lan", "c.lan"]


@pytest.mark.parametrize(
    ("records", "names"),
    [("host-record=a.lan,10.0.0.5\nhost-record=b.lan,10.0.0.6\n", ["a.lan"]), ("", [])],
)
def test_one_static_name_of_a_local_dns_server_is_a_target(host, records, names):
    host.start(20, "dnsmasq --dhcp-leasefile=/var/lib/leases")
    host.listen(20, 53, "udp")
    host.write("/etc/dnsmasq.conf", f"mx-host=lan,mail.lan\n{records}")
    host.write("/var/lib/leases", "0 02:01 10.0.0.77 printer *\n")
    assert targets(host) == (names, [])


@pytest.mark.parametrize(
    ("upstream", "expected"),
    [
        ("backend.lan:8080", (["backend.lan"], [])),
        ("10.0.0.5:8080", ([], ["10.0.0.5"])),
        ("unix:/run/app.sock", ([], [])),
        ("pool", ([], [])),
    ],
)
def test_upstreams_of_a_reverse_proxy_are_targets(host, upstream, expected):
    host.start(20, "nginx")
    services = host.services()
    services.configured["nginx.service"] = {"questions": {"80/tcp": [{"upstreams": [upstream]}]}}
    assert find_host_targets(services, []) == expected


def test_upstreams_of_a_proxy_in_a_container_are_not_the_hosts_targets(host, monkeypatch):
    site = ClientSite(host, monkeypatch)
    site.add_container("proxy")
    services = site.services()
    services.configured["container proxy"] = {"questions": {"80/tcp": [{"upstreams": ["web:80"]}]}}
    assert find_host_targets(services, []) == ([], [])


def test_files_of_a_service_are_in_its_arguments_and_its_directory_in_etc(host):
    host.write("/opt/app/settings.yaml", 'Broker: "MQTT.lan"\nhost: single\nserver: a..b\n')
    host.write("/etc/app/conf.d/db.ini", "; host = old.lan\nhost = db.lan\n")
    host.write("/srv/other.conf", "host = other.lan\n")
    assert hosts_of_app(host, "app --config=/opt/app/settings.yaml /srv") == ["mqtt.lan", "db.lan"]


def test_files_in_the_root_of_a_web_server_are_read(host):
    host.start(20, "nginx")
    host.write("/var/www/config.php", "$url = 'https://db.lan/';\n")
    services = host.services()
    services.configured["nginx.service"] = {"roots": ["/var/www"]}
    assert hosts_in_files_of(services, "nginx.service") == ["db.lan"]


@pytest.mark.parametrize(
    ("name", "mode", "hosts"),
    [("run", 0o755, ["db.lan"]), ("notes", 0o644, []), ("data.db", 0o755, [])],
)
def test_only_settings_and_scripts_are_read(host, name, mode, hosts):
    host.write(f"/etc/app/{name}", "host = db.lan\n", mode)
    assert hosts_of_app(host) == hosts


@pytest.mark.parametrize(
    ("kind", "hosts"), [("ext4", ["db.lan"]), ("nfs4", []), ("autofs", []), ("fuse.portal", [])]
)
def test_only_local_file_systems_are_searched(host, kind, hosts):
    host.write("/proc/1/mountinfo", f"{ROOT_MOUNT}21 20 0:9 / /etc/app rw - {kind} source rw\n")
    host.write("/etc/app/db.conf", "host = db.lan\n")
    assert hosts_of_app(host) == hosts


@pytest.mark.parametrize("argument", ["/dev/shm", "/srv/link"])
def test_special_and_linked_directories_are_not_searched(host, argument):
    host.write("/dev/shm/db.conf", "host = db.lan\n")
    host.link("/srv/link", "/dev/shm")
    assert hosts_of_app(host, f"app {argument}") == []


def test_at_most_16_files_of_a_service_are_read(host):
    for number in range(10, 30):
        host.write(f"/etc/app/{number}.conf", f"host = db{number}.lan\n")
    assert hosts_of_app(host) == [f"db{number}.lan" for number in range(10, 26)]


def test_neighbours_are_the_complete_entries_of_the_arp_table(host):
    rows = [
        "IP address  HW type  Flags  HW address         Mask  Device",
        "10.0.0.1    0x1      0x2    02:00:00:00:00:01  *     eth0",
        "10.0.0.9    0x1      0x0    00:00:00:00:00:00  *     eth0",
    ]
    host.write("/proc/1/net/arp", "\n".join(rows))
    assert read_neighbours() == {"10.0.0.1": "eth0"}
