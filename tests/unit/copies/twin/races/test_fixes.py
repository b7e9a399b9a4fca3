"""The commands that are printed as fixes."""

import subprocess
from dataclasses import replace

import pytest

from blackstart.copies.twin.races.fixes import propose_fixes
from blackstart.copies.twin.races.model import (
    DelayableDependency,
    DependencyProviderKind,
    DependentServiceFailure,
)
from blackstart.model.hosts.races import NETWORK
from blackstart.verify.verification.fixes import with_sudo
from tests.support.copies.boot_race_model import APP, DISK, DNS, REDIS, VPN, home

EXITED, STILL_RUNS = (
    DependentServiceFailure("failed", gave_up_s=1),
    DependentServiceFailure("not connected"),
)
UNITS = "/etc/systemd/system"
WEB, DB = "container shop/web", "container shop/db"


@pytest.fixture(params=[str, with_sudo], ids=["root", "sudo"])
def paste(request, tmp_path):
    """Run a fix twice in a shell, and return the lines of each file that it wrote."""

    def run(fix):
        command = request.param(fix.command).replace(UNITS, str(tmp_path))
        script = f'systemctl() {{ :; }}; sudo() {{ "$@"; }}; {command} && {command}'
        subprocess.run(["sh", "-c", script], check=True, capture_output=True)
        files = {
            str(file.relative_to(tmp_path)): file for file in tmp_path.rglob("*") if file.is_file()
        }
        assert {f"{UNITS}/{name}" for name in files} <= {*fix.files}
        return {name: file.read_text().splitlines() for name, file in files.items()}

    return run


def with_provider(topology, name, provider):
    return replace(topology, providers={**topology.providers, name: provider})


def shop():
    topology = home(
        dict.fromkeys((WEB, DB), ("docker.service",)),
        managers=dict.fromkeys((WEB, DB), "docker.service"),
        containers={WEB: "shop-web-1", DB: "shop-db-1"},
    )
    return with_provider(
        topology,
        DB,
        DelayableDependency(DependencyProviderKind.DATABASE, is_silent=True),
    )


def test_fix_adds_wants_and_after_for_a_dependency_that_reports_readiness(paste):
    (lines,) = paste(propose_fixes(home(), APP, REDIS, EXITED)[0]).values()
    assert lines == ["[Unit]", f"Wants={REDIS}", f"After={REDIS}"]


def test_fix_command_preserves_an_escaped_mount_unit_name_in_the_shell(paste):
    topology = with_provider(
        home(), r"mnt-my\x20disk.mount", DelayableDependency(DependencyProviderKind.MOUNT)
    )
    (lines,) = paste(propose_fixes(topology, APP, r"mnt-my\x20disk.mount", EXITED)[0]).values()
    assert r"Wants=mnt-my\x20disk.mount" in lines


def test_server_first_waits_for_the_network_and_otherwise_retries(paste):
    order, retry = propose_fixes(home(), APP, NETWORK, EXITED)
    assert "After=network-online.target" in order.command
    (lines,) = paste(retry).values()
    assert "Restart=always" in lines


def test_fix_orders_docker_after_a_container_mount_with_wants_rather_than_requires(paste):
    ((file, lines),) = paste(propose_fixes(shop(), WEB, DISK, STILL_RUNS)[0]).items()
    assert file.startswith("docker.service.d/")
    assert lines[1:] == [f"Wants={DISK}", f"After={DISK}"]


def test_no_fix_is_proposed_between_containers_or_for_a_setup_unit():
    assert propose_fixes(shop(), WEB, DB, STILL_RUNS) == ()
    assert propose_fixes(home(setup_units={APP}), APP, REDIS, EXITED) == ()


@pytest.mark.parametrize("field", ["oneshots", "unsafe_to_retry"])
def test_job_is_ordered_but_never_repeated(field):
    (fix,) = propose_fixes(home(**{field: {APP}}), APP, REDIS, EXITED)
    assert fix.command.data.kinds == ("start-after",)


def test_fix_is_a_restart_policy_if_ordering_would_create_a_cycle():
    (fix,) = propose_fixes(home(), DNS, VPN, EXITED)
    assert "After=" not in fix.command
    assert "StartLimitIntervalSec=0" in fix.command


def test_no_fix_is_proposed_if_ordering_would_create_a_cycle_through_the_boot_target():
    topology = home({REDIS: ("multi-user.target",), "multi-user.target": (APP,)})
    assert propose_fixes(topology, APP, REDIS, STILL_RUNS) == ()
