"""Check that a libvirt host has the files and devices that its domain definitions refer to.

The host prints tab-separated rows. ``KIND NAME STATE`` is the state of a resource, followed for a
path by its real path. ``backing IMAGE FILE`` and ``data IMAGE FILE`` come from the header of an
image. ``named WORD FILE`` says that a file mentions a resource, followed by ``makes`` if that line
creates an interface.
"""

import re
import shlex
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from itertools import pairwise
from pathlib import PurePosixPath
from posixpath import dirname
from xml.etree.ElementTree import Element, ParseError, SubElement, fromstring, indent, tostring

from blackstart.drivers.sections import (
    HIDDEN,
    ScriptSection,
    ShellScriptFile,
    UnexpectedOutputError,
    shell_section,
)
from blackstart.model.hosts.fstab import is_ip_address
from blackstart.model.hypervisors.domain_needs import Kind, LibvirtDomainRequirement
from blackstart.model.hypervisors.libvirt_guests import LibvirtConnection

# --- The host resources that libvirt definitions refer to (formatdomain, formatnetwork)

NVRAM, TEMPLATE = "NVRAM", "NVRAM template"
MEMORY = "path of a memory device"
_NAMED: tuple[tuple[str, str, Kind, str], ...] = (
    # XPath, attribute (empty for the element's text), kind of resource, and role in the domain.
    ("os/kernel", "", "path", "kernel"),
    ("os/initrd", "", "path", "initrd"),
    ("os/dtb", "", "path", "device tree"),
    ("os/shim", "", "path", "shim"),
    ("os/loader", "", "path", "firmware"),
    ("os/nvram", "", "path", NVRAM),
    ("os/nvram/source", "file", "path", NVRAM),
    ("os/nvram", "template", "path", TEMPLATE),
    ("os/nvram/source", "dev", "path", "NVRAM device"),
    ("os/acpi/table", "", "path", "ACPI table"),
    ("sysinfo/entry", "file", "path", "fw_cfg file"),
    ("commandline/arg", "file", "path", "QEMU argument"),
    ("devices/emulator", "", "program", "emulator"),
    ("devices/disk/source/config", "file", "path", "storage configuration"),
    ("devices/disk/source/identity", "keyfile", "path", "ssh key"),
    ("devices/disk/source/knownHosts", "path", "path", "list of host keys"),
    ("devices/disk/source/host", "socket", "socket", "socket"),
    ("devices/filesystem[@type='mount']/source", "dir", "path", "shared directory"),
    ("devices/filesystem/source", "file", "path", "file system"),
    ("devices/filesystem/source", "dev", "path", "file system"),
    ("devices/filesystem/source", "socket", "socket", "virtiofs socket"),
    ("devices/filesystem/binary", "path", "program", "virtiofs daemon"),
    ("devices/*/rom", "file", "path", "ROM"),
    ("devices/hostdev/source/block", "", "path", "device"),
    ("devices/hostdev/source/char", "", "path", "device"),
    ("devices/hostdev[@type='mdev']/source/address", "uuid", "mdev", "mediated device"),
    ("devices/interface[@type='bridge']/source", "bridge", "interface", "bridge"),
    ("devices/interface[@type='direct']/source", "dev", "interface", "interface"),
    ("devices/interface[@type='vdpa']/source", "dev", "path", "device"),
    ("devices/interface/target[@managed='no']", "dev", "interface", "interface"),
    ("devices/interface/script", "path", "program", "interface script"),
    ("devices/interface/backend", "tap", "path", "device"),
    ("devices/interface/filterref", "filter", "filter", "network filter"),
    ("devices/input/source", "dev", "path", "input device"),
    ("devices/input/source", "evdev", "path", "input device"),
    ("devices/*[@type='dev']/source", "path", "path", "device"),
    ("devices/rng/backend[@model='random']", "", "path", "source of entropy"),
    ("devices/tpm/backend/device", "path", "path", "TPM"),
    ("devices/graphics/gl", "rendernode", "path", "render node"),
    ("devices/video/model/acceleration", "rendernode", "path", "render node"),
    ("devices/memory/source/path", "", "path", MEMORY),
    ("devices/shmem/server", "path", "socket", "socket"),
    ("devices/smartcard/database", "", "path", "certificate database"),
    (".//secret", "uuid", "secret", "secret"),
    (".//secret", "usage", "secret", "secret"),
)
_IMPLIED: tuple[tuple[str, Kind, str, str], ...] = (
    (".[@type='kvm']", "path", "/dev/kvm", "device"),
    ("devices/tpm/backend[@type='emulator']", "program", "swtpm", "TPM emulator"),
    ("devices/interface/backend[@type='passt']", "program", "passt", "program"),
)
_WRITTEN = (
    ("devices/*/log", "file"),
    ("devices/*[@type='file']/source", "path"),
    ("devices/*/source[@mode='bind']", "path"),
    ("devices/*/source[@mode='server']", "path"),
    ("devices/graphics/listen", "socket"),
)
"""XPaths and attributes of files that a start creates in a directory that must exist."""
_LIBVIRT_DIRECTORIES = (
    "/var/lib/libvirt/qemu/",
    "/run/libvirt/",
    "/var/run/libvirt/",
    "/var/log/libvirt/",
)
_QEMU = "{http://libvirt.org/schemas/domain/qemu/1.0}"
_READ_BY_QEMU = re.compile(r"(?:^-(?:drive|fw_cfg|acpitable)\b.*?\bfile|,romfile|,evdev)=(/[^,]+)")
_PARTS = {
    "domain": ("uuid", "os", "sysinfo", "devices"),
    "network": ("name", "forward", "bridge"),
}
_TEXTS = {"uuid", "name", "init"} | {
    where.rpartition("/")[2].partition("[")[0] for where, key, _, _ in _NAMED if not key
}
_KEYS = {key for _, key, _, _ in _NAMED} | {
    *("type", "mode", "model", "managed", "enabled", "startupPolicy", "machine", "arch", "id"),
    *("domain", "bus", "slot", "function", "device", "port", "target", "unit", "address"),
    "network",
}
_DOCUMENT = re.compile(r"^<(domain|network)[ >].*?^</\1>", re.MULTILINE | re.DOTALL)


