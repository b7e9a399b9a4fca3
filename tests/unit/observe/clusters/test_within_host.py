"""The disks of md arrays and ZFS pools, and the links of bonds, across a reboot."""

import json
import re
import subprocess
from types import SimpleNamespace

import pytest

from blackstart.drivers.base import CommandResult
from blackstart.observe.clusters.kinds import md_array, zfs_pool
from blackstart.observe.clusters.script import cluster_sections
from blackstart.observe.hoststate.comparing.compare import compare
from blackstart.observe.hoststate.diagnosing.assessment import assess
from blackstart.observe.hoststate.reading.host_reader import TOKEN, HostStateReader
from tests.support.hosts.local_runner import tool

REBUILD = "[=>....]  recovery =  7.1% (69632000/976630464) finish=98.2min speed=153908K/sec"
RESILVER = "resilver in progress since Sat Feb  1 13:37:15 2025\n\t96M resilvered, 5.05% done"


def read_state(**sections):
    """Return the state of a host that answers these sections of a script, and no others."""

    def run(_host, _command, *, stdin, **_):
        names = (name for name in re.findall(r"\nbegin (\w+)\n", stdin) if name in sections)
        parts = (f"@@{TOKEN} begin {n}\n{sections[n]}\n\n@@{TOKEN} end {n} 0\n" for n in names)
        return CommandResult(0, "".join(parts), "")

    return HostStateReader(SimpleNamespace(run=run), "box", has_python=False).read()


def changes(section, before, after):
    """Return the texts of the losses, and those of what is still recovering."""
    result = compare(read_state(**{section: before}), read_state(**{section: after}))
    return [loss.text for loss in result.lost], [item.text for item in result.pending]


def array(slots="UU", disks="sda1[0] sdb1[1]", work="", name="md0", blocks=976630464):
    size = f"{blocks} blocks super 1.2 [{len(slots)}/{slots.count('U')}] [{slots}]"
    return f"{name} : active raid1 {disks}\n{size}\n{work}"


def mdstat(*lines):
    return "\n".join(["Personalities : [raid1]", *lines])


def pool(state, *disks, scan="none requested"):
    rows = "".join(f"\t    {disk}\n" for disk in disks)
    status = (
        f"  pool: tank\n state: {state}\n  scan: {scan}\nconfig:\n\n"
        f"\tNAME  STATE  READ WRITE CKSUM\n\ttank  {state}  0 0 0\n"
        f"\t  raidz2-0  {state}  0 0 0\n{rows}\nerrors: No known data errors"
    )
    return "\n".join([f"zfs {state} tank", *(f"status {line}" for line in status.splitlines())])


def bond(*statuses, prefix="eno", aggregators=(1, 1)):
    def port(number, status):
        data = {"mii_status": status, "ad_aggregator_id": aggregators[number]}
        details = {"info_slave_kind": "bond", "info_slave_data": data}
        state = "DOWN" if status == "DOWN" else "UP"
        name = f"{prefix}{number + 1}"
        return {"ifname": name, "master": "bond0", "operstate": state, "linkinfo": details}

    details = {"info_kind": "bond", "info_data": {"ad_info": {"aggregator": 1}}}
    own = {"ifname": "bond0", "linkinfo": details}
    return json.dumps([*(port(*entry) for entry in enumerate(statuses)), own])


MIRROR, HALF = mdstat(array()), mdstat(array("U_", "sda1[0]"))
ONLINE, ONE_FAULTED = "zfs ONLINE tank", pool("DEGRADED", "sda  ONLINE", "sdb  FAULTED  0 0 0")
NAS_SLOTS = "_" * 30


@pytest.mark.extended(keep=3)
@pytest.mark.parametrize(
    ("section", "before", "after", "loss"),
    [
        ("arrays", MIRROR, HALF, "slot 1 of RAID array md0 is missing or has failed: [U_]"),
        ("arrays", MIRROR, mdstat(array("U_", "sda1[0] sdb1[1](F)", REBUILD)), "has failed"),
        ("arrays", MIRROR, mdstat("md0 : inactive sda1[0](S)"), "RAID array md0 is missing"),
        ("arrays", mdstat(array(disks="sda[0] sdb[1] sdc[2](S)")), MIRROR, "spare slot 0"),
        (
            "arrays",
            mdstat(array(f"UU{NAS_SLOTS}")),
            mdstat(array(f"U_{NAS_SLOTS}", "sda1[0]")),
            "the disk in slot 1 is no longer part of RAID array md0",
        ),
        ("pools", ONLINE, "zfs DEGRADED tank", "ZFS pool tank is DEGRADED"),
        ("pools", ONLINE, ONE_FAULTED, "ZFS pool tank is DEGRADED: sdb is FAULTED"),
        ("pools", ONE_FAULTED, pool("DEGRADED", "sda  UNAVAIL", "sdb  FAULTED"), "2 damaged disks"),
        ("pools", ONE_FAULTED, "zfs SUSPENDED tank", "no longer serves data"),
        ("pools", ONE_FAULTED, "", "ZFS pool tank is missing"),
        ("addresses", bond("UP", "UP"), bond("DOWN", "UP"), "link 2 (eno1) of bond0 is down"),
        ("addresses", bond("UP", "UP"), bond("UP"), "link 2 is no longer part of the bond bond0"),
        ("addresses", bond("UP", "UP"), bond("UP", "UP", aggregators=(1, 2)), "LACP"),
    ],
    ids=lambda value: value if "\n" not in value and len(value) < 60 else "",
)
def test_a_disk_or_link_that_did_not_come_back_is_a_loss(section, before, after, loss):
    old, new = read_state(**{section: before}), read_state(**{section: after})
    (reason,) = (item.reason for item in assess("box", old, new).losses)
    assert loss in reason
    assert not assess("box", new, new).losses, "earlier damage is not a loss"


