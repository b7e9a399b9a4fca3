"""The DHCP server's files, really read by the script: which, whole, and without their keys."""

from pathlib import Path

import pytest

from blackstart.drivers.base import CommandResult
from blackstart.errors import Unreachable
from blackstart.model.network.dhcp_facts import DhcpFacts
from blackstart.observe.collect import dhcp as module
from blackstart.observe.collect.dhcp import collect_isc_dhcpd
from tests.support.hosts.local_runner import LocalRunner, ScriptedRunner
from tests.support.vendors.dhcpd_files import CONFIGURATION, LEASES


class Heard(LocalRunner):
    """Keeps what came over the connection."""

    heard = ""

    def run(
        self, host: str, command: str, *, timeout_s: float, stdin: str | None = None
    ) -> CommandResult:
        result = super().run(host, command, timeout_s=timeout_s, stdin=stdin)
        self.heard += result.stdout + result.stderr
        return result


@pytest.fixture
def places(tmp_path: Path) -> tuple[tuple[str, str], ...]:
    """A MAAS that is not there and a Debian server that is; one name has a space."""
    there = (tmp_path / "etc dhcp.conf", tmp_path / "dhcpd.leases")
    there[0].write_text(CONFIGURATION)
    there[1].write_text(LEASES)
    return (("/nowhere/dhcpd.conf", "/nowhere/dhcpd.leases"), (str(there[0]), str(there[1])))


def look(places: tuple[tuple[str, str], ...], runner: LocalRunner | None = None) -> DhcpFacts:
    return collect_isc_dhcpd(runner or LocalRunner(), "maas", timeout_s=30, places=places)


def test_the_first_server_that_is_there(places: tuple[tuple[str, str], ...]) -> None:
    facts = look(places)
    assert facts.configured_host_entries.source == f"ssh maas: {places[1][0]}"
    assert facts.leases.source == f"ssh maas: {places[1][1]}"
    assert [host.name for host in facts.configured_host_entries.value or ()] == [
        "bc-24-11-00-00-01",
        "printer",
    ]
    assert len(facts.lease_file_host_entries.value or ()) == 3
    assert len(facts.leases.value or ()) == 2
    assert len(facts.ranges.value or ()) == 2
    assert facts.failover_partners.value == ()
    assert facts.lease_s.value == 600


def test_a_server_that_states_no_lease_time_has_its_default(
    places: tuple[tuple[str, str], ...],
) -> None:
    conf = Path(places[1][0])
    lines = conf.read_text().splitlines(keepends=True)
    conf.write_text("".join(line for line in lines if "-lease-time" not in line))
    facts = look(places)
    assert (facts.lease_s.value, facts.lease_s.error) == (43200, None)
    assert facts.configured_host_entries.known


def test_keys_stay_on_the_server_and_lines_keep_their_numbers(
    places: tuple[tuple[str, str], ...],
) -> None:
    runner = Heard()
    damaged = CONFIGURATION.replace("omapi-key omapi_key;", "omapi-kex omapi_key;")
    Path(places[1][0]).write_text(damaged + "key b { algorithm hmac-md5; secret Zm9vYmFy; }\n")
    facts = look(places, runner)
    line = damaged.splitlines().index("omapi-kex omapi_key;") + 1
    assert facts.configured_host_entries.error == f"line {line}: unknown dhcpd statement"
    assert "algorithm" in runner.heard
    assert "c2VjcmV0" not in runner.heard
    assert "Zm9vYmFy" not in runner.heard


def test_a_damaged_lease_file_hides_no_configuration(places: tuple[tuple[str, str], ...]) -> None:
    Path(places[1][1]).write_text(LEASES[:-3])
    facts = look(places)
    assert facts.configured_host_entries.known
    assert not facts.lease_file_host_entries.known
    assert "the file ends within the block" in str(facts.leases.error)


def test_a_file_that_is_too_large_is_not_read_in_part(
    places: tuple[tuple[str, str], ...], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(module, "MAX_LEASES", 100)
    size = len(LEASES.encode())
    said = f"exit 1: {places[1][1]} has {size} bytes; the limit is 100"
    assert str(look(places).leases.error) == said


def test_an_hour_of_ten_minute_leases_is_read(places: tuple[tuple[str, str], ...]) -> None:
    """230 clients that renew every five minutes, as MAAS sets them; more than 3 MiB."""
    _, _, record = LEASES.partition("lease 192.0.2.100 {")
    record, _, _ = record.partition("\n}\n")
    comment = f"  # {'x' * 900}\n"
    lines = [
        f"lease 10.0.0.{client} {{{record}\n{comment}}}\n"
        for _ in range(12)
        for client in range(230)
    ]
    Path(places[1][1]).write_text(LEASES + "".join(lines))
    assert Path(places[1][1]).stat().st_size > 3 * 1024 * 1024
    assert len(look(places).leases.value or ()) == 232


def test_a_file_that_comes_in_part_is_unknown(places: tuple[tuple[str, str], ...]) -> None:
    class Cut(LocalRunner):
        def run(
            self, host: str, command: str, *, timeout_s: float, stdin: str | None = None
        ) -> CommandResult:
            stdin = str(stdin).replace("| base64", "| head -c 90 | base64")
            return super().run(host, command, timeout_s=timeout_s, stdin=stdin)

    assert look(places, Cut()).leases.error == "the lease file was not transferred completely"


def test_a_server_without_its_lease_file_is_unknown(places: tuple[tuple[str, str], ...]) -> None:
    Path(places[1][1]).unlink()
    facts = look(places)
    assert facts.configured_host_entries.known
    assert "exit" in str(facts.leases.error)


def test_no_server_at_all_is_unknown_and_not_empty(places: tuple[tuple[str, str], ...]) -> None:
    facts = look(places[:1])
    for name in type(facts).model_fields:
        assert "no dhcpd.conf of MAAS" in str(getattr(facts, name).error)


def test_a_guest_that_is_away() -> None:
    def away(_: str) -> CommandResult:
        raise Unreachable("No route to host")

    facts = collect_isc_dhcpd(ScriptedRunner({"maas": away}), "maas", timeout_s=1)
    assert facts.lease_file_host_entries.error == "No route to host"
