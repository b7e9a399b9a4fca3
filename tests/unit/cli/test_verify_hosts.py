"""What ``blackstart verify HOST`` refuses, with the remedy, before it judges anything."""

from ipaddress import ip_address, ip_network
from pathlib import Path

import pytest

from blackstart.cli import discover_hosts
from blackstart.cli.logins import default_ssh_access
from blackstart.cli.verify_hosts import read_named
from blackstart.connect.wiring import connect
from blackstart.drivers.ssh.refusals import LoginRefused
from blackstart.errors import Unreachable
from blackstart.loader.inventory import load
from blackstart.model.results.cause import needs_root_cause
from blackstart.model.snapshots.precondition_facts import LocalMachineFacts, LocalRoute
from blackstart.model.values.observed import Observed
from blackstart.reports.history.verifications import read_result
from blackstart.runtime.directories import DRILLS
from blackstart.verify.verification.status import read_site_status
from tests.support.sites.discovered_hosts import ME, ONE, TWO, Site, plain, site
from tests.support.vendors.pve_recorded_cluster import Typed, typed


def verify(home: Site, *words: str, known: str = "known_hosts") -> Typed:
    access = ("--ssh-key", str(home.key), "--known-hosts", str(home.home / known))
    return typed("verify", *words, *access)


def test_unknown_host_key_error_gives_the_ssh_keyscan_command(tmp_path: Path) -> None:
    (tmp_path / "empty").write_text("")
    with site(tmp_path, {ONE: plain("nas", ONE)}) as home:
        port = home.ports[ONE]
        done = verify(home, f"{ME}@{ONE}:{port}", known="empty")
    assert done.code == 3
    assert f"`ssh-keyscan -p {port} {ONE}` prints the key of whatever answers now" in done.stderr


def test_verify_host_is_unproven_when_the_login_is_refused(tmp_path: Path) -> None:
    with site(tmp_path, {ONE: plain("nas", ONE)}) as home:
        done = verify(home, f"no-such-user@{ONE}:{home.ports[ONE]}")
    assert (done.code, done.stdout) == (3, "")
    assert f"login as no-such-user with {home.key} was refused" in done.stderr


def test_verify_host_is_unproven_when_its_name_does_not_resolve(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def address(name: str) -> str:
        raise Unreachable(f"the name {name} has no address (Name or service not known)")

    monkeypatch.setattr(discover_hosts, "_resolve_address", address)
    done = typed("verify", "root@nsa")
    assert (done.code, done.stdout) == (3, "")
    assert "nsa: the name nsa has no address" in done.stderr


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (
            ("home.yaml",),
            "not a host; to verify an inventory, use --inventory home.yaml",
        ),
        (("inventory/home",), "use --inventory inventory/home"),
        (("nas", "--inventory", "home.yaml"), "give nas or --inventory home.yaml, not both"),
        (("nas", "--engine", "dask://a:1"), "--engine needs --inventory FILE"),
        (("--save", "home.yaml"), "--save needs a host argument"),
        (("nas:ssh",), "'nas:ssh' has an invalid port"),
        (("nas", "--save", "taken.yaml"), "taken.yaml already exists and will not be overwritten"),
    ],
)
def test_verify_with_invalid_host_arguments_exits_2_without_contacting_any_host(
    words: tuple[str, ...], said: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "taken.yaml").touch()
    monkeypatch.setattr(discover_hosts, "_resolve_address", lambda _: pytest.fail("asked"))
    done = typed("verify", *words)
    assert done.code == 2
    assert said in done.stderr


