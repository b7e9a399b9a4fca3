"""What the host must have, asked of made-up hosts."""

import json
import os
from pathlib import Path

import pytest

from blackstart.practice.rack import command, host
from blackstart.practice.rack.errors import RackPrerequisiteError
from blackstart.runtime.location import caller_environment
from tests.rack_support.unit.programs import program


@pytest.fixture
def bare(programs: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A host whose only programs are in the returned directory (besides the shell's)."""
    monkeypatch.setattr(host, "SYSTEM_PATH", str(programs))
    return programs


def test_host_without_apt_gets_the_list_of_packages_to_install(
    bare: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PATH", str(bare))
    with pytest.raises(RackPrerequisiteError) as refused:
        host.ensure_packages(lambda _: None)
    assert refused.value.exit_code == 2
    assert "qemu-utils mmdebstrap zstd e2fsprogs" in str(refused.value)


def test_missing_packages_are_installed_without_prompts(bare: Path, tmp_path: Path) -> None:
    log = tmp_path / "asked"
    program(bare, "apt-get", f'echo "$DEBIAN_FRONTEND $*" >>{log}')
    host.ensure_packages(lambda _: None)
    update, install = log.read_text().splitlines()
    assert update == "noninteractive update"
    assert install.startswith("noninteractive install -y --no-install-recommends qemu-utils ")


def test_failed_apt_run_reports_which_packages_to_install(bare: Path) -> None:
    program(bare, "apt-get", "echo broken; exit 100")
    with pytest.raises(RackPrerequisiteError, match="apt-get could not install: qemu-utils"):
        host.ensure_packages(lambda _: None)


def test_package_installation_waits_for_another_holder_of_the_apt_lock(
    bare: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(host, "LOCK_POLL_S", 0.01)
    said: list[str] = []
    locked = "E: Could not get lock /var/lib/dpkg/lock-frontend. It is held by process 7 (apt-get)"
    once = f'echo "$1" >>{tmp_path}/asked; [ "$(grep -c "$1" {tmp_path}/asked)" -gt 1 ]'
    program(bare, "apt-get", f"{once} || {{ echo '{locked}'; exit 100; }}")
    host.ensure_packages(said.append)
    assert (tmp_path / "asked").read_text().split() == ["update", "update", "install", "install"]
    assert said.count("waiting for another program that installs packages") == 2


def test_wait_for_the_apt_lock_times_out(bare: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(host, "LOCK_LIMIT_S", 0.1)
    monkeypatch.setattr(host, "LOCK_POLL_S", 0.05)
    program(bare, "apt-get", "echo 'E: Could not get lock'; exit 100")
    with pytest.raises(RackPrerequisiteError, match="apt-get could not install"):
        host.ensure_packages(lambda _: None)


def test_nothing_is_installed_on_a_host_that_has_all_packages(bare: Path) -> None:
    for proof in host.NEEDED.values():
        if "/" not in proof:
            program(bare, proof, "true")
    program(bare, "apt-get", "exit 1")
    assert host.missing_packages() in ([], ["debian-archive-keyring"])


def test_environment_is_restored_after_sudo_only_from_a_file_that_the_caller_owns(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    kept = tmp_path / "environment"
    kept.write_text(json.dumps({"COLOUR": "green"}))
    original = dict(os.environ)
    uid = kept.stat().st_uid
    try:
        os.environ.update(
            {
                host.ENVIRONMENT_FILE: str(kept),
                "SUDO_UID": str(uid + 1),
                "SUDO_GID": "0",
                "SUDO_USER": "x",
            }
        )
        with pytest.raises(RackPrerequisiteError, match="does not belong"):
            host.adopt_caller_environment()
        os.environ.update({host.ENVIRONMENT_FILE: str(kept), "SUDO_UID": str(uid)})
        host.adopt_caller_environment()
        assert os.environ["COLOUR"] == "green"
        assert "COLOUR" in caller_environment()
        assert "SUDO_UID" not in caller_environment()
        assert not kept.exists()
    finally:
        os.environ.clear()
        os.environ.update(original)


def test_hung_host_command_is_killed_after_its_timeout(tmp_path: Path) -> None:
    with pytest.raises(command.RackError, match="did not end within"):
        command.run(["sleep", "60"], timeout=0.2)
    with pytest.raises(command.RackError, match="failed"):
        command.stream(["sleep", "60"], timeout=0.2, log=tmp_path / "log", line=lambda _: None)


@pytest.mark.parametrize(("user", "asked"), [(1000, True), (0, False)])
def test_sudo_prompts_before_any_background_process_starts(
    programs: Path, monkeypatch: pytest.MonkeyPatch, user: int, asked: bool
) -> None:
    program(programs, "sudo", f'echo "$@" >{programs}/asked')
    monkeypatch.setattr("os.geteuid", lambda: user)
    host.ask_for_root()
    assert programs.joinpath("asked").exists() is asked


def test_sudo_credentials_are_refreshed_without_prompting(
    programs: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    program(programs, "sudo", f'printf "%s " "$@" >{programs}/asked; exit 1')
    monkeypatch.setattr("os.geteuid", lambda: 1000)
    host.renew_sudo()
    assert (programs / "asked").read_text() == "-n -- true "


def test_denied_sudo_is_reported(programs: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    program(programs, "sudo", "exit 1")
    monkeypatch.setattr("os.geteuid", lambda: 1000)
    with pytest.raises(RackPrerequisiteError, match="sudo refused"):
        host.ask_for_root()


@pytest.mark.parametrize(
    ("rights", "said"),
    [
        ("00000000a80425fb", "root lacks CAP_SYS_ADMIN and CAP_NET_ADMIN here"),  # Docker's
        ("000001ffffdfffff", "root lacks CAP_SYS_ADMIN here"),
        ("000001ffffffffff", None),
    ],
)
def test_rack_prerequisite_check_reports_missing_cap_sys_admin_and_cap_net_admin(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, rights: str, said: str | None
) -> None:
    status = tmp_path / "status"
    status.write_text(f"Name:\tpython3\nCapEff:\t0000000000000000\nCapBnd:\t{rights}\n")
    monkeypatch.setattr(host, "PROCESS", status)
    monkeypatch.setattr(host.os, "geteuid", lambda: 0)
    assert (host.find_obstacle() or "").partition(",")[0] == (said or "")


def test_missing_sudo_is_reported_as_preventing_the_rack(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(host, "PROCESS", tmp_path / "status")
    host.PROCESS.write_text("CapBnd:\t000001ffffffffff\n")
    monkeypatch.setattr(host.os, "geteuid", lambda: 1000)
    monkeypatch.setenv("PATH", str(tmp_path))
    assert "there is no sudo" in (host.find_obstacle() or "")
