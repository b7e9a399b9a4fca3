"""What lies in the guest of MAAS works there: package, units, commands, the lease file's care."""

import configparser
import subprocess
import time
from pathlib import Path

import pytest

from blackstart.drivers.dhcpd.conf import read_configuration
from blackstart.drivers.dhcpd.leases import read_leases
from blackstart.model.hosts.service_units import DHCP_SERVER_UNITS, DNS_SERVER_UNITS, MAAS_UNITS
from blackstart.practice.rack.seed.files import TREES
from blackstart.practice.rack.standins.maas import omapi, units
from blackstart.practice.rack.standins.maas.client import MaasRequestRefusedError
from blackstart.practice.rack.standins.maas.commands import maas as maas_command
from blackstart.practice.rack.standins.maas.commands import reservation
from blackstart.practice.rack.standins.maas.shipping import (
    enabled_units,
    files_to_install,
    initial_snap_files,
)
from blackstart.practice.rack.standins.maas.units import (
    DHCPD,
    NAMED,
    RACKD,
    REGIOND,
    SystemdUnitStatus,
)
from tests.support.rack.standin_files import laid_out, python
from tests.support.vendors.maas_rack import ADMINISTRATOR, ONLOOKER, SETTINGS, racks_state
from tests.support.vendors.maas_recorded import CONTRACT
from tests.support.vendors.maas_standin import STOPPED, FakeUnits, standing_in

TREE = TREES / "maas"
CLEAN = TREE / "usr/lib/blackstart-rack/forget-host-entries"
LOG = CONTRACT / "dhcpd.leases.real"
needs_leases = pytest.mark.skipif(not LOG.exists(), reason=f"no recorded lease file at {CONTRACT}")
HEAVY = ("aiohttp", "asyncio", "ssl", "http.server", "blackstart")
MAC, ADDRESS = "bc:24:11:77:00:48", "10.77.0.72"
# What omshell of isc-dhcp-server 4.4.3-P1 printed, as its last object.
ECHO = f'obj: host\nname = "{MAC.replace(":", "-")}"\nhardware-address = {MAC}\n'
MADE = f"> {ECHO}hardware-type = 00:00:00:01\nip-address = 0a:4d:00:48\n> "
EXISTS = (
    f"> can't open object: already exists\n{ECHO}hardware-type = 1\nip-address = 0a:4d:00:48\n> "
)
NOT_READ = "> > > > dhcpctl_connect: no more\n> not connected.\n> no open object.\n"


