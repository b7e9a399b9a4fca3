"""``blackstart discover`` as a person types it, at servers that answer as genuine ones do."""

from collections.abc import Iterator
from ipaddress import IPv4Address
from pathlib import Path

import pytest

from blackstart.drivers.proxmox import api as proxmox_api
from blackstart.drivers.proxmox.survey import survey
from blackstart.loader.inventory import parse
from blackstart.model.site.inventory import Inventory
from blackstart.observe.discover.document import DiscoveredMaas, render_proxmox_inventory
from blackstart.observe.discover.endpoints import ApiEndpoint
from blackstart.observe.discover.members import ProxmoxApiSettings
from tests.support.servers.sshd import free_port
from tests.support.servers.tls_server import Authority, Reply, Server, fingerprint, serving
from tests.support.vendors.pve_recorded_cluster import (
    BASE,
    GRANT,
    SECRET,
    TOKEN,
    Typed,
    discover,
    genuine,
    half_dead,
    has_guest,
    listed,
    typed,
)
from tests.support.vendors.pve_responses import data, needs_captures, replay

pytestmark = needs_captures


@pytest.fixture
def authority(tmp_path: Path) -> Authority:
    """A CA of the site."""
    return Authority.make(tmp_path)


@pytest.fixture
def certificate(authority: Authority, tmp_path: Path) -> Path:
    """The node's."""
    return authority.issue(tmp_path, "127.0.0.1")


@pytest.fixture
def node(certificate: Path) -> Iterator[Server]:
    """One genuine node."""
    with serving(certificate) as server:
        genuine(server)
        yield server


def written(done: Typed) -> Inventory:
    """What it wrote, which must be right; nothing may be broken, nothing secret is in it."""
    assert done.code == 0, done.stderr
    inventory = parse(done.stdout, "written")
    assert not any(
        part.may_break for part in (*inventory.nodes.values(), *inventory.guests.values())
    )
    assert SECRET not in done.stdout
    assert TOKEN not in done.stdout
    return inventory


def test_discover_writes_an_inventory_for_a_standalone_node(
    node: Server, authority: Authority
) -> None:
    done = discover(node.port, authority.ca)
    inventory = written(done)
    assert (inventory.site, inventory.domain, inventory.ssh) == (
        *("pve1", "home.example.net"),
        "none",
    )
    assert inventory.proxmox is not None
    assert inventory.proxmox.model_dump(exclude_none=True) == {
        "token": "env:PVE_TOKEN",
        "ca": f"file:{authority.ca}",
        "port": node.port,
    }
    assert inventory.nodes["pve1"].address == IPv4Address("127.0.0.1")
    guest = inventory.guests["vm100"]
    assert (str(guest.address), guest.mac) == ("192.0.2.100", "bc:24:11:75:39:4c")
    assert (guest.vmid, guest.kind, guest.node, guest.running) == (100, "qemu", "pve1", True)


def test_discover_writes_hints_as_inventory_comments_and_sends_only_get_requests(
    node: Server, authority: Authority
) -> None:
    said = discover(node.port, authority.ca).stdout.splitlines()
    assert said[0].startswith("# Discovered from the API of Proxmox VE 9.1.7 on ")
    for line in (
        "  # decide: this node was reached at 127.0.0.1, but the cluster uses 192.0.2.2.",
        "#   local: dir /var/lib/vz",
        "#   nas: nfs 192.0.2.20:/vms",
        "#   nas1: {address: 192.0.2.20, role: nas}",
        "#   no job covers vm100 (100)",
        "# High availability keeps vm100 (100) started.",
    ):
        assert line in said, line
    assert all(asked.method == "GET" for asked in node.asked)


def test_discover_names_a_guest_whose_only_backup_job_is_disabled(
    node: Server, authority: Authority
) -> None:
    """The vendor's own list of what no job covers leaves it out."""
    node.answers |= {
        f"{BASE}/cluster/backup-info/not-backed-up": data([]),
        f"{BASE}/cluster/backup": data([{"id": "nightly", "vmid": "100", "enabled": 0}]),
    }
    said = discover(node.port, authority.ca).stdout
    assert "#   only nightly, which is disabled, would cover vm100 (100)\n" in said
    again = [{"id": "nightly", "all": 1, "enabled": 0}, {"id": "weekly", "vmid": "100"}]
    node.answers[f"{BASE}/cluster/backup"] = data(again)
    assert "would cover" not in discover(node.port, authority.ca).stdout


