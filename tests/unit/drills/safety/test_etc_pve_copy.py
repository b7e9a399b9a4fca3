"""A drill saves its own copy of /etc/pve, and a refusal has a command that makes a backup."""

import tarfile
from dataclasses import replace
from pathlib import Path

import pytest

from blackstart.drills.safety import etc_pve
from blackstart.drills.safety.guards.base import SafetyGuardApproval, SafetyGuardContext
from blackstart.drills.safety.guards.etc_pve import EtcPveBackupGuard
from blackstart.errors import Refusal
from blackstart.observe.collect.precondition_facts import GuardFactsCollector
from tests.support.drills.guard_inputs import request_for
from tests.support.hosts.local_runner import LocalRunner
from tests.support.sites.inventories import small_site

SECRET = "hunter2-hunter2"
GUEST = "memory: 512\nname: box\nnet0: virtio=BC:24:11:00:00:01,bridge=vmbr0\nscsi0: local:101/a\n"
STORAGE = "dir: local\n\tpath /var/lib/vz\n"
FILES = {
    "storage.cfg": STORAGE,
    "nodes/a1/qemu-server/101.conf": f"#root login is {SECRET}\n{GUEST}cipassword: {SECRET}\n",
    "status.cfg": f"influxdb: metrics\n\ttoken {SECRET}\n",
    "priv/token.cfg": f"root@pam!x {SECRET}\n",
    "nodes/a1/priv/anything": SECRET,
    "nodes/a1/pve-ssl.key": SECRET,
    ".clusterlog": SECRET,
}


@pytest.fixture
def directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    root = tmp_path / "root/etc/pve"
    for name, text in FILES.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)
    monkeypatch.setattr(etc_pve, "DIRECTORY", str(root))
    return root


def real(tmp_path: Path, tools: Path | None = None, **backups: object) -> SafetyGuardContext:
    """A request to cut a node's power, on a site whose commands run on this machine."""
    request, runner = (
        request_for(tmp_path, inventory=small_site(backups=backups)),
        LocalRunner(tools),
    )
    circumstances = GuardFactsCollector(runner)
    site = replace(request.site, runner=runner, circumstances=circumstances, simulated=False)
    return replace(request, site=site)


def program(directory: Path, name: str, text: str) -> Path:
    directory.mkdir(exist_ok=True)
    (directory / name).write_text(f"#!/bin/sh\n{text}\n")
    (directory / name).chmod(0o755)
    return directory


@pytest.mark.usefixtures("directory")
def test_etc_pve_copy_contains_the_configuration_without_secrets(tmp_path: Path) -> None:
    request = real(tmp_path)
    assert isinstance(EtcPveBackupGuard().refuse(request), SafetyGuardApproval)
    (file,) = etc_pve.save_copies(request.site, request.members_down, tmp_path / "rescue")
    assert (file.name, file.stat().st_mode & 0o777) == ("etc-pve-a1.tar.gz", 0o600)
    with tarfile.open(file) as tar:
        files = {it.name: tar.extractfile(it).read().decode() for it in tar}
    assert files == {
        "etc/pve/storage.cfg": STORAGE,
        "etc/pve/nodes/a1/qemu-server/101.conf": f"{GUEST}cipassword <left out>\n",
        "etc/pve/status.cfg": "influxdb: metrics\n\ttoken <left out>\n",
    }


def test_drill_is_refused_when_backup_encryption_keys_in_etc_pve_have_no_declared_backup(
    tmp_path: Path, directory: Path
) -> None:
    (directory / "priv/storage").mkdir()
    (directory / "priv/storage/pbs.enc").write_text(SECRET)
    assert "backups on pbs cannot be restored" in EtcPveBackupGuard().refuse(real(tmp_path))


def test_drill_is_refused_when_etc_pve_is_not_mounted(tmp_path: Path, directory: Path) -> None:
    (directory / "nodes").rename(tmp_path / "nodes")
    request = real(tmp_path)
    assert "is not mounted" in EtcPveBackupGuard().refuse(request)
    with pytest.raises(Refusal, match="could not be saved"):
        etc_pve.save_copies(request.site, ["a1"], tmp_path / "rescue")


@pytest.mark.usefixtures("directory")
@pytest.mark.parametrize(("status", "passes"), [(1, True), (2, False)])
def test_etc_pve_backup_guard_refuses_on_a_tar_read_error_but_not_on_a_file_changed_warning(
    tmp_path: Path, status: int, passes: bool
) -> None:
    tools = program(tmp_path / "bin", "tar", f'command -p tar "$@"; exit {status}')
    assert (
        isinstance(EtcPveBackupGuard().refuse(real(tmp_path, tools)), SafetyGuardApproval) is passes
    )