@pytest.mark.parametrize(
    ("section", "before", "after"),
    [
        ("arrays", MIRROR, mdstat(array(disks="sdc1[1] sda1[0]", name="md127"))),
        ("arrays", MIRROR, mdstat(array(work=REBUILD.replace("recovery", "check")))),
        ("arrays", MIRROR, mdstat(array(work="resync=PENDING"))),
        ("arrays", mdstat(array("U_", "sda1[0] sdb1[2]", REBUILD)), MIRROR),
        (
            "arrays",
            mdstat(array(), array("U_", "sdc1[0]", name="md1")),
            mdstat(array("U_", "sda1[0]"), array(name="md1")),
        ),
        (
            "arrays",
            mdstat(array(), "uuid md0 3f2a1b4c:0:0:0"),
            mdstat(array(name="md127", blocks=2000000000), "uuid md127 3f2a1b4c:0:0:0"),
        ),
        ("pools", ONE_FAULTED, pool("DEGRADED", "sdb  ONLINE", "sda  FAULTED")),
        ("pools", ONLINE, pool("ONLINE", "sda  ONLINE", scan="scrub in progress since Sat")),
        ("addresses", bond("UP", "UP"), bond("UP", "UP", prefix="enp")),
    ],
    ids=["renamed", "check", "idle", "rebuilt", "alike", "grown", "swapped", "scrub", "nics"],
)
def test_other_names_and_routine_work_are_no_loss(section, before, after):
    assert changes(section, before, after) == ([], [])


@pytest.mark.parametrize(
    ("section", "before", "after", "progress"),
    [
        ("arrays", MIRROR, mdstat(array("U_", work=REBUILD)), "rebuilt (7.1% done, 98 min left)"),
        ("arrays", MIRROR, mdstat(array(work=REBUILD.replace("recovery", "resync"))), "7.1% done"),
        ("arrays", MIRROR, mdstat(array("U_", work="resync=DELAYED")), "waiting for its turn"),
        ("pools", ONLINE, pool("ONLINE", "sda  ONLINE  (resilvering)", scan=RESILVER), "5.05%"),
        (
            "pools",
            ONLINE,
            pool(
                "DEGRADED",
                *("replacing-1  DEGRADED", "  1784  OFFLINE", "  sdc  ONLINE  (resilvering)"),
                scan=RESILVER,
            ),
            "ZFS pool tank is resilvering (5.05% done)",
        ),
        ("addresses", bond("UP", "UP"), bond("UP", "GOING_BACK"), "updelay"),
    ],
    ids=["rebuild", "resync", "delayed", "resilver", "replace", "updelay"],
)
def test_a_recovery_is_awaited_with_its_progress(section, before, after, progress):
    lost, (pending,) = changes(section, before, after)
    assert not lost
    assert progress in pending


def test_a_container_is_not_blamed_for_the_arrays_of_its_host():
    system = "kernel 6.1\nboot 1\ncontainer yes"
    before, after = (read_state(arrays=text, system=system) for text in (MIRROR, HALF))
    assert not compare(before, after).lost


def run_section(section, root, *, is_scanning=False):
    line = re.sub(r"/(proc|etc|dev(?!/null))/", rf"{root}/\1/", section.line)
    script = f"PATH={root}:$PATH; runs() {{ {str(is_scanning).lower()}; }}\n{line}"
    done = subprocess.run(["sh", "-c", script], capture_output=True, text=True, check=True)
    return done.stdout.splitlines()


@pytest.mark.parametrize(("is_scanning", "queried"), [(False, ["bad"]), (True, ["bad", "idle"])])
def test_zpool_does_not_wake_a_healthy_pool(tmp_path, is_scanning, queried):
    for name, state in {"bad": "DEGRADED", "idle": "ONLINE"}.items():
        (tmp_path / "proc/spl/kstat/zfs" / name).mkdir(parents=True)
        (tmp_path / "proc/spl/kstat/zfs" / name / "state").write_text(f"{state}\n")
    tool(tmp_path, "zpool", 'echo "  pool: $2"')
    lines = run_section(*zfs_pool.KIND.sections, tmp_path, is_scanning=is_scanning)
    details = [f"status   pool: {name}" for name in queried]
    assert lines == ["zfs DEGRADED bad", "zfs ONLINE idle", *details]


def test_an_array_is_listed_with_its_uuid(tmp_path):
    for directory in ("proc", "dev/disk/by-id"):
        (tmp_path / directory).mkdir(parents=True)
    (tmp_path / "proc/mdstat").write_text(MIRROR)
    (tmp_path / "dev/md0").touch()
    (tmp_path / "dev/disk/by-id/md-uuid-3f2a1b4c:0:0:0").symlink_to("../../md0")
    assert run_section(md_array.ARRAYS, tmp_path)[-1] == "uuid md0 3f2a1b4c:0:0:0"


def test_reading_the_views_of_a_site_omits_these_sections():
    names = {section.name for section in cluster_sections(within_host=False)}
    assert names.isdisjoint({"arrays", "pools", "addresses"})
