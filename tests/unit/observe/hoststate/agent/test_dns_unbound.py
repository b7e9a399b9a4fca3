"""The agent reads the configuration and the local data of Unbound."""

import pytest

from blackstart.observe.hoststate.agent.dns_unbound import (
    MAX_DEPTH,
    MAX_LISTED_LINES,
    list_from_unbound,
    read_unbound,
)

CONFIG, RECORD = "/etc/unbound/unbound.conf", "tv.home. 60 IN A 192.0.2.6"


@pytest.fixture
def install_control(host):
    """Return a function that installs ``unbound-control``, and a ``timeout`` without a limit."""
    host.install("timeout", f'shift 3; PATH="{host.directory.parent}/bin" exec "$@"')
    return lambda script: host.install("unbound-control", script)


def record_names(config):
    return [record.name for record in config.records]


@pytest.mark.parametrize(("source", "is_dynamic"), [("", False), ("primary: 192.0.2.1", True)])
def test_authority_zone_is_dynamic_if_it_is_transferred(host, source, is_dynamic):
    host.write(CONFIG, f'auth-zone:\n name: "Home.LAN."\n zonefile: /srv/zone\n {source}\n')
    host.write("/srv/zone", "nas 60 IN A 192.0.2.5\n")
    (zone,) = read_unbound(host.start(20, "unbound")).zones
    assert (zone.name, zone.is_dynamic) == ("home.lan", is_dynamic)
    assert record_names(zone) == ["nas.home.lan"]


@pytest.mark.parametrize("settings", ['name: "."', "name: lan\n for-downstream: no"])
def test_root_zone_and_zones_for_the_resolver_itself_are_omitted(host, settings):
    host.write(CONFIG, f"auth-zone:\n {settings}\n")
    assert read_unbound(host.start(20, "unbound")).zones == []


def test_port_of_an_interface_is_a_dns_port(host):
    host.write(f"/usr/local{CONFIG}", "server:\n interface: 0.0.0.0@5335\n interface: 10.0.0.2\n")
    assert read_unbound(host.start(20, "unbound")).ports == {53, 5335}


def test_include_loop_ends_at_the_depth_limit(host):
    host.write(CONFIG, f"local-data: '{RECORD}'\ninclude: {CONFIG}\n")
    assert record_names(read_unbound(host.start(20, "unbound"))) == ["tv.home"] * MAX_DEPTH


def test_default_zones_are_omitted_from_the_running_servers_data(host, install_control):
    install_control(f"echo 'localhost. 60 IN NS localhost.'; echo '{RECORD}'")
    assert record_names(read_unbound(host.start(20, "unbound"))) == ["tv.home"]


def test_server_in_a_container_is_not_listed_with_the_hosts_program(host, install_control):
    install_control(f"echo '{RECORD}'")
    config = read_unbound(host.start(20, "unbound", container="ab" * 32))
    assert (config.records, config.gaps) == ([], {})


@pytest.mark.parametrize("options", ["", "-c /srv/unbound.conf "])
def test_listing_uses_the_servers_configuration_file(host, install_control, options):
    install_control('echo "$*"')
    process = host.start(20, f"unbound {options}-d")
    assert list_from_unbound(process, "list_forwards") == [f"{options}list_forwards"]


def test_listing_at_the_line_limit_is_complete(host, install_control):
    install_control(f"seq {MAX_LISTED_LINES}")
    assert len(list_from_unbound(host.start(20, "unbound"), "list_stubs")) == MAX_LISTED_LINES


def test_server_at_the_size_limit_is_listed(host, install_control):
    host.write(CONFIG, "local-zone: a\n" * MAX_LISTED_LINES)
    install_control(f"echo '{RECORD}'")
    assert record_names(read_unbound(host.start(20, "unbound"))) == ["tv.home"]


def test_listing_that_is_killed_is_a_gap(host, install_control):
    install_control(f"echo '{RECORD}'; kill -KILL $$")
    config = read_unbound(host.start(20, "unbound"))
    assert (config.records, [*config.gaps]) == ([], ["the records that were added at run time"])


def test_missing_programs_give_an_empty_listing(host):
    assert list_from_unbound(host.start(20, "unbound"), "list_local_data") == []


def test_setting_after_an_include_on_the_same_line_is_read(host):
    host.write(CONFIG, 'server: include: "/srv/absent" port: 5335\n')
    assert read_unbound(host.start(20, "unbound")).ports == {53, 5335}
