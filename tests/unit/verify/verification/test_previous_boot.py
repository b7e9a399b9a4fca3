"""What counts as stopped or removed on purpose. The shutdown began at 100, the next boot at 120."""

import json

import pytest

from blackstart.observe.hoststate.changes import StateRegression
from blackstart.observe.hoststate.model import ContainerState, HostState
from blackstart.verify.verification.previous_boot import (
    FAILED,
    SHUTDOWN,
    STARTED,
    STOPPED,
    SUCCEEDED,
    LostUnitsAndContainers,
    parse_previous_boot,
)

WEB = ContainerState(name="web", image="", image_id="", status="running", id="a" * 12)
SCOPE, OTHER_SCOPE = (f"docker-{digit * 64}.scope" for digit in "ab")
ITEMS = LostUnitsAndContainers(10, 400, {"app": ("db",)}, [WEB])


def entry(at, message="", unit="app"):
    fields = {"MESSAGE_ID": message, "UNIT": unit} if message else {}
    boot = "old" if at < 120 else "new"
    return json.dumps({"_BOOT_ID": boot, "__REALTIME_TIMESTAMP": f"{at}000000", **fields})


def parsed(items=ITEMS, **output):
    return parse_previous_boot({"shutdown": [entry(110), entry(100, SHUTDOWN)]} | output, items)


@pytest.mark.parametrize("marker", [entry(100, SHUTDOWN), entry(102, STOPPED, "multi-user.target")])
@pytest.mark.parametrize(
    ("events", "is_deliberate"),
    [
        ([entry(50, SUCCEEDED), entry(50, STOPPED), "not JSON"], True),
        ([entry(60, STOPPED), entry(61, STARTED)], False),
        ([entry(101, STOPPED)], False),
        ([entry(125, STOPPED)], False),
        ([entry(500, STOPPED)], True),
        ([entry(125, STARTED), entry(500, SUCCEEDED)], False),
        ([entry(499, FAILED, "db"), entry(500, STOPPED)], False),
        ([entry(499, SUCCEEDED, "db"), entry(499, STOPPED, "db"), entry(500, STOPPED)], True),
    ],
    ids=["stopped", "restarted", "shutdown", "at boot", "later", "exited", "bound", "both stopped"],
)
def test_unit_stop_is_deliberate_unless_caused_by_boot_shutdown_restart_exit_or_a_dependency(
    marker, events, is_deliberate
):
    assert bool(parsed(shutdown=[entry(110), marker], units=events).units) is is_deliberate


def test_reboot_is_attributed_to_power_loss_only_if_the_previous_boot_has_a_journal():
    assert parsed().clean is True
    assert parsed(shutdown=[entry(110)]).clean is False
    assert parsed(shutdown=[]).clean is None


@pytest.mark.parametrize(
    ("code", "finished", "by_hand", "is_deliberate"),
    [
        (143, "00:50.123456789", False, True),
        (1, "00:50", False, False),
        (1, "00:50", True, True),
        (143, "01:45", True, False),
        (0, "09:00", False, False),
        (0, "09:00", True, True),
    ],
)
def test_exited_container_counts_as_deliberately_stopped_only_after_a_stop_request(
    code, finished, by_hand, is_deliberate
):
    lines = [f"container /web abc exited false {code} 1970-01-01T00:{finished}Z"]
    lines += ["by-hand abc"] if by_hand else []
    assert bool(parsed(docker=lines).containers) is is_deliberate


REMOVED = entry(50, SUCCEEDED, SCOPE)


@pytest.mark.parametrize(
    ("directory", "scopes", "is_deliberate"),
    [
        pytest.param("1 50.5 0", [], True, id="removed"),
        pytest.param("1 130 0", [REMOVED], True, id="removed, and another created at boot"),
        pytest.param("1 500 0", [entry(500, SUCCEEDED, SCOPE)], True, id="removed after the boot"),
        pytest.param("125 125 0", [REMOVED], False, id="stopped, and Docker's data is new"),
        pytest.param("1 5 0", [REMOVED], False, id="older data beneath a lost mount"),
        pytest.param("1 50 1", [REMOVED], False, id="hidden by another storage driver"),
        pytest.param("1 105 0", [], False, id="removed by the shutdown"),
        pytest.param(
            "1 50 0", [entry(105, STOPPED, SCOPE)], False, id="files deleted while it ran"
        ),
        pytest.param("1 105 0", [REMOVED, entry(105, STOPPED, OTHER_SCOPE)], False, id="replaced"),
        pytest.param("? ? 0", [REMOVED], False, id="unknown times"),
    ],
)
def test_missing_container_counts_as_deliberately_removed_only_with_evidence_of_removal(
    directory, scopes, is_deliberate
):
    assert (
        bool(parsed(docker=[f"directory {directory}"], scopes=scopes).containers) is is_deliberate
    )


@pytest.mark.parametrize(("restart", "is_deliberate"), [("always", True), ("remove", False)])
def test_missing_container_counts_as_deliberately_deleted_unless_it_has_auto_remove(
    restart, is_deliberate
):
    items = LostUnitsAndContainers(400, 400, {}, [WEB.model_copy(update={"restart": restart})])
    previous = parsed(items, shutdown=[entry(110)], docker=["directory 1 500 0"])
    assert bool(previous.containers) is is_deliberate


def test_stop_of_a_user_unit_is_not_attributed_to_the_system_unit_of_the_same_name():
    stop = entry(50, STOPPED).replace('"UNIT"', '"USER_UNIT"')
    previous = parsed(
        LostUnitsAndContainers(10, 400, {"app": (), "user:app": ()}, []), units=[stop]
    )
    problems = [
        StateRegression(part="user_units", text="", subject="media/app", owner="app"),
        StateRegression(part="podman", text="", subject="wiki", needs=("app",)),
        StateRegression(part="units", text="", subject="app"),
    ]
    assert [previous.excuses(problem, HostState()) for problem in problems] == [True, True, False]