@pytest.fixture(scope="module")
def guest(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The files as they lie in the guest."""
    return laid_out(tmp_path_factory.mktemp("guest"), files_to_install())


def settings(text: str) -> configparser.ConfigParser:
    parser = configparser.ConfigParser(strict=False, interpolation=None)
    parser.optionxform = str  # type: ignore[assignment,method-assign]
    parser.read_string(text)
    return parser


def test_maas_stand_in_imports_with_only_the_standard_library(guest: Path) -> None:
    modules = python(guest, "import sys, standins.maas.daemon; print(*sys.modules)").split()
    assert not {"blackstart", "aiohttp", "cryptography", "requests"} & set(modules)


@pytest.mark.parametrize("program", ["commands.maas", "importer"])
def test_frequently_run_maas_commands_import_no_slow_modules(guest: Path, program: str) -> None:
    code = f"import sys, standins.maas.{program}; print(*sys.modules)"
    assert not set(HEAVY) & set(python(guest, code).split())


def test_maas_command_wrappers_run_programs_that_exist(guest: Path) -> None:
    known = python(guest, "from standins.maas.__main__ import PROGRAMS; print(*PROGRAMS)").split()
    for path in ("usr/bin/maas", "usr/sbin/maas-reservation"):
        assert (guest / path).stat().st_mode & 0o777 == 0o755
        assert (guest / path).read_text().split("standins.maas ")[1].split()[0] in known
    unit = settings((guest / "usr/lib/systemd/system" / REGIOND).read_text())
    words = unit["Service"]["ExecStart"].split()
    assert words[:3] == ["/usr/bin/python3", "-m", "standins.maas"]
    assert words[3] in known


def test_maas_stand_in_units_match_those_of_the_deb_packages() -> None:
    assert enabled_units() == (RACKD, REGIOND)
    dhcpd = settings((TREE / "etc/systemd/system" / DHCPD).read_text())
    assert dhcpd["Unit"]["BindsTo"] == RACKD
    assert {REGIOND, RACKD} <= {*MAAS_UNITS}
    assert (DHCP_SERVER_UNITS[0], DNS_SERVER_UNITS[0]) == (DHCPD, NAMED)


def test_dynamic_host_entries_are_removed_before_each_start_of_dhcpd() -> None:
    service = settings((TREE / "etc/systemd/system" / DHCPD).read_text())["Service"]
    program, leases = service["ExecStartPre"].split()
    assert program == f"/{CLEAN.relative_to(TREE)}"
    assert f"-lf {leases} " in service["ExecStart"]


def forget(text: str, directory: Path) -> str:
    """A lease file after the cleaning."""
    leases = directory / "dhcpd.leases"
    leases.write_text(text)
    subprocess.run(["sh", CLEAN, leases], check=True, timeout=20)
    return leases.read_text()


@needs_leases
def test_lease_file_cleanup_removes_host_entries_and_keeps_leases_like_real_maas(
    tmp_path: Path,
) -> None:
    after = (CONTRACT / "dhcpd.leases.after-maas-clean").read_text()
    assert forget(LOG.read_text(), tmp_path) == after
    assert any(host.dynamic for host in read_leases(LOG.read_text()).hosts)
    assert read_leases(after).hosts == ()
    assert read_leases(after).leases == read_leases(LOG.read_text()).leases


def test_lease_cleanup_keeps_an_empty_file_and_drops_a_truncated_entry(tmp_path: Path) -> None:
    assert forget("", tmp_path) == ""
    whole = "lease 10.77.0.200 {\n  binding state free;\n}\n"
    assert forget(f"{whole}host x {{\n  dynamic;\n", tmp_path) == whole


def test_missing_lease_file_prevents_dhcpd_from_starting(tmp_path: Path) -> None:
    done = subprocess.run(
        ["sh", CLEAN, tmp_path / "none"], capture_output=True, check=False, timeout=20
    )
    assert done.returncode != 0


def test_seeded_dhcpd_configuration_matches_what_the_maas_stand_in_generates(
    tmp_path: Path, pve_secrets: Path
) -> None:
    shipped = {
        each.path.name: each for each in initial_snap_files(racks_state(), pve_secrets, "pve1")
    }
    text = shipped["dhcpd.conf"].content.decode()
    with standing_in(tmp_path, racks_state()) as site:
        site.layout.dhcpd_conf.write_text(text)
        site.maas.dhcp.sync_configuration(site.maas.store)
        assert site.units.restarted == []
    assert f"default-lease-time {SETTINGS.lease_s};" in text
    assert SETTINGS.omapi_secret in text
    assert len(read_configuration(text).hosts) == 7


def test_seeded_maas_secrets_are_readable_only_by_root(pve_secrets: Path) -> None:
    secrets = (ADMINISTRATOR.secret, ONLOOKER.secret, SETTINGS.omapi_secret, "PRIVATE KEY")
    for each in (*files_to_install(), *initial_snap_files(racks_state(), pve_secrets, "pve1")):
        if any(secret.encode() in each.content for secret in secrets):
            assert not each.mode & 0o007, each.path


class TestStatus:
    """``maas status``."""

    NOW = time.mktime((2026, 11, 20, 15, 0, 0, 0, 0, -1))

    def lines(self, **states: SystemdUnitStatus) -> list[list[str]]:
        found = FakeUnits()
        names = {"dhcpd": DHCPD, "named": NAMED}
        found.states_of |= {names[key]: state for key, state in states.items()}
        return [line.split() for line in maas_command.status_table_lines(found, self.NOW)]

    def test_maas_status_lists_healthy_services_as_active(self) -> None:
        head, *rows = self.lines()
        assert head == ["Service", "Startup", "Current", "Since"]
        shown = {row[0]: row[1:] for row in rows}
        assert shown["dhcpd"] == ["enabled", "active", "today", "at", "14:03", "UTC"]
        assert shown["dhcpd6"] == ["disabled", "inactive", "-"]
        assert list(shown) == sorted(shown)
        assert {"agent", "bind9", "dhcpd", "http", "rackd", "regiond"} <= shown.keys()

    @pytest.mark.parametrize(
        ("state", "current"),
        [
            (STOPPED, "inactive"),
            (SystemdUnitStatus("failed", "failed"), "error"),
            (SystemdUnitStatus("activating", "auto-restart"), "backoff"),
        ],
    )
    def test_maas_status_shows_the_state_of_an_unhealthy_service(
        self, state: SystemdUnitStatus, current: str
    ) -> None:
        (row,) = (row for row in self.lines(dhcpd=state) if row[0] == "dhcpd")
        assert row == ["dhcpd", "enabled", current, "-"]

    @pytest.mark.parametrize(
        ("since", "said"),
        [
            ("Thu 2026-11-19 09:01:00 UTC", "yesterday at 09:01 UTC"),
            ("Mon 2026-11-02 09:01:00 UTC", "2026-11-02"),
            ("", "-"),
        ],
    )
    def test_maas_status_shows_service_start_time_as_yesterday_a_date_or_a_dash_if_unknown(
        self, since: str, said: str
    ) -> None:
        row = next(
            row
            for row in self.lines(named=SystemdUnitStatus("active", "running", since))
            if row[0] == "bind9"
        )
        assert " ".join(row[3:]) == said

    def test_maas_status_columns_align_with_their_headers(self) -> None:
        lines = list(maas_command.status_table_lines(FakeUnits(), self.NOW))
        begin = lines[0].index("Current")
        assert {line[begin - 2 : begin] for line in lines} == {"  "}

    def test_maas_command_rejects_unsupported_arguments(
        self, capsys: pytest.CaptureFixture[str]
    ) -> None:
        assert maas_command.main(["admin", "machines", "read"]) == 2
        assert "usage: maas status" in capsys.readouterr().err


SYSTEMCTL = """\
#!/bin/sh
[ "$1" = show ] || { echo "Job for $2 failed." >&2; exit 1; }
printf 'Id=%s\\nActiveState=active\\nSubState=running\\nStateChangeTimestamp=\\n' "$3"
"""


def test_systemctl_wrapper_returns_unit_states_and_the_error_of_a_failed_restart(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    program = tmp_path / "systemctl"
    program.write_text(SYSTEMCTL)
    program.chmod(0o755)
    real = subprocess.run

    def run(words: list[str], **options: object) -> subprocess.CompletedProcess[str]:
        assert words[0] == "/usr/bin/systemctl"
        return real([str(program), *words[1:]], **options)  # type: ignore[call-overload,no-any-return]

    monkeypatch.setattr(units.subprocess, "run", run)
    assert units.SystemdUnitControl().states(DHCPD) == {
        DHCPD: SystemdUnitStatus("active", "running", "")
    }
    assert units.SystemdUnitControl().restart(DHCPD) == f"Job for {DHCPD} failed."
    program.unlink()
    assert units.SystemdUnitControl().states(DHCPD) == {}
    assert "No such file" in units.SystemdUnitControl().restart(DHCPD)


def omshell(directory: Path, said: str) -> tuple[str, ...]:
    """A program that says what omshell said, and keeps what it was given."""
    (directory / "said").write_text(said)
    return ("sh", "-c", f"cat >{directory}/given; cat {directory}/said")


def test_omapi_host_entry_succeeds_when_dhcpd_confirms_it(tmp_path: Path) -> None:
    shell = omshell(tmp_path, MADE)
    omapi.add_host(MAC, ADDRESS, port=7911, secret="c2VjcmV0", omshell=shell)
    given = (tmp_path / "given").read_text().splitlines()
    assert given[:4] == ["server 127.0.0.1", "port 7911", "key omapi_key c2VjcmV0", "connect"]
    assert f"set ip-address = {ADDRESS}" in given
    assert given[-1] == "create"


@pytest.mark.parametrize(
    ("said", "why"),
    [
        (EXISTS, "can't open object: already exists"),
        (NOT_READ, "dhcpctl_connect: no more"),
        ("", "omshell said nothing of it"),
    ],
)
def test_failed_omapi_host_entry_raises_with_the_reason(
    said: str, why: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(omapi, "LISTENING_LIMIT_S", 0.6)
    shell = omshell(tmp_path, said)
    with pytest.raises(MaasRequestRefusedError) as caught:
        omapi.add_host(MAC, ADDRESS, port=7911, secret="c2VjcmV0", omshell=shell)
    assert str(caught.value) == f"dhcpd made no host entry: {why}"


def test_reservation_command_converts_a_reserved_ip_to_a_dynamic_entry_and_back(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    made: list[tuple[str, str]] = []
    with standing_in(tmp_path, racks_state()) as site:
        monkeypatch.setattr(reservation, "MaasPaths", lambda: site.layout)
        monkeypatch.setattr(
            reservation.MaasClient, "of_administrator", lambda _layout, _state: site.client()
        )
        monkeypatch.setattr(reservation, "SystemdUnitControl", lambda: site.units)
        monkeypatch.setattr(omapi, "add_host", lambda mac, at, **_: made.append((mac, at)))
        assert reservation.main(["dynamic", MAC.upper()]) == 0
        assert made == [(MAC, ADDRESS)]
        assert MAC not in site.layout.dhcpd_conf.read_text()
        assert site.units.restarted == [DHCPD]
        assert reservation.main(["dynamic", MAC]) == 1
        assert reservation.main(["reserved", MAC, ADDRESS]) == 0
        assert MAC in site.layout.dhcpd_conf.read_text()
        assert reservation.main(["reserved", MAC, ADDRESS]) == 1
        assert reservation.main(["perhaps"]) == 2
    said = capsys.readouterr()
    assert f"{MAC} has {ADDRESS} by a dynamic host entry" in said.out
    assert f"{MAC} has no reserved IP" in said.err
    assert "already exists" in said.err


def test_rack_image_has_the_programs_that_the_maas_stand_in_needs() -> None:
    listed = (TREES.parent / "packages.txt").read_text().split()
    assert {"isc-dhcp-server", "python3", "systemd", "bind9"} <= set(listed)