@dataclass(frozen=True, slots=True)
class LibvirtResourceReference:
    """A host resource, such as an image or a bridge, that a domain's XML refers to.

    Whether it exists on the host is checked later; ``asked`` has further arguments for that check.
    """

    kind: Kind
    name: str
    role: str
    of_drive: bool = False
    asked: tuple[str, ...] = ()


def parse_xml_documents(lines: Iterable[str]) -> list[Element]:
    """Parse the XML of the domains and networks that virsh printed. Raises ``ValueError``."""
    try:
        # Each begins with its root element, so none can declare an entity.
        return [fromstring(it[0]) for it in _DOCUMENT.finditer("\n".join(lines))]  # noqa: S314
    except ParseError as error:
        raise UnexpectedOutputError(f"XML: {error}") from error


def strip_definitions(lines: Iterable[str]) -> tuple[str, ...]:
    """Strip XML definitions down to the parts that are needed. Raises ``ValueError``.

    Descriptions, metadata, command lines and variables may hold passwords.
    """
    kept: list[str] = []
    for root in parse_xml_documents(lines):
        words = [it.get("value", "") for it in root.iterfind(f"{_QEMU}commandline/{_QEMU}arg")]
        root[:] = [it for it in root if it.tag in _PARTS[root.tag]]
        for pair in pairwise(words):
            for path in _READ_BY_QEMU.findall(" ".join(pair)) if pair[0][:1] == "-" else ():
                SubElement(SubElement(root, "commandline"), "arg", file=path)
        for key in root.iterfind("devices/tpm/backend/encryption[@secret]"):
            SubElement(key, "secret", uuid=key.attrib["secret"])
        _strip_element(root)
        indent(root)
        kept += tostring(root, "unicode").splitlines()
    return tuple(kept)


def _strip_element(element: Element) -> None:
    if element.tag not in ("bridge", "adapter"):
        element.attrib = {key: it for key, it in element.items() if key in _KEYS}
    element.text = (element.text or "").strip() if element.tag in _TEXTS else ""
    for child in element:
        _strip_element(child)
    element[:] = [
        it
        for it in element
        if (it.attrib or it.text or len(it) or it.tag == "backingStore")
        and it.tag not in ("controller", "mac")
        and (it.tag != "address" or element.tag == "source")
    ]


