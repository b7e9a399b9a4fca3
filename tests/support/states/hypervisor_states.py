"""Builders of hypervisor states. The counters are those of BusyBox guests under libvirt."""

from blackstart.observe.hoststate.comparing.compare import StateComparisonOptions, compare
from blackstart.observe.hoststate.guests.model import GuestActivity, GuestState, HypervisorState
from tests.support.states.host_states import state
from tests.support.states.subject_cases import boot

BIOS = {"agent": False, "frames": 0, "read_bytes": 512, "written_bytes": 0, "addresses": ()}
PXE = BIOS | {"frames": 14, "read_bytes": 20_480}
INITRAMFS = BIOS | {"read_bytes": 14_012_928, "nic_driver": True}
BOOTED = INITRAMFS | {"frames": 12, "written_bytes": 1_992_704}
_USUAL = {"manager": "proxmox", "status": "running", "age_s": 600, "autostart": True}


def vm(activity=BOOTED, **fields):
    own = {"id": "101", "name": "nas", "process": "1@1", "not_entered": "it has no guest agent"}
    return GuestState(is_vm=True, activity=GuestActivity(**activity), **_USUAL | own | fields)


def container(**fields):
    return GuestState(
        is_vm=False, **_USUAL | {"id": "200", "name": "web", "process": "2@1"} | fields
    )


def node(*guests, boot_id="first", inside=None, parts=None, **fields):
    """Return a hypervisor's state; ``inside`` is the state of its first guest."""
    host = state(
        **boot(boot_id) | (parts or {}),
        guests=tuple(guest.key for guest in guests if guest.runs_here),
        hypervisor=HypervisorState(
            guests={guest.key: guest for guest in guests}, **{"uptime_s": 700} | fields
        ),
    )
    return host.model_copy(update={"guest_states": {guests[0].key: inside} if inside else {}})


def rebooted(*guests, **fields):
    return node(*guests, boot_id="second", **fields)


def outcome(before, after, **rules):
    """Return the only problem of a comparison as ``KIND: TEXT | FIX``, or ``ok``."""
    changes = compare(before, after, StateComparisonOptions(**rules))
    lines = [
        f"{'final ' if problem.final else ''}{kind}: {problem.text} | {problem.fix}"
        for kind in ("lost", "pending", "unread", "warnings")
        for problem in getattr(changes, kind)
    ]
    assert len(lines) <= 1, lines
    return "".join(lines) or "ok"