def test_localhost_resolves_to_its_address_on_the_default_gateway_network(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    bridge, lan, gateway = map(ip_address, ("172.17.0.1", "192.0.2.7", "192.0.2.1"))
    routes = (
        LocalRoute(network=ip_network("0.0.0.0/0"), gateway=gateway, metric=0),
        LocalRoute(network=ip_network("172.17.0.0/16"), gateway=None, metric=0),
        LocalRoute(network=ip_network("192.0.2.0/24"), gateway=None, metric=0),
    )
    own = LocalMachineFacts(
        boot_id="", addresses=(bridge, lan), routes=routes, resolvers=(), mounts=()
    )
    seen = Observed(source="/proc", value=own)
    monkeypatch.setattr(discover_hosts, "describe_local_machine", lambda: seen)
    plain_login = default_ssh_access(None, None, None)
    asked, _ = discover_hosts.hosts_to_read(
        ["localhost", f"{ME}@{lan}"], (), (), plain_login, own=True
    )
    read = discover_hosts.read_hosts(asked)
    assert [(host.address, host.here) for host in read.found] == [(str(lan), True)] * 2


@pytest.mark.parametrize("text", ["localhost:2222", "somebody@localhost"])
def test_localhost_with_another_user_or_port_uses_ssh(text: str) -> None:
    plain_login = default_ssh_access(None, None, None)
    (asked,), _ = discover_hosts.hosts_to_read([text], (), (), plain_login, own=True)
    assert not asked.own


def test_checks_that_need_root_or_the_container_host_are_unproven_with_a_command_to_run(
    tmp_path: Path,
) -> None:
    pve = plain("pve1", ONE, kinds="proxmox", container="container \nuser 1000")
    guest = plain("web", TWO, container="container lxc\nuser 0")
    with site(tmp_path, {ONE: pve, TWO: guest}) as home:
        places = [f"{ME}@{address}:{port}" for address, port in home.ports.items()]
        named = read_named(places, str(home.key), str(tmp_path / "known_hosts"))
    unseen = {item.check: item.because for item in named.unseen if item.because is not None}
    assert named.act == "upgrade"
    assert unseen.keys() == {"container_starts_with_its_host"}
    assert "pve1 runs Proxmox VE, but its guests are left out" in named.text
    assert "web is a container (lxc)" in unseen["container_starts_with_its_host"].problem
    hidden = named.unseen[0].model_copy(update={"because": needs_root_cause("pve1")})
    first = next(named.adapt_findings([hidden]))
    assert first.because is not None
    assert first.because.fix.startswith(f"blackstart verify root@{ONE}:{home.ports[ONE]} ")
    advice = hidden.model_copy(update={"fix": "see `blackstart power --inventory /tmp/a/b.yaml`"})
    fix = next(named.adapt_findings([advice])).fix
    assert fix.startswith(f"see `blackstart verify {named.typed} --save home.yaml; ")
    assert fix.endswith(" power --inventory home.yaml`")


def test_one_unresolvable_host_among_several_is_reported_as_a_critical_unproven_check(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def address(name):
        if name != "pi":
            return discover_hosts._SshAddress(name, False)
        raise Unreachable(f"the name {name} has no address")

    monkeypatch.setattr(discover_hosts, "_resolve_address", address)
    with site(tmp_path, {ONE: plain("nas", ONE)}) as home:
        known = str(tmp_path / "known_hosts")
        named = read_named(["pi", f"{ME}@{ONE}:{home.ports[ONE]}"], str(home.key), known)
    assert [(it.check, it.target, it.severity) for it in named.unseen] == [
        ("host_is_read", "pi", "critical")
    ]


@pytest.mark.parametrize(("own", "alias"), [("nas", None), ("diskstation", "nas")])
def test_ssh_host_key_stored_under_the_host_name_but_not_the_ip_is_accepted(
    own: str, alias: str | None, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """ssh(1) keeps the name that was typed, and not the address behind it."""
    monkeypatch.setattr(
        discover_hosts, "_resolve_address", lambda _: discover_hosts._SshAddress(ONE, False)
    )
    with site(tmp_path, {ONE: plain(own, ONE)}) as home:
        file = tmp_path / "known_hosts"
        file.write_text(file.read_text().replace(ONE, "nas"))
        named = read_named([f"{ME}@nas:{home.ports[ONE]}"], str(home.key), str(file))
        access = named.inventory.ssh_of(own)
        assert access is not None
        assert access.host_key_alias == alias
        with connect(named.inventory) as later:
            assert later.runner.run(own, "true", timeout_s=30).ok
            file.write_text(file.read_text().replace("[nas]", "[other]"))
        with connect(named.inventory) as later, pytest.raises(LoginRefused, match="ssh-keyscan"):
            later.runner.run(own, "true", timeout_s=30)


@pytest.mark.integration
@pytest.mark.parametrize("command", ["discover", "verify"])
def test_new_inventory_has_the_result_of_its_host(command, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with site(tmp_path, {ONE: plain("nas", ONE)}) as home:
        host = f"{ME}@{ONE}:{home.ports[ONE]}"
        if command == "discover":
            verify(home, host)
            home.all("-o", "home.yaml")
        else:
            verify(home, host, "--save", "home.yaml")
    original = read_result(Path("reports/verify/hosts/nas.json"))
    copied = read_site_status(load(Path("home.yaml")), DRILLS).last
    assert (
        {finding.key for finding in copied.findings}
        == {finding.key for finding in original.findings}
        != set()
    )
