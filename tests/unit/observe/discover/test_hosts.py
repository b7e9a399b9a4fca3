"""``blackstart discover`` at hosts over ssh: what is a node, what it serves, who refuses."""

import json
import re
import socket
from dataclasses import replace
from pathlib import Path

import pytest

from blackstart.cli import discover_hosts
from blackstart.drivers.names import DnsQueryClient
from blackstart.drivers.sections import ScriptSectionOutput
from blackstart.errors import UsageError
from blackstart.loader.inventory import parse
from blackstart.model.hosts.survey import TcpListener
from blackstart.model.network.maas_facts import MaasInterface, MaasNode, MaasSubnetLink
from blackstart.model.site.inventory import Inventory
from blackstart.model.site.ssh_access import SshAccess
from blackstart.model.values.observed import Observed
from blackstart.observe.collect.host.survey import parse_survey, read_listeners
from blackstart.observe.discover.compare import render_comparison
from blackstart.observe.discover.document import (
    DiscoveredMaas,
    render_hosts_inventory,
    render_maas_inventory,
)
from blackstart.observe.discover.endpoints import parse_libvirt_url, parse_ssh_destination
from blackstart.observe.discover.hosts import DiscoveredHost, DiscoveredHosts
from tests.support.guards.allow import run_printed_commands
from tests.support.servers.tls_server import Authority, serving
from tests.support.sites.discovered_hosts import (
    ME,
    ONE,
    THREE,
    TWO,
    plain,
    site,
)
from tests.support.vendors.pve_recorded_cluster import Typed, genuine, typed
from tests.support.vendors.pve_responses import needs_captures

pytestmark = pytest.mark.integration


def written(done: Typed) -> Inventory:
    """What it wrote: an inventory in which nothing may be broken."""
    assert done.code == 0, done.stderr
    found = parse(done.stdout, "written")
    assert not any(node.may_break for node in found.nodes.values())
    return found