def test_discover_comments_on_api_endpoints_that_it_could_not_read(
    node: Server, authority: Authority
) -> None:
    node.answers[f"{BASE}/storage"] = Reply(501, "Method 'GET /storage' not implemented")
    node.answers[f"{BASE}/nodes/pve1/dns"] = data({"dns1": "192.0.2.53"})
    done = discover(node.port, authority.ca)
    assert written(done).domain == "home.arpa"
    assert (
        "#   could not be read: api GET storage: 501 Method 'GET /storage' not impl" in done.stdout
    )
    assert "# decide: the site's domain (the node has no DNS search domain)." in done.stdout


def test_discover_keeps_a_single_label_domain(node: Server, authority: Authority) -> None:
    node.answers[f"{BASE}/nodes/pve1/dns"] = data({"search": "lan", "dns1": "192.0.2.1"})
    assert written(discover(node.port, authority.ca)).domain == "lan"


def test_discover_never_overwrites_an_existing_file(
    node: Server, authority: Authority, tmp_path: Path
) -> None:
    file = tmp_path / "home.yaml"
    first = discover(node.port, authority.ca, "-o", str(file))
    assert (first.code, first.stdout) == (0, "")
    assert "blackstart doctor --inventory" in first.stderr
    before, asked = file.read_text(), len(node.asked)
    parse(before, "home.yaml")
    again = discover(node.port, authority.ca, "-o", str(file))
    assert again.code == 2
    assert "already exists and will not be overwritten" in again.stderr
    assert file.read_text() == before
    assert len(node.asked) == asked, "nothing is asked for a file that cannot be written"
    (tmp_path / "link").symlink_to(tmp_path / "nowhere")
    assert discover(node.port, authority.ca, "-o", str(tmp_path / "link")).code == 2
    assert discover(node.port, authority.ca, "-o", str(tmp_path / "no" / "no" / "f")).code == 2
    new = tmp_path / "inventory" / "home.yaml"
    assert discover(node.port, authority.ca, "-o", str(new)).code == 0
    assert new.exists(), "in an empty folder, too"


def test_discover_fails_with_the_grant_command_for_a_token_without_privileges(
    node: Server, authority: Authority
) -> None:
    """Recorded: permissions ``{}``, one bare node, no guest. That is no empty cluster."""
    node.answers[f"{BASE}/access/permissions"] = replay("200-token-permissions")
    node.answers[f"{BASE}/cluster/resources"] = replay("200-token-resources")
    done = discover(node.port, authority.ca)
    assert (done.code, done.stdout) == (1, "")
    assert "lacks Sys.Audit on / (membership" in done.stderr
    assert "VM.Audit on /vms (guests" in done.stderr
    assert f"run: {GRANT}" in done.stderr


def test_discover_warns_when_an_acl_hides_guests_from_the_api_token(
    node: Server, authority: Authority
) -> None:
    entries = [{"path": "/vms/101", "type": "token", "ugid": "bob@pve!t1", "roleid": "NoAccess"}]
    node.answers[f"{BASE}/access/acl"] = data(entries)
    done = discover(node.port, authority.ca)
    assert list(written(done).guests) == ["vm100"]
    assert (
        "  # decide: /vms/101 is hidden from the token, so left out. To show it:\n"
        "  #   unless /vms/101 is hidden on purpose: "
        "pveum acl delete /vms/101 --tokens 'bob@pve!t1' --roles NoAccess\n" in done.stdout
    )
    node.answers[f"{BASE}/access/acl"] = Reply(500, "no answer today")
    done = discover(node.port, authority.ca)
    assert "its rights were not read: 500 no answer today\n" in done.stdout