def required_resources(
    domain: Element, networks: Iterable[Element], volumes: Mapping[str, str]
) -> Iterator[LibvirtResourceReference]:
    """Yield every host resource that a domain needs in order to start.

    ``volumes`` maps the targets of its drives to their paths. Raises ``ValueError`` for an invalid
    number.
    """
    for disk in domain.iterfind("devices/disk"):
        yield from _image_needs(disk, volumes)
    for where, key, kind, role in _NAMED:
        for element in domain.iterfind(where):
            name = element.get(key, "") if key else (element.text or "").strip()
            if role == MEMORY and not name.startswith(("/dev/dax", "/dev/pmem")):
                name = dirname(name)  # QEMU creates the file if it is missing
            # QEMU looks up a firmware or ROM without a path in its own directories.
            if name and (kind not in ("path", "socket") or name.startswith("/")):
                yield LibvirtResourceReference(kind, name, role)
    for where, kind, name, role in _IMPLIED:
        if domain.find(where) is not None:
            yield LibvirtResourceReference(kind, name, role)
    yield from _machine_and_init_needs(domain)
    yield from _channel_needs(domain)
    yield from _host_device_needs(domain)
    used = {it.get("network") for it in domain.iterfind("devices/interface/source")}
    for network in networks:
        if network.findtext("name") in used and not bridge_created_by(network):
            yield from _uplink_needs(network)


def bridge_created_by(network: Element) -> str:
    """Return the bridge that a network creates itself; empty if it uses host interfaces."""
    makes = _attribute(network, "forward", "mode") in ("", "nat", "route", "open")
    return _attribute(network, "bridge", "name") if makes else ""


def _uplink_needs(network: Element) -> Iterator[LibvirtResourceReference]:
    if bridge := _attribute(network, "bridge", "name"):
        yield LibvirtResourceReference("interface", bridge, "bridge")
    for card in network.findall("forward/pf") or network.findall("forward/interface"):
        yield LibvirtResourceReference("interface", card.get("dev", ""), "interface")


def _attribute(element: Element, where: str, key: str) -> str:
    found = element.find(where)
    return "" if found is None else found.get(key, "")


def _image_needs(disk: Element, volumes: Mapping[str, str]) -> Iterator[LibvirtResourceReference]:
    """Yield the image files that a domain's disk needs.

    The XML may not list the whole backing chain. Unless it ends with an empty ``<backingStore/>``,
    the last image's header is consulted for the next file.
    """
    if _attribute(disk, "source", "startupPolicy") == "optional":
        return
    for layer in (disk, *disk.iter("backingStore"), *disk.iter("dataStore")):
        path = "".join(_attribute(layer, "source", key) for key in ("file", "dev", "dir"))
        if layer is disk and disk.get("type") == "volume":
            path = volumes.get(_attribute(disk, "target", "dev"), "")
        form = _attribute(layer, "driver" if layer is disk else "format", "type")
        goes_on = form in ("qcow", "qcow2") and layer.find("backingStore") is None
        role = {"disk": "image", "dataStore": "data file"}.get(layer.tag, "backing file")
        if path.startswith("/"):
            yield LibvirtResourceReference(
                "path", path, role, of_drive=True, asked=("chain",) if goes_on else ()
            )


def _machine_and_init_needs(domain: Element) -> Iterator[LibvirtResourceReference]:
    machine, emulator = (
        _attribute(domain, "os/type", "machine"),
        domain.findtext("devices/emulator"),
    )
    if machine and emulator:
        asked = (emulator, _attribute(domain, "os/type", "arch"), domain.get("type", ""))
        yield LibvirtResourceReference("machine", machine, "machine type", asked=asked)
    init = domain.findtext("os/init") or ""
    covered = (it.get("dir", "").rstrip("/") for it in domain.iterfind("devices/filesystem/target"))
    if init and not any(f"{init}/".startswith(f"{it}/") for it in covered):
        yield LibvirtResourceReference("program", init, "init program")


def _channel_needs(domain: Element) -> Iterator[LibvirtResourceReference]:
    for where, key in _WRITTEN:
        for path in (it.get(key, "") for it in domain.iterfind(where)):
            if path.startswith("/") and not path.startswith(_LIBVIRT_DIRECTORIES):
                yield LibvirtResourceReference("path", dirname(path), "output directory")
    ends = [it for it in domain.iter("source") if it.get("mode") in ("connect", "client")]
    for end in (*ends, *domain.iterfind("devices/disk[@type='vhostuser']/source")):
        if end.get("path", "").startswith("/") and _attribute(end, "reconnect", "enabled") != "yes":
            yield LibvirtResourceReference("socket", end.get("path", ""), "socket")
    for listen in domain.iterfind("devices/graphics/listen[@type='address']"):
        address = listen.get("address", "")
        if is_ip_address(address) and not re.match(r"127\.|0\.|::[01]?$", address):
            yield LibvirtResourceReference("address", address, "display address")