def test_discover_writes_an_inventory_for_a_nas_a_docker_host_and_a_dns_server(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    shot = [
        "/photos-db-1",
        "running",
        "always",
        "photos",
        "db",
        "/opt/photos/compose.yaml",
        "False",
    ]
    container = [*shot, None, "/var/lib/docker/containers/1/hostname", [], [], {}, "bridge", "", ""]
    container[9] = [{"Source": "/opt/photos/data", "Name": ""}]
    container += ["", "", "/opt/photos"]
    nas = plain("nas.lab.test", ONE)
    nas["files"] += "\nfile /var/lib/nfs/etab\n1:/srv/media\t192.0.2.0/24(rw)|"
    docker = plain(
        "docker1", TWO, kinds="libvirt", listeners="00000000:0050\n0100007F:1538\n00000000:C350"
    )
    docker |= {"docker": f"active\n\n{json.dumps(container)}\n"}
    docker["mounted"] += f"\n{ONE}:/srv/media /mnt/media nfs4 rw 0 0\n"
    docker["mounted"] += "192.0.2.98:/under /mnt/old nfs rw 0 0\n"
    docker["mounted"] += "192.0.2.99:/old /mnt/old nfs rw 0 0\nnas:x /mnt/x fuse.sshfs rw 0 0"
    pihole = plain("pihole", THREE, listeners="00000000:0035")

    def ask(_: object, server: str, name: str, kind: str = "A") -> Observed[tuple[str, ...]]:
        known = {"nas.lab.test": ONE, "docker1.lab.test": "192.0.2.77"}
        assert (server, kind) == (THREE, "A")
        return Observed(source="dns", value=(known[name],) if name in known else ())

    monkeypatch.setattr(DnsQueryClient, "ask", ask)
    with site(tmp_path, {ONE: nas, TWO: docker, THREE: pihole}) as home:
        done = home.all()
    found = written(done)
    assert (found.site, found.domain) == ("lab", "lab.test")
    assert {name: node.role for name, node in found.nodes.items()} == {
        "nas": "nas",
        "docker1": "hypervisor",
        "pihole": "host",
    }
    assert [node.api for node in found.nodes.values()] == [None, "libvirt", None]
    (mount,) = found.mounts.values()
    assert (mount.host, mount.path, mount.server, mount.export) == (
        *("docker1", "/mnt/media"),
        *("nas", "/srv/media"),
    )
    assert found.dns is not None
    assert ([*found.dns.servers], [*found.dns.names]) == (["pihole"], ["nas.lab.test"])
    text = done.stdout
    assert "#   nas1:\n#     address: 192.0.2.99\n" in text
    assert (
        "docker1 mounts nas:x at /mnt/x (fuse.sshfs); only NFS and SMB mounts are discovered"
        in text
    )
    assert f"#   docker1-80:\n#     tcp: {TWO}:80\n" in text
    assert not re.search(r"\b5432\b", text), "a port of the loopback serves nobody else"
    assert "50000" not in text, "nor does a port that any program was given"
    assert found.dns.servers["pihole"].host == "pihole"
    photos = found.compose["photos"]
    assert (photos.host, photos.services) == ("docker1", ("db",))
    assert (photos.directory, photos.sentinel) == ("/opt/photos", None)


def discovered(daemons):
    answers = plain("box", ONE, daemons=daemons)
    seen = parse_survey(
        "box", {key: ScriptSectionOutput(tuple(it.split("\n"))) for key, it in answers.items()}
    )
    return render_hosts_inventory(
        DiscoveredHosts((DiscoveredHost("box", ONE, SshAccess(), seen),)), "today"
    )


@pytest.mark.parametrize(
    ("units", "ports", "expected"),
    [
        ("docker unbound", "0035", ("docker", "dns")),
        ("dnsmasq", "0035", ("dns",)),
        ("dnsmasq", "0043", ("dhcp",)),
        ("dnsmasq", "0035 0043", ("dns", "dhcp")),
        ("systemd-resolved libvirtd", "0035 0043", ()),
    ],
)
def test_discover_identifies_services_by_systemd_unit_and_port(units, ports, expected):
    lines = [f"udp {port}" for port in ports.split()]
    lines += [f"{unit}.service loaded active running Text" for unit in units.split()]
    assert parse(discovered("\n".join(lines)), "written").nodes["box"].runs == expected


def test_discover_diff_lists_a_discovered_service_that_is_missing_from_the_inventory():
    found, declared = (parse(discovered(it), "site") for it in ("docker.service loaded", ""))
    assert "#   box: runs: [docker]" in render_comparison(found, declared, "site.yaml")
    assert "#   box: runs: [docker]" not in render_comparison(found, found, "site.yaml")


def test_unresponsive_dns_server_is_not_declared(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    silent = Observed[tuple[str, ...]](source="dns", error="timeout")
    monkeypatch.setattr(DnsQueryClient, "ask", lambda *_: silent)
    with site(tmp_path, {ONE: plain("a", ONE, listeners="00000000:0035")}) as home:
        done = home.all()
        (tmp_path / "host0" / "said" / "files").write_text("file /etc/resolv.conf\n1:search a..b|")
        odd = home.all()
    assert written(done).dns is None
    assert (written(odd).dns, written(odd).domain) == (None, "home.arpa")


@pytest.mark.parametrize(
    ("text", "right"),
    [
        ("nas", ("", "nas", None)),
        ("root@192.0.2.21:2222", ("root", "192.0.2.21", 2222)),
        ("2001:db8::21", ("", "2001:db8::21", None)),
        ("pi@[2001:DB8::21]", ("pi", "2001:db8::21", None)),
        ("pi@[2001:db8::21]:22", ("pi", "2001:db8::21", 22)),
    ],
)
def test_ssh_destination_is_parsed_into_user_host_and_port(
    text: str, right: tuple[str, str, int | None]
) -> None:
    assert parse_ssh_destination(text) == right


@pytest.mark.parametrize(
    "text", ["", "a b", "-oProxyCommand=x", "a:0", "a:ssh", "@", "x y@a", "[a]:1"]
)
def test_invalid_ssh_destination_is_a_usage_error(text: str) -> None:
    with pytest.raises(UsageError, match=r"write |use a port"):
        parse_ssh_destination(text)


def test_discover_reads_a_host_and_its_listeners_over_ipv6(tmp_path: Path) -> None:
    """Also who listens there: on every address of IPv6, on its own, on the loopback alone."""
    every, own = "0" * 32, "B80D0120000000000000000021000000"
    lines = (f"{every}:0050", f"{own}:01BB", "0" * 24 + "01000000:1538", "0100007F:1538")
    said = plain("six", "2001:db8::21", listeners="\n".join(lines))
    with site(tmp_path, {"::1": said}) as home:
        done = home.discover("--host", f"{ME}@[::1]:{home.ports['::1']}")
    assert str(written(done).nodes["six"].address) == "::1"
    assert "#     tcp: '[::1]:80'" in done.stdout
    assert read_listeners(lines) == (
        TcpListener(address="", port=80),
        TcpListener(address="2001:db8::21", port=443),
    )


def test_two_addresses_of_one_machine_give_one_node_but_clones_stay_separate(
    tmp_path: Path,
) -> None:
    hosts = {
        ONE: plain("raspberrypi", ONE, THREE),
        TWO: plain("raspberrypi", TWO),
        THREE: plain("raspberrypi", ONE, THREE),
    }
    with site(tmp_path, hosts) as home:
        done = home.all()
        again = home.all("--host", f"{ME}@{ONE}:{home.ports[ONE]}")
    found = written(done)
    assert {name: str(node.address) for name, node in found.nodes.items()} == {
        "raspberrypi": ONE,
        "raspberrypi-2": TWO,
    }
    assert (
        f"  # left out: {THREE} (raspberrypi): it is the same machine as raspberrypi\n"
        in done.stdout
    )
    assert "# The host name of raspberrypi-2 is raspberrypi." in done.stdout
    assert f"decide: raspberrypi also has {THREE}" in done.stdout
    assert written(again).nodes == found.nodes


def test_names_from_ansible_and_from_hosts_cannot_inject_yaml_into_the_inventory(
    tmp_path: Path,
) -> None:
    odd = plain("x\n", ONE)
    odd["own_name"] = "no: {a: 1}\n192.0.2.1 STREAM"
    odd["mounted"] += "\n192.0.2.9:/a\\040b /mnt/#\\040{x} nfs rw 0 0"
    odd["files"] = "file /etc/resolv.conf\n1:search on|"
    with site(tmp_path, {ONE: odd, TWO: plain("localhost", TWO)}) as home:
        lines = [
            f"{name} ansible_host={address} ansible_port={port} ansible_user={ME}"
            for name, (address, port) in zip(("a1", "Web.Lan"), home.ports.items(), strict=True)
        ]
        (tmp_path / "hosts").write_text("\n".join([*lines, "win ansible_connection=winrm"]))
        done = home.discover("--ansible", str(tmp_path / "hosts"))
    found = written(done)
    assert ([*found.nodes], found.site, found.domain) == (["no-a-1", "web"], "on", "on")
    assert "# The host name of no-a-1 is no: {a: 1}." in done.stdout
    assert "left out: no-a-1 mounts 192.0.2.9:/a b at /mnt/# {x}; `mounts:` does not" in done.stdout
    assert "left out: win: it is not reached by ssh" in done.stderr


def test_an_unknown_host_key_is_shown_with_the_command_that_adds_it(tmp_path: Path) -> None:
    with site(tmp_path, {ONE: plain("a", ONE), TWO: plain("b", TWO)}) as home:
        keys = (tmp_path / "known_hosts").read_text().splitlines(keepends=True)
        (tmp_path / "some").write_text(keys[0])
        words = [f"--host={ME}@{address}:{port}" for address, port in home.ports.items()]
        done = home.discover(*words, known="some")
        assert (done.code, done.stdout) == (1, "")
        assert f"{TWO} ({TWO}:{home.ports[TWO]}): its host key is not in" in done.stderr
        command = f"ssh -p {home.ports[TWO]} -o UserKnownHostsFile={tmp_path}/some {ME}@{TWO} true"
        assert f"accept the key, run: {command}" in done.stderr
        assert (tmp_path / "some").read_text() == keys[0], "never accepted silently"
        missing = home.discover(*words, known="none")
        assert (missing.code, missing.stderr.count("accept the key, run")) == (1, 2)


def test_refused_ssh_login_is_reported_with_the_user_and_a_fix(tmp_path: Path) -> None:
    with site(tmp_path, {ONE: plain("a", ONE)}) as home:
        (tmp_path / "host0" / "authorized_keys").write_text("")
        done = home.all()
    assert (done.code, done.stdout) == (1, "")
    assert f"login as {ME} with {home.key} was refused" in done.stderr
    assert "accept the key, run" not in done.stderr, "its key is known"


def test_discover_omits_unreachable_hosts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """One hangs after the login, one accepts connections and is silent, one has no shell."""
    monkeypatch.setattr(discover_hosts, "HOST_S", 3.0)
    hosts = {ONE: plain("a", ONE), TWO: "/bin/sleep 20", THREE: "/bin/echo no shell here"}
    with socket.create_server((ONE, 0)) as silent, site(tmp_path, hosts) as home:
        quiet = f"--host={ME}@{ONE}:{silent.getsockname()[1]}"
        done = home.all(quiet, "--host=nowhere.invalid")
        alone = home.discover(quiet)
    assert [*written(done).nodes] == ["a"]
    assert done.stderr.count("left out: ") == 4
    assert f"left out: {TWO}: " in done.stderr
    assert "scripts do not run there; they need sh and timeout(1)" in done.stderr
    assert "the name nowhere.invalid could not be resolved" in done.stderr
    assert (alone.code, alone.stdout) == (3, "")
    assert "no host responded, so no inventory was written" in alone.stderr


def test_host_with_only_busybox_is_still_declared_as_a_node(tmp_path: Path) -> None:
    """No systemctl, no ip -j, no getent: what it does not show is told."""
    small = {"kinds": "nas", "listeners": "00000000:0050", "mounted": "/dev/sda1 / ext4 rw 0 0"}
    with site(tmp_path, {ONE: small}) as home:
        done = home.all()
    (node,) = written(done).nodes.items()
    assert (node[0], node[1].role) == ("host-127-0-0-11", "nas")
    assert "could not read the Docker containers of host-127-0-0-11: exit 127" in done.stdout


def test_site_option_names_a_new_inventory(tmp_path: Path) -> None:
    file = tmp_path / "home.yaml"
    with site(tmp_path, {ONE: plain("a", ONE)}) as home:
        invalid = home.all("--site", "My Lab")
        done = home.all("--site", "2030", "-o", str(file))
        merged = home.all("--site", "other", "--merge", str(file))
    assert (invalid.code, done.code, merged.code) == (2, 0, 2)
    assert "'My Lab' is not a valid name" in invalid.stderr
    run_printed_commands(done.stderr)
    inventory = parse(file.read_text(), "home.yaml")
    assert (inventory.site, [*inventory.may_break("a")]) == ("2030", ["reboot"])


def test_discover_compare_shows_differences_in_both_directions_without_writing(
    tmp_path: Path,
) -> None:
    hosts = {ONE: plain("a", ONE), TWO: plain("b", TWO)}
    hosts[TWO]["mounted"] += f"\n{ONE}:/srv /mnt/srv nfs rw 0 0"
    with site(tmp_path, hosts) as home:
        file = tmp_path / "home.yaml"
        assert home.all("-o", str(file)).code == 0
        same = home.all("--compare", str(file))
        assert (same.code, same.stdout) == (0, f"# {file} has everything that was discovered.\n")
        file.write_text(
            "site: x\ndomain: lan\n"
            f"nodes: {{first: {{address: {ONE}}}, old: {{address: 192.0.2.9}}}}\n"
        )
        before = file.read_text()
        done = home.all("--compare", str(file))
        wrong = home.all("--compare", str(file), "-o", str(tmp_path / "new.yaml"))
    assert (done.code, file.read_text(), wrong.code) == (0, before, 2)
    assert "#   nodes.old\n" in done.stdout
    assert "    server: first\n" in done.stdout, "by the name that it has there"
    first = f"nodes:\n  first: {{address: {ONE}}}\n"
    pasted = before.partition("nodes")[0] + done.stdout.replace("nodes:\n", first, 1)
    more = parse(pasted, "pasted")
    assert ([*more.nodes], more.mounts["b-srv"].host) == (["first", "b"], "b")


def test_discover_compare_lists_added_and_removed_services(tmp_path: Path) -> None:
    podman = "owner 0 yes always\nwiki_web_1|wiki|\nalone|<no value>|"
    first = plain(
        "a", ONE, listeners="00000000:0050\n00000000:1F90\n00000000:01BB", podman_projects=podman
    )
    file, answers = tmp_path / "home.yaml", tmp_path / "host0/said"
    with site(tmp_path, {ONE: first}) as home:
        text = home.all().stdout
        file.write_text(
            f"{text}services:\n  links: {{tcp: '{ONE}:80'}}\n  far: {{tcp: '{TWO}:80'}}\n"
            f"  shop: {{http: 'https://{ONE}/', host: a}}\n"
        )
        same = home.all("--compare", str(file)).stdout
        (answers / "listeners").write_text("00000000:0328\n00000000:1F90\n00000000:01BB")
        (answers / "podman_projects").write_text(f"{podman}\nblog_db_1|blog|")
        changed = home.all("--compare", str(file)).stdout
    assert "a runs the Compose project wiki in Podman (wiki_web_1)" in text
    assert same == f"# {file} has everything that was discovered.\n"
    assert re.findall(r"tcp: (.+)", changed) == [f"{ONE}:808"]
    assert re.findall(r"services\.(.+)", changed) == [f"links: nothing listens on {ONE}:80"]
    assert re.findall(r"project (\w+)", changed) == ["blog"]
    assert "has everything" not in changed


def test_discover_merge_adds_new_entries_and_keeps_every_existing_line(tmp_path: Path) -> None:
    hosts = {ONE: plain("a", ONE), TWO: plain("b", TWO)}
    hosts[TWO]["mounted"] += f"\n{ONE}:/srv /mnt/srv nfs rw 0 0"
    mine = f"""\
# Of the house; the printer is not mine.
site:   x
domain: 'lan'
nodes:
    first:  # the old name
        address: {ONE}
        may_break: {{reboot: {{until: 2099-12-31}}}}

# Budgets are to be agreed upon.
hold: 20s"""
    with site(tmp_path, hosts) as home:
        file = tmp_path / "home.yaml"
        file.write_text(mine)
        done = home.all("--merge", str(file))
        again = home.all("--merge", str(file))
        wrong = home.all("--merge", str(file), "--compare", str(file))
        text = file.read_text()
        file.write_text(f"site: x\ndomain: lan\nnodes: {{first: {{address: {ONE}}}}}\n")
        braces = home.all("--merge", str(file))
    assert (done.code, again.code, wrong.code, braces.code) == (0, 0, 2, 2)
    assert "added 2 entries" in done.stderr
    assert "has everything that was discovered" in again.stdout
    assert "line 3: cannot add to `nodes:`, which is empty or written in braces" in braces.stderr
    assert set(mine.splitlines()) <= set(text.splitlines())
    merged = parse(text, "merged")
    assert ([*merged.nodes], merged.hold) == (["first", "b"], 20)
    assert (merged.mounts["b-srv"].host, merged.mounts["b-srv"].server) == ("b", "first")
    assert text.index("    b:") < text.index("# Budgets")


@needs_captures
def test_host_found_by_both_the_proxmox_api_and_ssh_is_declared_once(tmp_path: Path) -> None:
    """Proxmox VE shows pve1 and a guest; ssh reads both, and a NAS that no API shows."""
    authority = Authority.make(tmp_path)
    hosts = {
        ONE: plain("pve1", ONE, kinds="proxmox\nlibvirt"),
        TWO: plain("web", "192.0.2.100", TWO),
        THREE: plain("nas", THREE, kinds="nas"),
    }
    hosts[ONE]["mounted"] += f"\n{THREE}:/vms /mnt/pve/nas nfs4 rw 0 0"
    with serving(authority.issue(tmp_path, "127.0.0.1")) as api, site(tmp_path, hosts) as home:
        genuine(api)
        url = ("--proxmox", f"https://127.0.0.1:{api.port}", "--token", "env:PVE_TOKEN")
        done = home.all(*url, "--ca", str(authority.ca))
        alone = home.discover(*url, "--ca", str(authority.ca), f"--host={ME}@{THREE}:1")
    found = written(done)
    assert {name: (str(it.address), it.api, it.role) for name, it in found.nodes.items()} == {
        "pve1": ("127.0.0.1", "proxmox", "hypervisor"),
        "nas": (THREE, None, "nas"),
    }
    assert [*found.guests] == ["vm100"]
    assert all(found.ssh_of(name) is not None for name in found.nodes)
    assert found.mounts["pve1-nas"].server == "nas"
    assert "Discovered from the API of Proxmox VE 9.1.7 and 3 hosts" in done.stdout
    assert "left out: 127.0.0.13" in alone.stderr
    only = written(alone)
    assert ([*only.nodes], only.ssh) == (["pve1"], "none"), "the API answers all the same"


def test_maas_machine_that_was_not_read_over_ssh_is_declared_without_a_login() -> None:
    def machine(name: str, address: str) -> MaasNode:
        link = MaasSubnetLink(mode="static", address=address, subnet=None)
        card = MaasInterface(name="eth0", mac=None, links=(link,))
        fqdn = f"{name}.lab.test"
        return MaasNode(
            system_id=name, kind="machine", hostname=name, fqdn=fqdn, interfaces=(card,)
        )

    said = {
        name: ScriptSectionOutput(tuple(text.split("\n")))
        for name, text in plain("other", TWO).items()
    }
    access = SshAccess(user="root")
    read = DiscoveredHosts((DiscoveredHost("box1", TWO, access, parse_survey("box1", said)),))
    machines = (machine("box1", TWO), machine("box2", THREE))
    section = {"url": "https://192.0.2.53/MAAS", "key": "env:MAAS_KEY"}
    maas = DiscoveredMaas(section, "192.0.2.53", {}, (), "3.6", machines)
    found = parse(render_maas_inventory(maas, "today", read), "written")
    assert [*found.nodes] == ["box1", "box2"]
    assert (found.ssh, found.nodes["box1"].ssh, found.nodes["box2"].ssh) == (access, None, "none")
    nothing = replace(maas, machines=())
    assert [*parse(render_maas_inventory(nothing, "today", read), "written").nodes] == ["other"]


@pytest.mark.parametrize("is_reserved", [False, True])
def test_discover_comments_on_a_leased_address_unless_maas_reserves_it(is_reserved: bool) -> None:
    (nic,) = json.loads(plain("k1", TWO)["cards"])
    nic["addr_info"][0] |= {"dynamic": True, "valid_life_time": 600}
    answers = {
        name: ScriptSectionOutput(tuple(text.split("\n")))
        for name, text in plain("k1", TWO, cards=json.dumps([nic])).items()
    }
    host = DiscoveredHost("k1", TWO, SshAccess(user="root"), parse_survey("k1", answers))
    link = MaasSubnetLink(mode="dhcp", address=THREE, subnet=None)
    nics = (MaasInterface(name="eth0", mac=None, links=(link,)),)
    machine = MaasNode(system_id="x", kind="machine", hostname="k2", fqdn="k2.a.b", interfaces=nics)
    reserved = {"52:54:00:00:00:01": (TWO,)} if is_reserved else {}
    section = {"url": "https://192.0.2.53/MAAS", "key": "env:MAAS_KEY"}
    maas = DiscoveredMaas(section, "192.0.2.53", reserved, (), "3.6", (machine,))
    text = render_maas_inventory(maas, "today", DiscoveredHosts((host,)))
    assert ("# decide: k1's address is a DHCP lease" in text) is not is_reserved
    assert "# decide: k2's address is a DHCP lease" in text


def test_discover_adds_an_nfs_server_seen_only_in_client_mounts_as_a_nas_without_ssh(
    tmp_path: Path,
) -> None:
    """Unless it was to be read, and did not answer: its owner then has a login there."""
    client = plain("a", ONE)
    client["mounted"] += f"\n{TWO}:/srv /mnt/srv nfs4 rw 0 0\n{TWO}:/old /mnt/old nfs rw 0 0"
    with site(tmp_path, {ONE: client}) as home:
        found = written(home.all())
        tried = home.all(f"--host={ME}@{TWO}:1")
    nas = found.nodes["nas1"]
    assert (str(nas.address), nas.role, nas.ssh) == (TWO, "nas", "none")
    assert {it.path: it.server for it in found.mounts.values()} == {
        "/mnt/srv": "nas1",
        "/mnt/old": "nas1",
    }
    assert [*written(tried).nodes] == ["a"]
    assert f"#   nas1:\n#     address: {TWO}\n" in tried.stdout


def test_discover_names_an_sftp_only_nas_after_its_ansible_inventory_entry(tmp_path: Path) -> None:
    """It is read by nothing but its clients, also where guests of libvirt are not known."""
    client = plain("a", ONE, kinds="libvirt")
    client["mounted"] += f"\n{TWO}:/srv /mnt/srv nfs4 rw 0 0"
    with site(tmp_path, {ONE: client, TWO: "/bin/echo This account is for files alone."}) as home:
        lines = [
            f"{name} ansible_host={address} ansible_port={port} ansible_user={ME}"
            for name, (address, port) in zip(("a", "Vault"), home.ports.items(), strict=True)
        ]
        (tmp_path / "hosts").write_text("\n".join(lines))
        found = written(home.discover("--ansible", str(tmp_path / "hosts")))
        by_address = written(home.all())
    nas = found.nodes["vault"]
    assert (str(nas.address), nas.role, nas.ssh) == (TWO, "nas", "none")
    assert found.mounts["a-srv"].server == "vault"
    assert [*by_address.nodes] == ["a", "nas1"]


def test_discover_reads_libvirt_hosts_from_virsh_connection_urls(tmp_path: Path) -> None:
    """Two of them, one also as a plain host; where no socket shows, virsh says what is wrong."""
    hosts = {ONE: plain("kvm1", ONE, kinds="libvirt"), TWO: plain("kvm2", TWO)}
    with site(tmp_path, hosts) as home:
        urls = [f"--libvirt=qemu+ssh://{ME}@{at}:{port}/system" for at, port in home.ports.items()]
        keys = f"?keyfile={home.key}&known_hosts={tmp_path / 'known_hosts'}"
        done = home.discover(*urls, f"--host={ME}@{TWO}:{home.ports[TWO]}")
        by_url = typed("discover", f"{urls[0]}{keys}")
    found = written(done)
    assert {name: (node.api, node.role) for name, node in found.nodes.items()} == {
        "kvm1": ("libvirt", "hypervisor"),
        "kvm2": ("libvirt", "hypervisor"),
    }
    assert "left out: the guests of kvm2 could not be read: " in done.stdout
    assert [*written(by_url).nodes] == ["kvm1"]


@pytest.mark.parametrize(
    ("url", "said"),
    [
        ("qemu:///system", "has no host; write qemu+ssh://root@HOST/system"),
        ("qemu+ssh:///system", "has no host; write qemu+ssh://root@HOST/system"),
        ("root@192.0.2.21", "unsupported URL scheme (none); write qemu+ssh://root@HOST/system"),
        ("qemu://192.0.2.21/system", "over ssh, not TLS; write qemu+ssh://"),
        ("qemu+tcp://192.0.2.21/system", "over ssh, not tcp; write qemu+ssh://"),
        ("qemu+ssh://192.0.2.21/session", "do not start with their host; write"),
        ("qemu+ssh://192.0.2.21", "must end with /system; write qemu+ssh://root@HOST/system"),
        ("qemu+ssh://root:hunter2@192.0.2.21/system", "the URL contains a password"),
        ("qemu+ssh://[::1/system", "is malformed; write qemu+ssh://"),
        ("qemu+ssh://a/system?no_verify=1", "host keys are always verified"),
        ("qemu+ssh://a/system?keyfile=/nowhere/id", "keyfile"),
    ],
)
def test_unusable_libvirt_url_is_a_usage_error_that_hides_its_password(url: str, said: str) -> None:
    done = typed("discover", "--libvirt", url)
    assert (done.code, done.stdout) == (2, "")
    assert said in done.stderr
    assert "hunter2" not in done.stderr


def test_libvirt_url_with_an_ipv6_address_is_parsed() -> None:
    found = parse_libvirt_url("qemu+ssh://root@[2001:db8::21]:2222/system")
    assert (found.user, found.host, found.port) == ("root", "2001:db8::21", 2222)
