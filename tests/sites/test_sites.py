"""Sites as installers and vendors leave them: a planned reboot is a go, and each warning is one
that the owner is thankful for."""

import re
import shutil
from datetime import UTC, datetime
from pathlib import Path

import pytest

from blackstart.connect import wiring
from blackstart.drivers.sections import ScriptSectionOutput
from blackstart.loader.inventory import load
from blackstart.model.outages.operation import parse_act
from blackstart.model.results.applicability import apply_not_applicable
from blackstart.model.results.finding import decide
from tests.support.sites import site_loader
from tests.support.sites.site_checks import checked

OWNERS_WORD = re.compile(
    r"power_returns_by_itself|configuration_copy_.*|every_source_agrees|address_outlives_a_dhcp.*"
)
"""No host shows what follows a power cut, where copies are kept, or a router's reservations."""
NO_PODS = "none of the usual kubeconfig files was found"
"""The sites have a kubelet's unit, but not the replies of its API."""


def thankful(path: Path) -> set[str]:
    """``CHECK [TARGET]`` of every warning that is to be told; each has its reason behind it."""
    lines = (path / "warnings.txt").read_text().splitlines()
    found = [re.fullmatch(r"(\w+ \[[^]]+\]): .{10,}", line) for line in lines]
    assert all(found), f"{path.name}/warnings.txt: write CHECK [TARGET]: WHY"
    return {match[1] for match in found if match}


@pytest.mark.extended(keep=["debian-13-docker", "proxmox-9-zfs"])
@pytest.mark.parametrize("path", site_loader.SITES, ids=lambda path: path.name)
def test_a_healthy_site_may_be_rebooted_and_is_told_only_what_helps(
    path: Path, pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(wiring, "connect", lambda *_, **__: site_loader.connect(path))
    inventory, today = load(path / "inventory.yaml"), datetime.now(UTC).date()
    found = apply_not_applicable(checked(pytester, path), inventory)
    told: set[str] = set()
    for node in inventory.nodes:
        decision = decide(found, parse_act(f"reboot:{node}", inventory), inventory, today)
        wrong = [f"{it.check} [{it.target}]: {it.problem}" for it in decision.blockers]
        wrong += [f"{it.check} [{it.target}]: unseen: {it.problem}" for it in decision.unseen]
        assert decision.word == "go", "\n".join([f"reboot:{node}", *wrong])
        told |= {f"{it.check} [{it.target}]" for it in decision.warnings}
    assert told == thankful(path)
    unseen = {it.check for it in found if it.verdict == "unproven" and NO_PODS not in it.problem}
    assert {check for check in unseen if not OWNERS_WORD.fullmatch(check)} == set()


@pytest.mark.parametrize(
    ("section", "word", "unread"),
    [("clock", "go", "clock_is_in_sync"), ("mounted", "unproven", "mount_holds_something")],
)
def test_only_what_could_hide_a_blocker_keeps_a_site_from_a_go(
    section: str,
    word: str,
    unread: str,
    pytester: pytest.Pytester,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """One source of a healthy host gives no answer: a warning's own, or one of critical checks."""
    path = pytester.path / "site"
    shutil.copytree(site_loader.HERE / "debian-12-docker", path)
    with (path / "docker1.look").open("a") as look:
        look.write(f"== {section} !\nno answer within 5 s\n")
    monkeypatch.setattr(wiring, "connect", lambda *_, **__: site_loader.connect(path))
    inventory = load(path / "inventory.yaml")
    act = parse_act("reboot:docker1", inventory)
    found = apply_not_applicable(checked(pytester, path), inventory)
    decision = decide(found, act, inventory, datetime.now(UTC).date())
    assert (decision.word, bool(decision.unseen)) == (word, word == "unproven")
    assert unread in {item.check for item in decision.unread}


def test_a_reboot_is_warned_of_a_mount_that_hangs(
    pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch
) -> None:
    path, healthy = site_loader.HERE / "truenas", site_loader.host

    def without_its_nas(name: str, address: str, file: Path) -> dict[str, ScriptSectionOutput]:
        said = healthy(name, address, file)
        lines = (line.replace(". /mnt/", "lost /mnt/") for line in said["content"].lines)
        return said | {"content": ScriptSectionOutput(tuple(lines))}

    monkeypatch.setattr(site_loader, "host", without_its_nas)
    monkeypatch.setattr(wiring, "connect", lambda *_, **__: site_loader.connect(path))
    inventory = load(path / "inventory.yaml")
    found = apply_not_applicable(checked(pytester, path), inventory)
    act = parse_act("reboot:docker1", inventory)
    decision = decide(found, act, inventory, datetime.now(UTC).date())
    assert "no_mount_hangs" in {item.check for item in decision.warnings}
