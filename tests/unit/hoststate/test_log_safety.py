"""Reading a log starts no daemon, and passes on no secret."""

import subprocess

import pytest

from blackstart.hoststate import logs
from blackstart.hoststate.model import Container
from tests.unit.hoststate.states import state


@pytest.mark.parametrize("is_active", [True, False])
def test_container_log_is_not_queried_unless_the_docker_service_is_active(tmp_path, is_active):
    programs = {"systemctl": f"exit {0 if is_active else 3}", "docker": ": >queried"}
    for name, body in programs.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{body}\n")
        (tmp_path / name).chmod(0o755)
    wiki = Container(name="wiki", image="wiki", image_id="1", status="running")
    script = logs.log_script("container wiki", state(containers={"wiki": wiki}))
    subprocess.run(["/bin/sh", "-c", script], env={"PATH": tmp_path}, cwd=tmp_path, check=True)
    assert (tmp_path / "queried").exists() is is_active


def test_quoted_log_line_has_its_labelled_password_redacted():
    assert logs.clean("the password for today: kWmzRtbqe") == "the password for today: <secret>"


@pytest.mark.parametrize("prefix", ["", "2026/12/30 02:44:19 ", "[2026-12-30T02:44:19.120Z] "])
def test_log_line_loses_its_timestamp_but_keeps_a_leading_address(prefix):
    line = f"file /var/log/app.log: {prefix}127.0.0.1:6379: Connection refused"
    expected = "/var/log/app.log: 127.0.0.1:6379: Connection refused"
    assert logs.messages([line], of_unit=True) == [expected]
