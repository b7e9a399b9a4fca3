"""The test for a running Docker, which must not start one through its socket."""

import socket
import subprocess

import pytest

from blackstart.observe.hoststate.subjects.containers import DOCKER_RUNS


@pytest.mark.parametrize(
    ("has_systemd", "has_socket", "process", "expected"),
    [
        (False, True, "dockerd", True),
        (False, True, "init", False),
        (False, False, "dockerd", False),
        (True, True, "dockerd", False),
    ],
)
def test_docker_without_systemd_needs_its_socket_and_its_process(
    tmp_path, monkeypatch, *, has_systemd, has_socket, process, expected
):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "proc/1").mkdir(parents=True)
    (tmp_path / "proc/1/comm").write_text(f"{process}\n")
    if has_systemd:
        (tmp_path / "systemd/system").mkdir(parents=True)
    if has_socket:
        with socket.socket(socket.AF_UNIX) as listener:
            listener.bind("docker.sock")
    script = DOCKER_RUNS.replace("/var/run/", "").replace("/run/", "").replace("/proc/", "proc/")
    result = subprocess.run(["sh", "-c", f"systemctl() {{ false; }}; {script}"], check=False)
    assert (result.returncode == 0) is expected
