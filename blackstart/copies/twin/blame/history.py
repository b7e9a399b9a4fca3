"""Remember what a host's services held when they came back in a twin, and so do not need.

The file is JSON: ``{"format": 1, "services": {"app.service": ["192.0.2.50 port 1883"]}}``.
"""

import json
from collections.abc import Collection, Mapping
from contextlib import suppress
from pathlib import Path

from blackstart.copies.twin.blame.usage import HostResourcesInUse
from blackstart.runtime.permissions import private_directory, write_private

FORMAT = 1
Harmless = Mapping[str, Collection[str]]
"""The peers and devices without which a service has come back, by ``UnitOrContainer`` key."""


def load(file: Path) -> Harmless:
    """Return what earlier twins have shown; nothing if the file is missing or cannot be parsed."""
    with suppress(OSError, ValueError, LookupError, TypeError, AttributeError):
        stored = json.loads(file.read_bytes())
        if stored["format"] == FORMAT:
            return {name: frozenset(map(str, it)) for name, it in stored["services"].items()}
    return {}


def save(file: Path, usage: HostResourcesInUse, lost: Collection[str]) -> None:
    """Record what each service holds that is not ``lost``. The lost ones keep their records."""
    services = {name: sorted(it) for name, it in load(file).items() if name in lost}
    for name, held in usage.held.items():
        if name not in lost and (held.devices or held.peers):
            services[name] = sorted([*held.devices, *map(str, held.peers)])
    with suppress(OSError):  # the next twin then only has less evidence
        private_directory(file.parent)
        write_private(file, json.dumps({"format": FORMAT, "services": services}))
