"""blackstart on a computer without Linux's constants and ``/proc``, as on a Mac."""

import os
import shlex
import subprocess
import sys

import pytest

from tests.support.paths import ROOT
from tests.support.sites.loopback_site import LOCAL, host
from tests.support.sites.plain_hosts import plain

pytestmark = [pytest.mark.integration, pytest.mark.smoke]

EXAMPLE = f"--inventory {ROOT}/inventory/example-proxmox-pihole.yaml"
ADVICE = "run blackstart on the server itself, or in a Linux virtual machine"


@pytest.fixture
def web(tmp_path):
    """Yield the arguments that name a host on loopback."""
    with host(tmp_path / "web1", 1, LOCAL) as machine:
        plain(machine, "web1")
        login = f"{machine.access['user']}@{LOCAL}:{machine.port}"
        yield f"{login} --ssh-key {machine.key} --known-hosts {machine.known_hosts}"


def run(directory, arguments):
    return run_python(directory, "-m", "blackstart", *shlex.split(arguments))


def run_python(directory, *arguments):
    path = f"{ROOT}/tests/support/without_linux{os.pathsep}{ROOT}"
    result = subprocess.run(
        [sys.executable, *arguments],
        cwd=directory,
        env=os.environ | {"PYTHONPATH": path, "NO_COLOR": "1", "COLUMNS": "200"},
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=300,
        check=False,
    )
    assert "Traceback" not in result.stdout
    return result.returncode, result.stdout


def test_verify_judges_a_host(tmp_path, web):
    code, output = run(tmp_path, f"verify {web}")
    assert code == 0, output
    assert any(line.startswith("GO        reboot of web1:") for line in output.splitlines())


def test_discover_writes_an_inventory(tmp_path, web):
    code, output = run(tmp_path, f"discover --host {web} -o home.yaml")
    assert code == 0, output
    assert "web1:" in (tmp_path / "home.yaml").read_text()


def test_simulated_drill_passes(tmp_path):
    code, output = run(tmp_path, f"drill --simulated {EXAMPLE} -k test_node_reboot[pve]")
    assert code == 0, output


@pytest.mark.parametrize(
    "arguments", [f"drill {EXAMPLE} --arm home", f"verify {EXAMPLE} --twin", "verify localhost"]
)
def test_what_needs_linux_is_refused_in_one_sentence(tmp_path, arguments):
    code, output = run(tmp_path, arguments)
    assert code == 3, output
    assert output.count("needs Linux") == 1
    assert output.rstrip().endswith(ADVICE)


def test_probes_of_verify_after_a_reboot_can_be_created(tmp_path):
    script = (
        "from pathlib import Path; from blackstart.observe.probes import icmp, plan;"
        "from tests.support.sites.container_guests import container_site;"
        "icmp.may_ping = lambda: True; plan.shutil.which = str;"
        "print(len(plan.probes_for(container_site(), Path, None)))"
    )
    assert run_python(tmp_path, "-c", script) == (0, "3\n")
