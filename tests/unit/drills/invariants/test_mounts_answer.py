"""mounts-answer: mounted from the declared server, answering, and back in its budget."""

from dataclasses import replace

import pytest

from blackstart.drills.invariants import mounts_answer
from blackstart.drills.invariants.base import DrillEvidence
from blackstart.model.results.verdict import Judgement, Verdict
from tests.support.invariants.drill_evidence import MEDIA as WELL
from tests.support.invariants.drill_evidence import (
    good,
    lost,
    put,
    seen,
    series,
    site,
    with_series,
)
from tests.support.invariants.mounts_answer import BROKEN, MEDIA, mounted

FAIL, UNPROVEN = Verdict.FAIL, Verdict.UNPROVEN


def media(evidence: DrillEvidence) -> Judgement:
    (judged,) = mounts_answer().judge(evidence)
    return judged


def test_mount_check_passes_when_the_mount_responds_again_before_the_recovery_timeout() -> None:
    judged = media(good())
    assert (judged.name, judged.target, judged.verdict) == ("mounts-answer", "media", Verdict.PASS)
    assert judged.reason == "/mnt/media on box: recovered after 34s to 35s"


@pytest.mark.parametrize("server", ["192.0.2.20", "nas", "store.lab.test", "store"])
def test_mount_check_passes_when_the_source_is_any_name_or_ip_of_the_declared_server(
    server: str,
) -> None:
    assert media(mounted("after", {"source": f"{server}:/export/media/"})).verdict is Verdict.PASS


@pytest.mark.parametrize(
    ("source", "fstype", "verdict"),
    [
        ("//192.0.2.20/media", "cifs", Verdict.PASS),
        ("//NAS/MEDIA/", "smb3", Verdict.PASS),
        ("//nas/photos", "cifs", FAIL),
        ("//192.0.2.99/media", "cifs", FAIL),
        ("//nas/media", "fuse.rclone", FAIL),
        ("nas:/media", "nfs4", FAIL),
    ],
)
def test_mount_check_passes_an_smb_mount_only_if_its_source_is_the_declared_share(
    source: str, fstype: str, verdict: Verdict
) -> None:
    evidence = mounted("before", {"source": "//nas/Media", "fstype": "cifs"})
    now = WELL.model_copy(update={"source": source, "fstype": fstype})
    evidence = put(evidence, "after", "mounts.media", seen((now,)))
    declared = evidence.inventory.mounts["media"]
    share = declared.model_copy(update={"protocol": "smb", "export": "/Media"})
    inventory = evidence.inventory.model_copy(update={"mounts": {"media": share}})
    assert media(replace(evidence, inventory=inventory)).verdict is verdict


@pytest.mark.parametrize("name", BROKEN)
def test_mount_check_fails_when_the_mount_does_not_recover(name: str) -> None:
    evidence, said = BROKEN[name]
    judged = media(evidence)
    assert (judged.verdict, judged.reason) == (FAIL, said)


NAS_DRILL = {"fault": "nas-block", "target": "nas", "blast_radius": (MEDIA,)}
UNKNOWN = {
    "not asked": (good(probe_series=()), "mount/media was not probed during the drill"),
    "not held": (
        with_series(good(recovery_wait_ended_at=140.0), series(MEDIA, (101.0, 135.0), ended=140.0)),
        "probe icmp mount/media succeeded for only 5.0s of the 10s hold time that "
        "confirms a recovery",
    ),
    "not read before": (
        put(good(), "before", "mounts.media", lost()),
        "/mnt/media on box before the fault could not be read: no answer (read)",
    ),
    "not read after": (
        put(good(), "after", "mounts.media", lost()),
        "/mnt/media on box could not be read: no answer (read)",
    ),
    "not read": (
        put(good(), "after", "mounts.media", None),
        "/mnt/media on box could not be read: no data was collected",
    ),
    "not mounted before": (
        mounted("before"),
        "before the fault, nothing is mounted at /mnt/media on box; mount it: mount /mnt/media",
    ),
    "dead before": (
        mounted("before", {"answers": False}),
        "before the fault, /mnt/media on box is mounted but does not respond",
    ),
    "a fault that nobody noticed": (
        with_series(good(**NAS_DRILL), series(MEDIA)),
        "nas-block should have interrupted this mount, but no probe failed",
    ),
}


@pytest.mark.parametrize("name", UNKNOWN)
def test_mount_check_is_unproven_when_mount_state_is_missing(name: str) -> None:
    evidence, said = UNKNOWN[name]
    judged = media(evidence)
    assert (judged.verdict, judged.reason) == (UNPROVEN, said)


def test_mount_check_passes_when_the_mount_never_went_down() -> None:
    assert media(with_series(good(), series(MEDIA))).verdict is Verdict.PASS


def test_mount_check_is_unproven_when_no_mount_is_declared() -> None:
    judged = media(good(inventory=site(mounts={})))
    assert (judged.verdict, judged.target) == (UNPROVEN, "home")
    assert judged.reason == "the inventory declares no mount"
