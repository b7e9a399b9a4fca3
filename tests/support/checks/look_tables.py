"""Short tables for what a host says at length: ``== systemd``, ``== ip``, ``== lsblk``."""

import json
from typing import Any

from blackstart.model.hosts.units import UNIT_FILES

ACTIVE = {"dead": "inactive", "failed": "failed"}


def units(rows: list[str]) -> dict[str, list[str]]:
    """``NAME SUB STATE KEY=VALUE,VALUE...``, as systemctl show and list-unit-files say it."""
    shown, files = [], []
    for name, sub, state, *more in map(str.split, rows):
        place = "/run/systemd/generator" if state == "generated" else "/usr/lib/systemd/system"
        block = {
            "Id": name,
            "LoadState": "masked" if state == "masked" else "loaded",
            "ActiveState": ACTIVE.get(sub, "active"),
            "SubState": sub,
            "UnitFileState": "" if state == "-" else state,
            "FragmentPath": f"{place}/{name}",
            "NeedDaemonReload": "no",
            **dict.fromkeys(("WantedBy", "RequiredBy", "After"), ""),
            **{
                key: value.replace(",", " ") for key, _, value in (it.partition("=") for it in more)
            },
        }
        shown += [f"{key}={value}" for key, value in block.items()] + [""]
        files += [f"{name} {state} enabled"] * (name in UNIT_FILES)
    return {"units": shown, "unit_files": files}


def cards(rows: list[str]) -> dict[str, list[str]]:
    """``NAME KIND ADDRESS... master=NAME``, as ip(8) says it; ``ether`` is a real card.

    An address behind ``dhcp:`` is leased.
    """
    found = []
    for name, kind, *more in map(str.split, rows):
        card: dict[str, Any] = {"ifname": name, "flags": ["UP"], "operstate": "UP"}
        card |= {"link_type": "ether", "stats64": {"rx": {"errors": 0}, "tx": {"errors": 0}}}
        card |= {"linkinfo": {"info_kind": kind}} if kind != "ether" else {}
        card["addr_info"] = [
            {
                "local": word.removeprefix("dhcp:").split("/")[0],
                "prefixlen": int(word.split("/")[1]),
                "dynamic": word.startswith("dhcp:"),
            }
            for word in more
            if "/" in word
        ]
        card |= dict(word.split("=") for word in more if "=" in word)
        found.append(card)
    return {"cards": [json.dumps(found)]}


def disks(rows: list[str]) -> dict[str, list[str]]:
    """``PATH TYPE FSTYPE UUID TRANSPORT``, as lsblk(8) says it; ``-`` is nothing."""
    keys = ("path", "type", "fstype", "uuid", "tran", "label", "partuuid", "partlabel")
    found = [
        {
            key: None if word == "-" else word
            for key, word in zip(keys, (*row.split(), *"------"), strict=False)
        }
        for row in rows
    ]
    return {"devices": [json.dumps({"blockdevices": found})]}


TABLES = {"systemd": units, "ip": cards, "lsblk": disks}


def joined(one: str, other: str) -> str:
    """Two answers in JSON as one: lists, or objects with one list."""
    first, second = json.loads(one), json.loads(other)
    if isinstance(first, list):
        return json.dumps(first + second)
    return json.dumps({key: [*rows, *second[key]] for key, rows in first.items()})