def test_discover_treats_a_non_propagating_privilege_as_missing(
    node: Server, authority: Authority
) -> None:
    """0 is the vendor's way to say: here, and not below (no propagation)."""
    paths = ("/", "/access", "/nodes", "/pool", "/vms", "/storage")
    privileges = ("Sys.Audit", "VM.Audit", "VM.GuestAgent.Audit", "Datastore.Audit", "Pool.Audit")
    node.answers[f"{BASE}/access/permissions"] = data(
        {path: dict.fromkeys(privileges, int(path != "/vms")) for path in paths}
    )
    done = discover(node.port, authority.ca)
    assert done.code == 1
    assert "lacks VM.Audit on /vms" in done.stderr
    assert "Sys.Audit on" not in done.stderr


def test_discover_requires_vm_monitor_before_proxmox_9(node: Server, authority: Authority) -> None:
    node.answers[f"{BASE}/version"] = data({"version": "8.4.1"})
    done = discover(node.port, authority.ca)
    assert done.code == 1
    assert "lacks VM.Monitor on /vms" in done.stderr
    assert "VM.Config.Disk,VM.Monitor,VM.PowerMgmt && pveum acl modify /" in done.stderr


def test_discover_adds_an_offline_node_to_the_inventory_without_querying_its_guests(
    node: Server, authority: Authority
) -> None:
    half_dead(node)
    done = discover(node.port, authority.ca)
    inventory = written(done)
    assert inventory.site == "lab"
    assert str(inventory.nodes["pve2"].address) == "10.99.0.2"
    assert inventory.guests == {}
    assert "  # decide: this node was offline during discovery.\n  pve2:" in done.stdout
    gone = "  # left out: vm101 (qemu 101 on pve2): its configuration could not be read: "
    gone += "pve2 is offline"
    assert gone in done.stdout
    assert (
        "vm102 (qemu 102 on pve1): it is off, and has neither a configured nor a reserved"
        in done.stdout
    )
    assert not any("/nodes/pve2/qemu" in line for line in node.lines())


def test_discover_omits_guests_of_an_unreachable_node_with_the_reason(
    node: Server, authority: Authority
) -> None:
    """595 while the cluster still calls it online: its guests are left out, with the reason."""
    half_dead(node)
    status = [
        {"type": "cluster", "name": "lab"},
        {"type": "node", "name": "pve1", "ip": "10.99.0.1", "online": 1, "local": 1},
        {"type": "node", "name": "pve2", "ip": "10.99.0.2", "online": 1, "local": 0},
    ]
    entries = [
        {"type": "node", "node": "pve1", "status": "online"},
        {"type": "node", "node": "pve2", "status": "online"},
        listed(101, node="pve2"),
    ]
    node.answers[f"{BASE}/cluster/status"] = data(status)
    node.answers[f"{BASE}/cluster/resources"] = data(entries)
    node.otherwise = replay("595-noroute")
    done = discover(node.port, authority.ca)
    assert written(done).guests == {}
    assert "595 No route to host" in done.stdout


def test_discover_omits_templates_and_guests_without_a_known_address(
    node: Server, authority: Authority
) -> None:
    card = {"net0": "virtio=BC:24:11:00:00:01,bridge=vmbr0", "name": "quiet"}
    entries = [
        {"type": "node", "node": "pve1", "status": "online"},
        listed(101, name="quiet"),
        listed(102, name="bare"),
        listed(103, name="gold", template=1),
    ]
    node.answers[f"{BASE}/cluster/resources"] = data(entries)
    has_guest(node, 101, card)
    silent = Reply(500, "QEMU guest agent is not running")
    node.answers[f"{BASE}/nodes/pve1/qemu/101/agent/network-get-interfaces"] = silent
    has_guest(node, 102, {"name": "bare"})
    done = discover(node.port, authority.ca)
    assert written(done).guests == {}
    assert (
        "  # left out: quiet (qemu 101 on pve1): its addresses could not be read: "
        "500 QEMU guest agent is not running\n" in done.stdout
    )
    assert "  # left out: bare (qemu 102 on pve1): it has no NIC\n" in done.stdout
    assert "  # left out because they are templates: 103\n" in done.stdout
    assert not any("/103/" in line for line in node.lines())


