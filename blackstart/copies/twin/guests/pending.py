"""Find the settings of a virtual machine's next start that no twin applies, and that are new.

A twin replaces the processor, and drops passed-through devices and network filters. The running
machine proves such a setting only if it has that setting too.

On Proxmox VE, only pending changes are seen, and not direct edits of the guest's file.
"""

from collections.abc import Iterator
from xml.etree.ElementTree import Element, ParseError, fromstring

from blackstart.copies.twin.guests import libvirt, proxmox

_HARMLESS = ("currentMemory", "vcpus", "balloon", "hotplug", "numa")
_LIBVIRT_PATHS = (*libvirt.NEEDS_THE_REAL_HOST, "devices/interface/filterref")
_ASSIGNED_AT_START = ("address", "alias", "boot", "target")
_ALWAYS_AVAILABLE = ("host", "max", "kvm64", "qemu64")


def of_libvirt(saved: str, running: str) -> tuple[str, ...]:
    """Return the names of such elements, given the files in /etc/libvirt and /run/libvirt."""
    try:
        domain, status = (fromstring(it.strip()) for it in (saved, running))  # noqa: S314
    except ParseError:
        return ()  # the machine has an obstacle for this
    names = [*_new_processor(domain, status)]
    for path in (it for it in _LIBVIRT_PATHS if it not in ("cpu", *_HARMLESS)):
        present = status.findall(f"domain/{path}")
        new = (it for it in domain.findall(path) if not any(_is_within(it, at) for at in present))
        names += (it.tag for it in new)
    return tuple(f"<{it}>" for it in dict.fromkeys(names))


def _new_processor(domain: Element, status: Element) -> Iterator[str]:
    """Compare only the model and required features; libvirt rewrites the rest at the start."""
    present = [*status.findall("cpu/*"), *status.findall("domain/cpu/*")]
    models = {*_ALWAYS_AVAILABLE, *(it.text for it in present if it.tag == "model")}
    features = {it.get("name") for it in present if it.tag == "feature"}
    wanted = {it.get("name") for it in domain.findall("cpu/feature[@policy='require']")}
    if wanted - features or (domain.findtext("cpu/model") or "host") not in models:
        yield "cpu"


def _is_within(saved: Element, running: Element, *, is_device: bool = True) -> bool:
    """Return whether the running element has all that the saved one has. It usually has more."""
    children = (it for it in saved if not (is_device and it.tag in _ASSIGNED_AT_START))
    return (
        saved.tag == running.tag
        and saved.attrib.items() <= running.attrib.items()
        and (saved.text or "").strip() == (running.text or "").strip()
        and all(any(_is_within(it, at, is_device=False) for at in running) for it in children)
    )


def of_proxmox(text: str) -> tuple[str, ...]:
    """Return the keys of such pending changes, given the file in /etc/pve/qemu-server."""
    current = proxmox.next_config(text.partition("[PENDING]")[0])
    return tuple(
        key
        for key, value in proxmox.next_config(text).items()
        if value != current.get(key)
        and key not in _HARMLESS
        and not (key == "cpu" and value in _ALWAYS_AVAILABLE)
        and any(map(proxmox.NEEDS_THE_REAL_HOST.fullmatch, (key, f"{key}: {value}")))
    )
