"""The demo's drills, each with a defect that it must detect."""

import shlex
from collections.abc import Iterable
from dataclasses import dataclass

from blackstart.model.results.verdict import Judgement, Verdict

INVENTORY = "inventory/rack-demo.yaml"
QUICK_INVENTORY = "inventory/rack-quick.yaml"
REBOOT = "scenarios/test_node_reboot.py::test_node_reboot[pve1]"
NAS = "scenarios/test_nas_outage.py::test_nas_stops[nas1]"
MEMORY = "scenarios/test_memory_pressure.py::test_memory_share_of_a_node[pve1]"
MAAS = "scenarios/test_maas_restart.py::test_maas_restart[maas]"
RESET = "scenarios/test_hard_reset.py::test_hard_reset[nas1]"
DRILLS = {"memory": MEMORY, "maas": MAAS, "nas": NAS, "reboot": REBOOT}
"""The shortest drill comes first. The reboot comes last, because it outdates most baselines."""
QUICK_DRILLS = {"maas": MAAS, "reboot": REBOOT}
"""The drills that can run on a container."""


@dataclass(frozen=True, slots=True)
class LatentMisconfiguration:
    """A misconfiguration that has no effect until a fault exposes it.

    Attributes:
        command: Plants the defect on ``host``.
        invariant: The invariant of ``drill`` that must fail.
        culprit: The guest, unit or canary that this failure must name.
    """

    description: str
    host: str
    command: str
    drill: str
    invariant: str
    culprit: str

    def is_detected_by(self, judgements: Iterable[Judgement]) -> bool:
        """Return whether a drill failed because of this defect."""
        return any(
            (judgement.name, judgement.verdict) == (self.invariant, Verdict.FAIL)
            and self.culprit in f"{judgement.target} {judgement.reason}"
            for judgement in judgements
        )


def _fragile_service(name: str, condition: str) -> str:
    """Return a command that installs a service which exits once a shell condition is false."""
    script = f"while {condition}; do sleep 3; done; exit 1"
    unit = (
        "[Service]",
        f"ExecStart=/bin/sh /opt/{name}",
        "[Install]",
        "WantedBy=multi-user.target",
    )
    return (
        f"echo {shlex.quote(script)} >/opt/{name} && "
        f"printf '%s\\n' {shlex.join(unit)} >/etc/systemd/system/{name}.service && "
        f"systemctl enable --now {name}.service"
    )


DEFECTS = {
    "autostart": LatentMisconfiguration(
        description="docker1 is running, but is no longer set to start at boot",
        host="pve1",
        command="qm set 110 --onboot 0",
        drill=REBOOT,
        invariant="guests-boot",
        culprit="docker1",
    ),
    "nas-client": LatentMisconfiguration(
        description="media.service exits when the NAS is down, and nothing restarts it",
        host="pve1",
        command=_fragile_service("media", "timeout -v -s KILL 15 stat -f /mnt/nas/vms >/dev/null"),
        drill=NAS,
        invariant="came-back",
        culprit="media.service",
    ),
    "low-memory": LatentMisconfiguration(
        description="indexer.service exits when memory is short, and nothing restarts it",
        host="pve1",
        command=_fragile_service(
            "indexer", "awk '/^MemAvailable/ && $2 < 400000 { print; exit 1 }' /proc/meminfo"
        ),
        drill=MEMORY,
        invariant="came-back",
        culprit="indexer.service",
    ),
    "reservation": LatentMisconfiguration(
        description="docker1's address is reserved in the running DHCP server, but not in MAAS",
        host="maas",
        command="maas-reservation dynamic bc:24:11:77:00:3c",
        drill=MAAS,
        invariant="addresses-stable",
        culprit="docker1",
    ),
    "async-export": LatentMisconfiguration(
        description="the NAS acknowledges writes to its backups share before they are on its disk",
        host="nas1",
        command="sed -i '/backups/s/rw,sync/rw,async/' /etc/exports && exportfs -ra && sync",
        drill=RESET,
        invariant="data-survives",
        culprit="backups",
    ),
}