def test_discover_renames_invalid_and_duplicate_guest_names(
    node: Server, authority: Authority
) -> None:
    names = {101: "Web.LAN", 102: "web", 103: "pve1", 104: "on", 105: "_", 106: "1e3", 107: "null"}
    entries = [{"type": "node", "node": "pve1", "status": "online"}]
    for vmid, name in names.items():
        entries.append(listed(vmid, name=name))
        card = {"net0": f"virtio=BC:24:11:00:00:{vmid - 100:02X},bridge=vmbr0"}
        has_guest(node, vmid, card, f"192.0.2.{vmid}")
    node.answers[f"{BASE}/cluster/resources"] = data(entries)
    done = discover(node.port, authority.ca)
    assert list(written(done).guests) == [
        *("web", "web-102", "pve1-103", "on"),
        *("vm105", "1e3", "null"),
    ]
    assert "  # web is called Web.LAN in Proxmox VE.\n" in done.stdout


def test_discover_omits_guests_with_a_duplicate_address_or_mac(
    node: Server, authority: Authority
) -> None:
    entries = [{"type": "node", "node": "pve1", "status": "online"}, listed(101), listed(102)]
    node.answers[f"{BASE}/cluster/resources"] = data([*entries, listed(103)])
    for vmid, last in ((101, "01"), (102, "02"), (103, "01")):
        card = {"net0": f"virtio=BC:24:11:00:00:{last},bridge=vmbr0"}
        has_guest(node, vmid, card, "192.0.2.50" if vmid < 103 else "192.0.2.51")
    done = discover(node.port, authority.ca)
    assert list(written(done).guests) == ["vm101"]
    assert "vm101 has the same address or MAC: 192.0.2.50 (bc:24:11:00:00:02)" in done.stdout
    assert "vm101 has the same address or MAC: 192.0.2.51 (bc:24:11:00:00:01)" in done.stdout


def test_discover_identifies_the_maas_guest_by_the_address_in_its_url(
    node: Server, authority: Authority
) -> None:
    api = proxmox_api.ProxmoxApiClient(
        {"pve1": "127.0.0.1"},
        token=proxmox_api.parse_token(TOKEN),
        ca=authority.ca,
        port=node.port,
    )
    seen = survey(api)
    api.close()
    access = ProxmoxApiSettings(
        ApiEndpoint("127.0.0.1", node.port), "env:PVE_TOKEN", "file:/ca.pem"
    )
    for host, guest in (("192.0.2.100", "vm100"), ("192.0.2.99", None)):
        section = {"url": f"https://{host}:5443/MAAS", "key": "env:MAAS_KEY"}
        text = render_proxmox_inventory(
            seen, access, DiscoveredMaas(section, host, {}, ()), "today"
        )
        found = parse(text, "written").maas
        assert found is not None
        assert found.guest == guest


class TestTls:
    """Whose certificate is believed, and that the token goes to nobody else."""

    def test_discover_exits_3_and_prints_the_fingerprint_of_a_self_signed_certificate(
        self, node: Server, certificate: Path
    ) -> None:
        done = discover(node.port, None)
        assert (done.code, done.stdout, node.asked) == (3, "", [])
        assert "certificate verify failed" in done.stderr
        assert f"fingerprint {fingerprint(certificate)}: compare it with" in done.stderr

    def test_discover_writes_a_pinned_fingerprint_for_every_node(
        self, node: Server, certificate: Path
    ) -> None:
        half_dead(node)
        pin = fingerprint(certificate)
        done = discover(node.port, None, "--fingerprint", pin.replace(":", ""))
        nodes = written(done).nodes
        assert nodes["pve1"].fingerprint == pin.replace(":", "").lower()
        assert str(nodes["pve2"].fingerprint).startswith("ab6e4b15e6de")
        assert pin in done.stdout, "as openssl prints it"
        assert "AB:6E:4B:15:E6:DE" in done.stdout
        assert "decide: a pinned certificate is rejected once renewed" in done.stdout

    def test_discover_sends_no_request_when_the_tls_fingerprint_does_not_match(
        self, node: Server, certificate: Path
    ) -> None:
        done = discover(node.port, None, "--fingerprint", "AB:" * 31 + "CD")
        assert (done.code, node.asked) == (3, [])
        told = f"pinned one: its fingerprint is {fingerprint(certificate)}; see --fingerprint"
        assert told in done.stderr

    def test_discover_over_ipv6_uses_the_cluster_addresses_of_the_nodes(
        self, authority: Authority, tmp_path: Path
    ) -> None:
        with serving(authority.issue(tmp_path, "::1"), "::1") as server:
            genuine(server)
            url = f"https://[::1]:{server.port}/"
            words = ("--proxmox", url, "--token", "env:PVE_TOKEN", "--ca", str(authority.ca))
            done = typed("discover", *words)
            assert str(written(done).nodes["pve1"].address) == "192.0.2.2"

    def test_discover_does_not_follow_redirects(
        self, node: Server, authority: Authority, certificate: Path
    ) -> None:
        with serving(certificate) as other:
            elsewhere = f"https://127.0.0.1:{other.port}/api2/json/version"
            node.answers[f"{BASE}/version"] = Reply(301, "Moved", location=elsewhere)
            done = discover(node.port, authority.ca)
            assert (done.code, other.asked) == (1, [])
            assert "redirects; the API token is not sent" in done.stderr


