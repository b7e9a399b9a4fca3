"""List guest backups and read their configurations through the Proxmox VE API."""

import re
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

from blackstart.drivers.base import Clock
from blackstart.drivers.proxmox.access import request_as_fact
from blackstart.drivers.proxmox.api import ProxmoxClientProtocol
from blackstart.drivers.proxmox.pvesh import workers_for
from blackstart.drivers.proxmox.queries import ProxmoxRequestFactory, Questions
from blackstart.drivers.proxmox.responses import redacted_config_strings
from blackstart.drivers.timeouts import gather
from blackstart.errors import DriverError, Rejected
from blackstart.model.hypervisors.proxmox_facts import ProxmoxStorageState, ProxmoxVolume
from blackstart.model.hypervisors.restore_points import BackedUpGuestConfig
from blackstart.model.values.observed import Observed, propagate_unknown, unknown_fact
from blackstart.pace import paced, scaled_monotonic

WORKERS = 8
DEADLINE_S = paced(20.0)


class ProxmoxBackupLister:
    """The ``BackupLister`` implementation for Proxmox VE. Read-only and thread-safe."""

    def __init__(self, api: ProxmoxClientProtocol, clock: Clock) -> None:
        self._api = api
        self._questions = ProxmoxRequestFactory(api, clock)

    def __call__(self) -> Mapping[str, Observed[tuple[ProxmoxVolume, ...]]]:
        """List the volumes on every active backup storage, within 20 s in total."""
        until = scaled_monotonic() + DEADLINE_S
        asked = self._questions.cluster_requests()
        cluster = self._run_requests({name: asked[name] for name in ("online", "storages")}, until)
        online: Observed[dict[str, bool]] = cluster["online"]
        if online.value is None:
            return {"cluster": propagate_unknown(online)}
        up = [node for node, alive in online.value.items() if alive]
        states = self._run_requests(
            {it: self._questions.node_requests(it)["storages"] for it in up}, until
        )
        shared = {store.name for store in cluster["storages"].value or () if store.shared}
        places = {
            store.name if store.name in shared else f"{node}/{store.name}": (node, store.name)
            for node, seen in states.items()
            for store in _active_backup_storage(seen)
        }
        lists = {
            place: self._questions.storage_content_request(*found)
            for place, found in places.items()
        }
        unread = {node: seen for node, seen in states.items() if not seen.known}
        return {**unread, **self._run_requests(lists, until)}

    def _run_requests(self, questions: Questions, until: float) -> dict[str, Observed[Any]]:
        sources = {key: f"api GET {path}" for key, (path, _) in questions.items()}
        found = gather(
            {
                key: partial(request_as_fact, self._api, sources[key], ask)
                for key, (_, ask) in questions.items()
            },
            workers=workers_for(self._api, WORKERS),
            timeout_s=max(until - scaled_monotonic(), 0.01),
        )
        return {
            key: unknown_fact(sources[key], answer) if isinstance(answer, DriverError) else answer
            for key, answer in found.items()
        }


def _active_backup_storage(
    seen: Observed[tuple[ProxmoxStorageState, ...]],
) -> tuple[ProxmoxStorageState, ...]:
    """Return the active storage that holds backups; listing an inactive one would mount it."""
    return tuple(it for it in seen.value or () if it.active and "backup" in it.content)


# --- Reading a guest's configuration from a backup

ARCHIVE_WORKERS = 4
ARCHIVE_DEADLINE_S = paced(60.0)
_ENTRY = re.compile(r"([a-z][a-z0-9_.-]*)(?::|\s*=)\s*(.*?)\s*")
_MAP = re.compile(r"#qmdump#map:([a-z]+[0-9]+):.*")
"""Matches the line that vzdump writes for each saved disk (PVE::VZDump::QemuServer)."""


class ProxmoxBackupConfigReader:
    """The ``BackupConfigReader`` implementation for Proxmox VE. Read-only and thread-safe."""

    def __init__(self, api: ProxmoxClientProtocol) -> None:
        self._api = api

    def __call__(
        self, wanted: Mapping[str, tuple[str, str]]
    ) -> Mapping[str, Observed[BackedUpGuestConfig]]:
        """Return each guest's archived configuration, within about a minute in total."""
        sources = {
            guest: f"api GET nodes/{node}/vzdump/extractconfig?volume={archive}"
            for guest, (node, archive) in wanted.items()
        }
        asking: dict[str, Callable[[], BackedUpGuestConfig]] = {
            guest: partial(self._fetch_archived_config, node, archive)
            for guest, (node, archive) in wanted.items()
        }
        found = gather(
            asking, workers=workers_for(self._api, ARCHIVE_WORKERS), timeout_s=ARCHIVE_DEADLINE_S
        )
        return {
            guest: unknown_fact(sources[guest], answer)
            if isinstance(answer, DriverError)
            else Observed(source=sources[guest], value=answer)
            for guest, answer in found.items()
        }

    def _fetch_archived_config(self, node: str, archive: str) -> BackedUpGuestConfig:
        answer = self._api.get(f"nodes/{node}/vzdump/extractconfig", volume=archive)
        if not isinstance(answer, str):
            raise Rejected(f"{archive}: expected a configuration, got {type(answer).__name__}")
        return parse_archived_config(answer)


def parse_archived_config(text: str) -> BackedUpGuestConfig:
    """Parse a guest's configuration file from a backup, ignoring its snapshots.

    The format is that of qm.conf(5) and pct.conf(5). Raises ``Rejected`` if it is empty.
    """
    config: dict[str, str] = {}
    drives: list[str] = []
    for line in text.splitlines():
        if line.startswith("["):
            break
        saved, entry = _MAP.fullmatch(line), _ENTRY.fullmatch(line)
        if saved:
            drives.append(saved[1])
        elif entry and not line.startswith("#"):
            config.setdefault("ide2" if entry[1] == "cdrom" else entry[1], entry[2])
    if not config:
        raise Rejected("the configuration in the backup is empty")
    # These may hold secrets. The restore plan needs only their keys, in order to remove them.
    hidden = {key: "(not shown)" for key in config if key == "args" or key.startswith("lxc.")}
    return BackedUpGuestConfig(
        config=redacted_config_strings(config) | hidden, drives=tuple(sorted(drives))
    )