def _host_device_needs(domain: Element) -> Iterator[LibvirtResourceReference]:
    cards = domain.iterfind("devices/interface[@type='hostdev']")
    for device in (*domain.iterfind("devices/hostdev"), *cards):
        kind = _attribute(device, "source/address", "type") or device.get("type")
        address = device.find("source/address")
        at = {} if address is None else address.attrib
        if kind == "pci":
            numbers = (int(at.get(key, "0"), 0) for key in ("domain", "bus", "slot", "function"))
            name = "{:04x}:{:02x}:{:02x}.{:x}".format(*numbers)
            yield LibvirtResourceReference(
                "pci", name, "PCI device", asked=(device.get("managed", "no"),)
            )
        elif kind == "usb" and _attribute(device, "source", "startupPolicy") != "optional":
            ids = (_attribute(device, f"source/{it}", "id")[2:] for it in ("vendor", "product"))
            place = " ".join(f"{key} {at[key]}" for key in ("bus", "device", "port") if key in at)
            model = ":".join(filter(None, ids))
            name = f"{model} at {place}".strip() if place else model
            yield LibvirtResourceReference("usb", name, "USB device", asked=(model, place))
        elif kind == "scsi" and (adapter := _attribute(device, "source/adapter", "name")):
            unit = ":".join(at.get(key, "0") for key in ("bus", "target", "unit"))
            path = f"/sys/bus/scsi/devices/{adapter.removeprefix('scsi_host')}:{unit}"
            yield LibvirtResourceReference("path", path, "SCSI device")


# --- Checking the host for those resources

_SH = ShellScriptFile(__file__)
DEEPEST = 200
"""The maximum depth of a backing chain, which is libvirt's own limit."""
STATES: Mapping[str, tuple[bool | None, str]] = {
    "there": (True, ""),
    "volatile": (True, ""),
    "missing": (False, ""),
    "hidden": (None, "is in a directory that this user cannot read"),
    "noexec": (False, "is not executable"),
    "noiommu": (False, "is in no IOMMU group"),
    "unbound": (False, "is not bound to vfio-pci"),
    "several": (False, "matches more than one device"),
    "novalue": (False, "has no value"),
    "unsupported": (False, "is not supported by the installed QEMU"),
}
_VIRTUAL_FUNCTIONS = (
    *("sriov_numvfs", "max_vfs", "num_vfs", "total-vfs", "virtual-function-count"),
    "SR-IOVVirtualFunctions",
)
_ASKED_OF_LIBVIRT = ("secret", "filter", "machine")


def need_sections(
    named: Iterable[LibvirtResourceReference], connection: LibvirtConnection
) -> tuple[ScriptSection, ...]:
    """Build the script sections that check the host for each of these resources once."""
    calls = {shlex.join((it.kind, it.name, *it.asked)): it for it in named}
    of_libvirt = [call for call, it in calls.items() if it.kind in _ASKED_OF_LIBVIRT]
    of_host = [call for call, it in calls.items() if it.kind not in _ASKED_OF_LIBVIRT]
    words = sorted({word for it in calls.values() for word in _search_terms(it)})
    virsh = (connection.has_started, _SH("say"), _SH("of_libvirt", VIRSH=connection.virsh))
    host = (HIDDEN, _SH("say"), _SH("of_host", DEEPEST=DEEPEST))
    makers = _SH("say") + _SH("makers", WORDS=shlex.join(words))
    return (
        shell_section("need_makers", 6, makers if words else ":"),
        shell_section("needs", 10, "\n".join([*host, *of_host, ":"])),
        shell_section(
            "needs_in_libvirt", 10, "\n".join([*virsh, *of_libvirt, ":"]) if of_libvirt else ":"
        ),
    )