@pytest.mark.parametrize(
    "form", ["127.0.0.1:{}", "https://127.0.0.1:{}/", "127.0.0.1:{}/api2/json"]
)
def test_discover_accepts_common_forms_of_the_proxmox_url(
    node: Server, authority: Authority, form: str
) -> None:
    words = ("--token", "env:PVE_TOKEN", "--ca", str(authority.ca))
    written(typed("discover", "--proxmox", form.format(node.port), *words))


def test_discover_explains_a_rejected_token_without_printing_it(
    node: Server, authority: Authority
) -> None:
    node.otherwise = replay("401-token-bad")
    node.answers.clear()
    done = discover(node.port, authority.ca)
    assert (done.code, done.stdout) == (1, "")
    assert "401 Authentication failed!; check that the API token exists" in done.stderr
    assert "pveum user token list bob@pve" in done.stderr
    assert SECRET not in done.stderr


def test_discover_prints_the_pveum_command_that_grants_privileges_on_http_403(
    node: Server, authority: Authority
) -> None:
    refused = "Permission check failed (/, Sys.Audit)"
    node.answers[f"{BASE}/cluster/status"] = Reply(403, refused)
    done = discover(node.port, authority.ca)
    assert done.code == 1
    assert f"403 {refused}; pveum role add Blackstart" in done.stderr


def test_discover_exits_3_when_the_api_hangs(
    node: Server, authority: Authority, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(proxmox_api, "READ_S", 0.5)
    node.answers[f"{BASE}/cluster/status"] = Reply(body=b'{"data": []}', byte_s=5)
    done = discover(node.port, authority.ca)
    assert (done.code, done.stdout) == (3, "")
    assert "no answer within" in done.stderr


def test_discover_exits_3_when_the_connection_is_refused(authority: Authority) -> None:
    done = discover(free_port(), authority.ca)
    assert (done.code, done.stderr) == (3, "127.0.0.1: Connection refused")


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (("--proxmox", "http://192.0.2.11:8006"), "only over https://"),
        (("--proxmox", "https://root:hunter2@192.0.2.11"), "the URL contains credentials"),
        (("--proxmox", "https://192.0.2.11:99999"), "the URL is malformed"),
        (("--proxmox", "https://192.0.2.11/pve/here"), "remove the path"),
        (("--proxmox", "https://:8006"), "has no valid host"),
        (("--token", "bob@pve!t1=hunter2"), "must be given as a reference"),
        (("--token", "env:NOT_SET_ANYWHERE"), "env:NOT_SET_ANYWHERE is not set"),
        (("--ca", "/nowhere/ca.pem"), "/nowhere/ca.pem does not exist"),
        (("--fingerprint", "AB:CD"), "is not a SHA-256 fingerprint"),
        (("--fingerprint", "AB:" * 31 + "CD", "--ca", "/etc/hosts"), "not both"),
        (("--maas", "https://192.0.2.53/MAAS"), "must be given together"),
        (("--key", "env:PVE_TOKEN"), "must be given together"),
    ],
)
def test_invalid_discover_arguments_exit_2_without_printing_secrets(
    words: tuple[str, ...], said: str
) -> None:
    usual = ("--proxmox", "https://127.0.0.1:9", "--token", "env:PVE_TOKEN")
    done = typed("discover", *usual, *words)
    assert (done.code, done.stdout) == (2, "")
    assert said in done.stderr
    assert "hunter2" not in done.stderr
