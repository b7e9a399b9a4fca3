"""Drill evidence for the invariant ``nothing-else-changed``."""

from datetime import date

from tests.support.invariants.drill_evidence import WEB, seen

TODAY = date(2026, 6, 15)

CHANGES = [
    ("hosts.a2.boot_id", seen("again"), "hosts/a2/boot_id: other -> again"),
    ("hosts.a1.kernel", seen("6.13"), "hosts/a1/kernel: 6.12 -> 6.13"),
    ("hosts.a1.system_state", seen("degraded"), "hosts/a1/system_state: running -> degraded"),
    ("hosts.a1.failed_units", seen(("x",)), "hosts/a1/failed_units/x: absent -> present"),
    ("hosts.a1.mounts", seen(()), "hosts/a1/mounts//srv: ext4 of /dev/sda1 -> absent"),
    (
        "hosts.a1.addresses",
        seen({"vmbr0": ()}),
        "hosts/a1/addresses/vmbr0/192.0.2.11: 192.0.2.11 -> absent",
    ),
    ("hosts.a2.oom_lines", seen(("kill",)), "hosts/a2/oom_lines/kill: absent -> present"),
    ("guests.lab.status", seen("running"), "guests/lab/status: stopped -> running"),
    ("guests.box.onboot", seen(False), "guests/box/onboot: True -> False"),
    ("guests.box.config", seen({"memory": "1024"}), "guests/box/config/memory: 512 -> 1024"),
    ("names.ns/box.lab.test", seen(()), "names/ns/box.lab.test: 192.0.2.61 -> none"),
    (
        "compose.shop.containers",
        seen((WEB.model_copy(update={"image": "web:2"}),)),
        "compose/shop/containers/web: 1 running, web:1, restart unless-stopped -> "
        "1 running, web:2, restart unless-stopped",
    ),
    ("compose.shop.sentinel_sha256", seen("d"), "compose/shop/sentinel_sha256: abc -> d"),
    ("certificates.api.verified", seen(False), "certificates/api/verified: True -> False"),
    ("cluster.votes", seen(2), "cluster/votes: 3 -> 2"),
]