def _search_terms(item: LibvirtResourceReference) -> tuple[str, ...]:
    """Return the strings to search for in boot scripts, to find one that creates this resource.

    They allow for a variable in part of a path, as in ``/run/guests/$1``.
    """
    if item.kind == "pci":
        return (*_VIRTUAL_FUNCTIONS, item.name, item.name.removeprefix("0000:"))
    if item.kind == "path":
        above = (f"{it}/$" for it in PurePosixPath(item.name).parents[:-1])
        return (item.name, re.sub(r"^(/var)?/run/", "RuntimeDirectory=", item.name), *above)
    return (item.name,) if item.kind in ("interface", "mdev", "secret", "socket") else ()


@dataclass(frozen=True, slots=True)
class LibvirtResourceResults:
    """The results of checking on the host whether the domains' resources exist.

    ``rows`` maps each resource's kind and name to its state and real path. ``bridges`` maps each
    bridge that a libvirt network creates to that network.
    """

    rows: Mapping[tuple[str, str], list[tuple[str, str]]]
    bridges: Mapping[str, str]

    @classmethod
    def parse(cls, lines: Iterable[str], bridges: Mapping[str, str]) -> LibvirtResourceResults:
        """Parse the output of ``need_sections``."""
        rows: dict[tuple[str, str], list[tuple[str, str]]] = {}
        for line in lines:
            kind, name, state, real, *_ = (*line.split("\t"), "", "", "")
            rows.setdefault((kind, name), []).append((state, real))
        return cls(rows, bridges)

    def resource_states(
        self, domain: str, named: Iterable[LibvirtResourceReference]
    ) -> list[LibvirtDomainRequirement]:
        """Return the state of one domain's resources, including its images' backing files."""
        found = [
            need for item in dict.fromkeys(named) for need in self._with_backing_chain(domain, item)
        ]
        nvram = next((it for it in found if it.role == NVRAM), None)
        template = next((it for it in found if it.role == TEMPLATE), None)
        if nvram is None:
            return found
        # libvirt recreates a missing NVRAM file from a template, which it may find by itself.
        rest = [it for it in found if it not in (nvram, template)]
        if nvram.exists or (nvram.exists is None and not (template and template.exists)):
            return [*rest, nvram]
        lost = {"exists": None, "why": "is missing, and the domain names no template for it"}
        return [*rest, template or nvram.model_copy(update=lost)]

    def _with_backing_chain(
        self, domain: str, item: LibvirtResourceReference
    ) -> Iterator[LibvirtDomainRequirement]:
        yield self._resolve_need(domain, item)
        for _ in range(DEEPEST + 1 if item.of_drive and item.asked else 0):
            if ("unread", item.name) in self.rows:
                unread = {"role": "header of", "exists": None, "why": "cannot be read"}
                yield self._resolve_need(domain, item).model_copy(update=unread)
                return
            for path, _real in self.rows.get(("data", item.name), [])[:1]:
                yield self._resolve_need(
                    domain, LibvirtResourceReference("path", path, "data file", of_drive=True)
                )
            if ("backing", item.name) not in self.rows:
                return
            path = self.rows["backing", item.name][0][0]
            item = LibvirtResourceReference("path", path, "backing file", of_drive=True)
            yield self._resolve_need(domain, item)

    def _resolve_need(
        self, domain: str, item: LibvirtResourceReference
    ) -> LibvirtDomainRequirement:
        key = f"{item.name} {item.asked[0]}" if item.kind == "machine" else item.name
        state, real = self.rows.get((item.kind, key), [("", "")])[0]
        there, why = STATES.get(state, (None, "could not be checked"))
        signs = _search_terms(item)
        if item.kind == "pci":
            # A hook that names a device may bind it to a driver, but does not create it.
            signs = tuple(it for it in signs if (it in _VIRTUAL_FUNCTIONS) != (state == "unbound"))
        files = {row for word in signs for row in self.rows.get(("named", word), ())}
        return LibvirtDomainRequirement(
            domain=domain,
            kind=item.kind,
            name=item.name,
            role=item.role,
            of_drive=item.of_drive,
            exists=there,
            why=why,
            real=real or (item.name if item.name.startswith("/") and item.kind != "secret" else ""),
            volatile=state == "volatile" or real.startswith(("/dev/loop", "/dev/nbd")),
            named_in=tuple(sorted({file for file, _ in files})),
            made_in=tuple(sorted(file for file, does in files if does == "makes")),
            network=self.bridges.get(item.name, "") if item.kind == "interface" else "",
        )
