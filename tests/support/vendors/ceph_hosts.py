"""Build the output of three Ceph hosts from recorded answers."""

import json
from collections.abc import Callable, Mapping

from tests.support.paths import ROOT

RECORDINGS = ROOT / "tests/sites/common"
HOSTS = ("pve1", "pve2", "pve3")
NO_KEYRING = "[errno 95] error connecting to the cluster\nexit 1"
TIMEOUT = "exit 124"
REFUSAL = (
    "Error EBUSY: unsafe to stop osd(s) at this time (17 PGs are or would become offline)\nexit 16"
)


def output(
    host: str,
    recording: str = "healthy",
    *,
    edit: Callable[[dict], object] = lambda _: None,
    states: Mapping[str, str | None] | None = None,
    **replies: str,
) -> list[str]:
    """Return one host's lines.

    ``edit`` changes the report, ``states`` sets or removes a daemon's unit, and ``replies`` replace
    the lines with a tag.
    """
    own = (f"mon.{host}", f"mgr.{host}", f"mds.{host}", f"osd.{HOSTS.index(host)}")
    lines = [f"hostname {host}"]
    for daemon, state in (dict.fromkeys(own, "running") | dict(states or {})).items():
        if state:
            lines.append(f"unit {daemon} {state} ceph-{daemon.replace('.', '@', 1)}.service")
    recorded = (RECORDINGS / f"ceph-{recording}.look").read_text().partition("== ceph\n")[2]
    for line in recorded.splitlines():
        tag, _, text = line.partition(" ")
        if tag == "report" and text.startswith("{"):
            report = json.loads(text)
            edit(report)
            text = json.dumps(report)
        if tag not in replies:
            lines.append(f"{tag} {text}")
    return lines + [f"{tag} {line}" for tag, text in replies.items() for line in text.split("\n")]


def with_groups(*states: str, degraded: int = 0) -> Callable[[dict], None]:
    """Return an edit that puts one of the 17 placement groups into each of these states."""

    def edit(report: dict) -> None:
        report["num_pg_by_state"] = [
            {"state": "active+clean", "num": 17 - len(states)},
            *({"state": state, "num": 1} for state in states),
        ]
        report["pool_sum"]["stat_sum"]["num_objects_degraded"] = degraded

    return edit
