"""Changes a guest's configuration, with Proxmox VE's refusals and pending changes."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from .configkeys import GuestKind, require_valid
from .errors import BadParameters, PveCommandError
from .guestconfig import PveGuestConfig, parse_config
from .guests import GuestId, require_unlocked
from .node import FakeProxmoxNode
from .power import vitals_of

_AT_ONCE: Mapping[GuestKind, str] = {
    "qemu": "autostart description hookscript lock name onboot protection shares startup tags "
    "template",
    "lxc": "cores cpulimit cpuunits description hookscript lock memory onboot protection startup "
    "swap tags",
}
"""Keys that a running guest adopts at once; all others wait for its next start."""


def change_config(
    node: FakeProxmoxNode, guest: GuestId, values: Mapping[str, str], delete: frozenset[str]
) -> None:
    """Set ``values`` and remove the keys in ``delete`` in a guest's configuration.

    Raises ``PveCommandError`` if the guest is locked or a volume does not exist.
    """
    require_valid_values(guest.kind, values)
    with node.guests.locked(guest):
        config = node.guests.config(guest)
        require_unlocked(guest, config)
        _require_new_volumes(node, guest, values)
        if vitals_of(node, guest).running:
            changed = _apply_or_defer(config, values, delete)
        else:
            changed = _with_changes(config, values, delete)
        node.guests.write(guest, changed)


def unlock(node: FakeProxmoxNode, guest: GuestId) -> None:
    """Remove the lock from a guest's configuration, whichever operation set it."""
    with node.guests.locked(guest):
        node.guests.write(guest, _with_changes(node.guests.config(guest), {}, frozenset({"lock"})))


def require_valid_values(kind: GuestKind, values: Mapping[str, str]) -> None:
    """Raise ``BadParameters``, with a message for each invalid guest configuration value."""
    errors = {}
    for key, text in values.items():
        try:
            require_valid(kind, key, text)
        except PveCommandError as error:
            errors[key] = error.text
    if errors:
        raise BadParameters(errors)


def _apply_or_defer(
    config: PveGuestConfig, values: Mapping[str, str], delete: frozenset[str]
) -> PveGuestConfig:
    """Apply the changes that a running guest takes at once, and mark the others as pending."""
    at_once = set(_AT_ONCE[config.kind].split())
    now = {key: text for key, text in values.items() if key in at_once}
    later = {key: text for key, text in values.items() if key not in at_once}
    gone_later = delete - at_once
    config = _with_changes(config, now, delete & at_once)
    pending = {k: v for k, v in config.pending.items() if k not in gone_later | {"delete"}}
    deletions = (config.pending_deletions | gone_later) - set(later)
    if deletions:
        pending["delete"] = ",".join(sorted(deletions))
    return replace(config, pending=pending | later)


def _with_changes(
    config: PveGuestConfig, values: Mapping[str, str], delete: frozenset[str]
) -> PveGuestConfig:
    kept = {key: text for key, text in config.values.items() if key not in delete}
    replaced = {drive.key: drive.volume for drive in config.drives()}
    after = replace(config, values={**kept, **values})
    in_use = {drive.volume for drive in after.drives()}
    unused = dict(after.values)
    for key, volume in replaced.items():
        if (key in delete or key in values) and volume not in in_use:
            unused[_free_unused_key(unused)] = volume  # detached, never destroyed
    return replace(after, values=unused)


def _free_unused_key(values: Mapping[str, str]) -> str:
    return next(f"unused{n}" for n in range(len(values) + 1) if f"unused{n}" not in values)


def _require_new_volumes(node: FakeProxmoxNode, guest: GuestId, values: Mapping[str, str]) -> None:
    raw = "".join(f"{key}: {text}\n" for key, text in values.items())
    for drive in parse_config(guest.kind, raw.encode()).drives():
        if drive.volume.startswith("/"):
            continue
        store, _, volume = drive.volume.partition(":")
        node.storage.require_usable(store)
        if volume.replace(".", "").isdigit():
            raise PveCommandError("this stand-in does not allocate volumes")
        if not drive.is_cloud_init and volume != "cloudinit":
            node.storage.require_volume(drive.volume)
