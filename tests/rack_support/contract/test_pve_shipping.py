"""What goes onto a machine works there: under its own name, on the standard library."""

import configparser
from pathlib import Path

import pytest

from blackstart.practice.rack.standins.pve.accounts import AuthenticatedToken, authenticate_token
from blackstart.practice.rack.standins.pve.errors import Unauthorized
from blackstart.practice.rack.standins.pve.shipping import (
    BLIND_TOKEN,
    FULL_TOKEN,
    blind_token_value,
    cluster_files,
    enabled_units,
    files_to_install,
    unit_aliases,
)
from tests.support.rack.standin_files import laid_out, python
from tests.support.vendors.pve_site import TOPOLOGY

COMMANDS = ("qm", "pct", "pvesm", "pvecm")
HEAVY = ("aiohttp", "asyncio", "ssl", "blackstart")


@pytest.fixture(scope="module")
def machine(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The files as they lie on a machine."""
    return laid_out(tmp_path_factory.mktemp("machine"), files_to_install())


@pytest.mark.parametrize("program", [f"commands.{name}" for name in COMMANDS] + ["allguests"])
def test_proxmox_stand_in_commands_import_no_slow_modules(machine: Path, program: str) -> None:
    """Under emulation an import costs: asyncio alone half a second."""
    code = f"import sys, pve.{program}; print(*sys.modules)"
    assert not set(HEAVY) & set(python(machine, code).split())


def test_importing_the_replication_daemon_loads_no_heavy_modules(machine: Path) -> None:
    code = "import sys, pve.replication.daemon; print(*sys.modules)"
    assert not set(HEAVY) & set(python(machine, code).split())


def test_proxmox_stand_in_services_import_as_a_standalone_package(machine: Path) -> None:
    code = "import sys, pve.daemon, pve.replication.service; print(*sys.modules)"
    assert "blackstart" not in python(machine, code).split()


@pytest.mark.parametrize("program", COMMANDS)
def test_proxmox_command_wrapper_is_executable_and_runs_the_stand_in(
    machine: Path, program: str
) -> None:
    script = next((machine / "usr").glob(f"*bin/{program}"))
    assert script.stat().st_mode & 0o777 == 0o755
    assert f"python3 -m pve {program} " in script.read_text()


def test_every_proxmox_stand_in_unit_starts_a_program_that_exists(machine: Path) -> None:
    units = sorted((machine / "usr/lib/systemd/system").glob("*.service"))
    assert tuple(unit.name for unit in units) == enabled_units()
    programs_there = python(machine, "from pve.__main__ import PROGRAMS; print(*PROGRAMS)")
    for unit in units:
        settings = configparser.ConfigParser(strict=False, interpolation=None)
        settings.read_string(unit.read_text())
        command = settings["Service"]["ExecStart"].lstrip("-").split()
        assert command[:3] == ["/usr/bin/python3", "-m", "pve"]
        assert command[3] in programs_there.split()
    for _link, target in unit_aliases():
        assert (machine / target.lstrip("/")).exists()


def test_seeded_proxmox_tokens_have_the_intended_permissions(
    tmp_path: Path, pve_secrets: Path
) -> None:
    first = cluster_files(pve_secrets, TOPOLOGY)
    assert first == cluster_files(pve_secrets, TOPOLOGY)  # the same on every hypervisor
    for shipped in first:
        path = tmp_path / shipped.path
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(shipped.content)
    full = (pve_secrets / "pve-token").read_text()
    blind = blind_token_value(pve_secrets)

    def owner(token: str, value: str) -> AuthenticatedToken:
        return authenticate_token(tmp_path, f"PVEAPIToken={token}={value}")

    assert owner(FULL_TOKEN, full).has_any_privilege("/vms/100", "VM.PowerMgmt")
    assert not owner(BLIND_TOKEN, blind).has_any_privilege("/vms/100", "VM.Audit", "VM.PowerMgmt")
    for token, value in ((FULL_TOKEN, blind), ("root@pam!nobody", full)):
        with pytest.raises(Unauthorized):
            owner(token, value)


def test_proxmox_secrets_are_stored_hashed_in_private_files(pve_secrets: Path) -> None:
    token = (pve_secrets / "pve-token").read_bytes().strip()
    for shipped in (*cluster_files(pve_secrets, TOPOLOGY), *files_to_install()):
        assert token not in shipped.content, shipped.path
        if shipped.path.parts[0] == "priv":
            assert shipped.mode == 0o600
