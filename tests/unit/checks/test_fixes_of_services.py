"""Fixes for containers, modules and masks fit the state in which they are printed."""

from __future__ import annotations

import json

import pytest

from blackstart.errors import Found
from blackstart.model.hosts.boot import HostBootFacts
from tests.support.checks.check_runner import call
from tests.support.checks.host_boots import answers, ask, checks, saying
from tests.support.invariants.drill_evidence import site


def fix(check: str, facts: HostBootFacts) -> str:
    with pytest.raises(Found) as caught:
        call(checks()[check], {"host": "a1", "host_boot_facts": {"a1": facts}, "inventory": site()})
    return caught.value.fix


@pytest.mark.parametrize(
    ("compose", "removed", "command"),
    [
        ("2.29.1", False, "add restart: unless-stopped to the Compose file"),
        ("", False, "docker update --restart unless-stopped app"),
        ("", True, "instead of --rm"),
    ],
)
def test_restart_policy_fix_depends_on_how_the_container_was_created(
    compose: str, command: str, *, removed: bool
) -> None:
    record = ["/app", "running", "no", compose and "app", *[None] * 14, compose, removed]
    facts = saying("docker", "active", "", json.dumps(record))
    assert fix("containers_start_with_the_engine", facts).endswith(command)


@pytest.mark.parametrize(
    ("file", "words"),
    [("updates/dkms/zfs", "have DKMS build"), ("extra/nvidia/nvidia", "the package with nvidia")],
)
def test_missing_kernel_module_fix_names_dkms_or_the_package(file: str, words: str) -> None:
    facts = saying("built_modules", f"/lib/modules/6.1/modules.dep:{file}.ko")
    assert words in fix("next_kernel_has_the_modules_in_use", facts)


@pytest.mark.parametrize(
    ("links", "right"), [((), "pass"), (("file /etc/libvirt/qemu/autostart/a.xml",), "fail")]
)
def test_masked_unit_check_fails_for_libvirtd_only_on_a_host_with_autostart_guests(
    links: tuple[str, ...], right: str
) -> None:
    masked = saying("unit_files", *answers()["unit_files"].lines, "libvirtd.service masked")
    facts = saying("files", *links).model_copy(update={"unit_file_states": masked.unit_file_states})
    assert ask("no_needed_unit_is_masked", facts, host="nas").verdict == right
