"""A NAS without a login must serve its clients, and a drill that affects it is refused."""

from pathlib import Path
from typing import Any

import pytest

from blackstart.drills.safety.guard import SafetyGuardContext
from blackstart.model.snapshots.facts import Mount, Observed
from blackstart.practice.simulation.snapshot import observed, unavailable
from tests.support.drills.guard_inputs import answer, planned, refusal, request_for, under
from tests.support.sites.inventories import small_site

NAS = {"address": "10.0.0.13", "role": "nas", "ssh": "none"}
CLOSED = unavailable("`ssh: none` in the inventory")
ASKED_ITSELF = {"at_work": {"nas": CLOSED}, "arrays": {"nas": CLOSED}}


def mounted(source: str = "10.0.0.13:/srv", fstype: str = "nfs4", **more: Any) -> Mount:
    return Mount(source=source, target="/mnt/m", fstype=fstype, **{"answers": True, **more})


def asked(
    drills: Path, *mounts: Mount, box: Observed[Any] | None = None, **more: Any
) -> SafetyGuardContext:
    """A site with such a NAS; ``mounts`` are those of the guest ``box``."""
    nodes = small_site().model_dump(mode="json", exclude_defaults=True)["nodes"]
    nodes = {name: {**node, "boot_budget": "90s"} for name, node in nodes.items()}
    request = request_for(drills, inventory=small_site(nodes={**nodes, "nas": NAS}, **more))
    return under(request, mounted={"box": box or observed(mounts)}, **ASKED_ITSELF)


@pytest.mark.parametrize(
    "mount",
    [
        mounted(),
        mounted("nas:/srv"),
        mounted("NAS.lab.test:/srv"),
        mounted("//10.0.0.13/media", "cifs"),
        mounted("storage.lab.test:/srv"),
    ],
)
def test_nas_without_ssh_is_healthy_when_a_client_mount_responds(
    tmp_path: Path, mount: Mount
) -> None:
    dns = small_site().model_dump(mode="json", exclude_defaults=True)["dns"]
    dns["names"]["storage.lab.test"] = {"addresses": ["10.0.0.13"]}
    said = answer("healthy", asked(tmp_path, mount, dns=dns))
    assert said.refusal is None
    assert said.because == (
        "the mounts from nas respond: /mnt/m on box; not checked: the internal state of nas "
        "(`ssh: none`)"
    )


def test_maintenance_and_storage_checks_report_a_nas_without_ssh_as_not_checked(
    tmp_path: Path,
) -> None:
    request = asked(tmp_path, mounted())
    assert answer("busy", request).because.endswith("not checked: maintenance on nas (`ssh: none`)")
    assert "not checked: arrays, pools and disks of nas" in answer("storage", request).because


def test_drill_is_refused_when_a_mount_from_a_nas_without_ssh_hangs(tmp_path: Path) -> None:
    said = refusal("healthy", asked(tmp_path, mounted(answers=False)))
    assert "these mounts from nas do not respond: /mnt/m on box" in said


@pytest.mark.parametrize(
    "mount", [mounted("10.0.0.14:/srv"), mounted("/dev/sda1", "ext4"), mounted("nas", "tmpfs")]
)
def test_nas_without_ssh_and_without_a_readable_client_refuses_no_other_drill(
    tmp_path: Path, mount: Mount
) -> None:
    result = answer("healthy", asked(tmp_path, mount))
    assert (result.refusal, result.because) == (None, "")


def test_drill_is_refused_when_a_nas_has_no_ssh_and_its_clients_mounts_are_unreadable(
    tmp_path: Path,
) -> None:
    said = refusal("healthy", asked(tmp_path, box=unavailable("no route to host")))
    assert "the mounts on box could not be read (no route to host)" in said


@pytest.mark.parametrize(
    "hit",
    [{"target": "nas"}, {"nodes_down": ("a1", "nas")}, {"undo_host": "nas"}],
    ids=["target", "down", "undo"],
)
def test_drill_that_affects_a_nas_without_ssh_is_refused(
    tmp_path: Path, hit: dict[str, Any]
) -> None:
    request = planned(asked(tmp_path, mounted()), **hit)
    assert "nas serves storage" in refusal("no-login", request)
