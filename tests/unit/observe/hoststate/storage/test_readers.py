"""A service that only reads a share can lose its own data while the share returns errors."""

from types import SimpleNamespace

import pytest

from blackstart.drills.engine.clients import describe_share_readers
from blackstart.drills.engine.fault_windows import FaultPlanWithTimestamps, failing_shares
from blackstart.drills.faults.base import FaultPlan, FaultReversibility
from blackstart.observe.hoststate.behaviour.model import (
    HostServiceBehaviour,
    LoggedError,
    ServiceBehaviour,
)
from blackstart.observe.hoststate.behaviour.templates import mentions_in
from blackstart.observe.hoststate.comparing.compare import StateComparisonOptions, compare
from blackstart.observe.hoststate.model import MountedFilesystemState, ServiceDirectoryState
from tests.support.sites.inventories import small_site
from tests.support.states.host_states import state

POINT, OWNER = "/mnt/music", "jukebox.service"
DECLARED = {"host": "a1", "path": POINT, "server": "a2", "export": "/music"}
SITE = small_site(mounts={"music": DECLARED})
SERVER = str(SITE.nodes["a2"].address)
HARD = MountedFilesystemState(source="a2:/music", type="nfs4", server=SERVER)
SOFT = HARD.model_copy(update={"options": ("soft",)})


def plan(fault="nas-stop", **fields):
    radius = ("mount/music",) if fault.startswith("nas-") else ("a2",)
    return FaultPlan(fault, "a2", FaultReversibility.REVERSIBLE, radius, (), **fields)


def host(tables=2, *, error_at=None, names_share=False, mount=SOFT):
    """Return a host whose music server has rows in so many tables."""
    database = {"sqlite": {"library.db": 12288}, "sqlite_filled": {"library.db": tables}}
    directories = {
        "state": ServiceDirectoryState(
            owner=OWNER, role="state", path="/var/lib/jukebox", **database
        )
    }
    if names_share:
        directories["music"] = ServiceDirectoryState(owner=OWNER, role="option --music", path=POINT)
    mentions = mentions_in(f"[Errno 112] Host is down: '{POINT}/jazz'")
    errors = {"scan": LoggedError(times=(error_at,), mentions=mentions)} if error_at else {}
    behaviour = HostServiceBehaviour(
        services={OWNER: ServiceBehaviour(start=1, errors=errors)}, now=900, taken_at=900
    )
    return state(mounts={POINT: mount}, directories=directories, behaviour=behaviour)


def after_outage(before, after):
    window = FaultPlanWithTimestamps(plan(), 500, 740).window("a1", 0, SITE, {"a1": before})
    return compare(before, after, StateComparisonOptions(fault=window))


def test_table_that_was_emptied_after_a_failed_read_is_a_loss():
    (loss,) = after_outage(host(), host(1, error_at=600)).lost
    assert loss.text == (
        "jukebox could not read /mnt/music, and has emptied 1 of the 2 tables with rows in "
        "/var/lib/jukebox/library.db"
    )


def test_emptied_table_of_a_reader_without_errors_is_a_doubt():
    changes = after_outage(host(names_share=True), host(1, names_share=True))
    assert changes.lost == ()
    assert [(doubt.owner, doubt.is_doubt) for doubt in changes.pending] == [(OWNER, True)]


def test_data_of_a_reader_that_keeps_its_tables_is_listed_as_not_compared():
    changes = after_outage(host(), host(error_at=600))
    assert changes.lost == ()
    assert any(gap.startswith("jukebox: its data about /mnt/music") for gap in changes.uncompared)


def test_error_from_before_the_fault_does_not_identify_a_reader():
    changes = after_outage(host(error_at=100), host(1, error_at=100))
    assert changes.lost == changes.warnings == ()
    assert "the data of the readers of /mnt/music: none was identified" in changes.uncompared


def test_mount_that_waits_adds_neither_a_loss_nor_a_gap():
    changes = after_outage(*(host(tables, names_share=True, mount=HARD) for tables in (2, 1)))
    assert changes.lost == changes.warnings == ()
    assert POINT not in str(changes.uncompared)


@pytest.mark.parametrize(
    ("fault", "expected"),
    [
        (plan(), ("/soft",)),
        (plan("nas-stale"), (POINT,)),
        (plan("reboot", nodes_down=("a2",)), ("/smb", "/soft")),
        (plan("cold-start", nodes_down=("a1", "a2")), ()),
        (plan("service-restart"), ()),
    ],
)
def test_shares_that_a_fault_makes_fail(fault, expected):
    mounts = {
        POINT: HARD,
        "/soft": SOFT,
        "/smb": MountedFilesystemState(source="//a2/films", type="cifs", server=SERVER),
        "/other": SOFT.model_copy(update={"server": "192.0.2.9"}),
    }
    assert failing_shares(fault, "a1", SITE, {"a1": state(mounts=mounts)}) == expected


def test_plan_names_the_known_readers():
    states = {"a1": host(names_share=True)}
    site = SimpleNamespace(inventory=SITE, twin=False, state_readers=states, surveyed_states=states)
    terms = SimpleNamespace(test="", scenario="test_nas_stops[a2]")
    readers, risk = describe_share_readers(site, terms, plan())
    assert readers == "reads of /mnt/music on a1 will fail; services known to use it: jukebox"
    assert "drill --twin -k 'test_nas_stops[a2]'" in risk
