"""Host resources that a libvirt domain's definition refers to, and whether the host has them."""

from typing import Literal

from blackstart.model.values.observed import Record, stored_keys

Kind = Literal[
    "path",
    "socket",
    "program",
    "interface",
    "address",
    "pci",
    "usb",
    "mdev",
    "secret",
    "filter",
    "machine",
]


class LibvirtDomainRequirement(Record):
    """A host resource without which libvirt cannot start the domain with the UUID ``domain``."""

    model_config = stored_keys(exists="there")

    domain: str
    kind: Kind
    name: str
    """The resource as the definition names it: a path, an interface, or a PCI or USB id."""
    role: str
    """What the domain uses it as, for messages: ``kernel``, ``backing file``, ``bridge``."""
    of_drive: bool = False
    """Whether the resource is a disk image, or part of one."""
    exists: bool | None = None
    """Whether a start could use the resource now; ``None`` if that could not be read."""
    why: str = ""
    """Why the resource is unusable, unless it is simply missing: ``is not executable``."""
    real: str = ""
    """The path with its symbolic links resolved."""
    volatile: bool = False
    """Whether it is a device or secret that a reboot removes, unless something recreates it."""
    named_in: tuple[str, ...] = ()
    """The hooks, units, scripts and network files that mention it, and so may create it."""
    made_in: tuple[str, ...] = ()
    """Those files of ``named_in`` in which the matching line creates an interface."""
    network: str = ""
    """The libvirt network that creates this bridge."""

    @property
    def told(self) -> str:
        """A description for messages, such as ``the kernel /boot/guest``."""
        return f"the {self.role} {self.name}"
