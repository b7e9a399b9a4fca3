"""The checks and the comparison agree on whether a host is a container."""

import os
import re
import subprocess

import pytest

from blackstart.observe.collect.host.boot import SECTIONS
from blackstart.observe.collect.host.machine import parse_container_type
from blackstart.observe.hoststate.subjects.system import SYSTEM
from tests.support.states.subject_cases import parse

KERNEL = {f"proc/sys/kernel/{name}": "a" for name in ("osrelease", "random/boot_id", "hostname")}
SYSTEMD = {"run/systemd/system/a.service": ""}


def run(section, root):
    script = re.sub(r"(?<=[ <])/(?!dev/null)", f"{root}/", section.line)
    environment = {"PATH": os.environ["PATH"]}
    return subprocess.check_output(["sh", "-c", script], env=environment, text=True).splitlines()


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        (SYSTEMD, ""),
        (SYSTEMD | {".dockerenv": ""}, ""),
        (SYSTEMD | {".dockerenv": "", "run/systemd/container": "lxc"}, "lxc"),
        ({".dockerenv": ""}, "docker"),
        ({"run/.containerenv": ""}, "podman"),
        ({"dev/.lxc-boot-id": ""}, "lxc"),
    ],
)
def test_container_is_recognised(tmp_path, files, expected):
    for path, text in (KERNEL | {"proc/cpuinfo": "", "proc/self/status": ""} | files).items():
        (tmp_path / path).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / path).write_text(f"{text}\n")
    (for_checks,) = (section for section in SECTIONS if section.name == "container")

    assert parse_container_type(tuple(run(for_checks, tmp_path))) == expected
    assert parse(SYSTEM, *run(SYSTEM.sections[0], tmp_path)).container is bool(expected)
