"""Records for the state of a system, and the comparison of two states around an upgrade.

A *loss* is something that worked before and does not now. Much changes with every reboot without
being a loss: random ports, on-demand units and modules, and sessions. docs/upgrades.md lists the
rules.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any, Literal

from pydantic import Field

from blackstart.model.observed import Observed, Record
from blackstart.model.versions import kernel_key, series, version_key

Part = Literal["system", "packages", "modules", "units", "ports", "containers", "files"]
PARTS: Mapping[Part, str] = {
    "system": "kernel",
    "packages": "packages",
    "modules": "kernel modules",
    "units": "units",
    "ports": "listening ports",
    "containers": "containers",
    "files": "configuration files",
}
NO_SYSTEMD = "does not run systemd"
"""The marker in the error of ``units`` on such a system; saved states contain it."""
NAMED = 8
"""The maximum number of names in one line of the summary."""
YOUNG_S = 30
"""A unit or container that restarted less than this long ago may be about to crash again."""
LOOP = 5
"""The number of restarts that counts as a loop; a service waiting for another often needs a few."""
LONGEST_BOOT_S = 900
RANDOM_PORTS = 32768


class System(Record):
    """The kernel and OS release of a system.

    ``kernel`` is running and ``kernels`` are installed. A ``container`` uses its host's kernel.
    """

    kernel: str
    boot_id: str
    release: str = ""
    container: bool = False
    kernels: tuple[str, ...] = ()
    wants_reboot: bool = False


class Packages(Record):
    """Installed package versions by name; ``unfinished`` ones are unpacked or half configured."""

    versions: dict[str, str]
    unfinished: tuple[str, ...] = ()


class Module(Record):
    """A loaded kernel module.

    A ``foreign`` module was built out of tree (DKMS). A ``helper`` is a dependency of other
    modules; new kernels often rename or merge those.
    """

    foreign: bool = False
    helper: bool = False


class Modules(Record):
    """The modules of the running kernel.

    ``wanted`` are listed in modules-load.d(5), and ``available`` could be loaded (``None`` if
    unknown). ``devices`` maps each device's modalias to its driver.
    """

    loaded: dict[str, Module] = Field(default_factory=dict)
    wanted: tuple[str, ...] = ()
    built_in: tuple[str, ...] = ()
    available: tuple[str, ...] | None = None
    devices: dict[str, str] = Field(default_factory=dict)


class Unit(Record):
    """A systemd unit, as ``systemctl show`` reports it.

    ``file`` is its ``UnitFileState``, and ``age_s`` the time since it last became active. A
    ``skipped`` unit has a condition that was not met.
    """

    active: str
    sub: str
    file: str = ""
    type: str = ""
    aliases: tuple[str, ...] = ()
    triggers: tuple[str, ...] = ()
    wanted_by: tuple[str, ...] = ()
    restarts: int = 0
    age_s: int | None = None
    skipped: bool = False

    @property
    def is_up(self) -> bool:
        """Return whether the unit is active."""
        return self.active in ("active", "reloading", "refreshing")


class Units(Record):
    """The state of systemd and its units.

    ``state`` is the output of ``systemctl is-system-running``, and ``started`` distinguishes boots.
    ``units`` are the loaded units, and ``installed`` the names of all unit files.
    """

    state: str
    started: str = ""
    age_s: int = 0
    units: dict[str, Unit]
    installed: tuple[str, ...] = ()

    @property
    def triggers(self) -> dict[str, str]:
        """Map each on-demand unit to the active socket, timer or path that starts it."""
        return {it: name for name, unit in self.units.items() if unit.is_up for it in unit.triggers}

    @property
    def booting(self) -> bool:
        """Return whether the system is still booting."""
        return self.state in ("initializing", "starting")


class Listener(Record):
    """A listening port. ``loopback`` means loopback only; an unknown ``program`` or ``unit`` is
    empty.
    """

    loopback: bool = False
    program: str = ""
    unit: str = ""


class Ports(Record):
    """The listeners by port (``53/udp``), and the start of the kernel's ephemeral port range."""

    listeners: dict[str, Listener]
    random_from: int = RANDOM_PORTS


class Container(Record):
    """A Docker container; a ``temporary`` one is a command that runs in the foreground."""

    name: str
    image: str
    image_id: str
    status: str
    health: str = ""
    restarts: int = 0
    age_s: int | None = None
    temporary: bool = False


class SystemState(Record):
    """A snapshot of one system. ``files`` has a digest of each file in /etc, never its content."""

    system: Observed[System]
    packages: Observed[Packages]
    modules: Observed[Modules]
    units: Observed[Units]
    ports: Observed[Ports]
    containers: Observed[dict[str, Container]]
    files: Observed[dict[str, str]]

    @property
    def runs_systemd(self) -> bool:
        """Return false only if the system is known not to run systemd."""
        return NO_SYSTEMD not in (self.units.error or "")

    @property
    def unread(self) -> dict[Part, str]:
        """Return the parts that could not be read, each with the reason."""
        parts: dict[Part, Observed[Any]] = {part: getattr(self, part) for part in PARTS}
        return {part: str(seen.error) for part, seen in parts.items() if not seen.known}


class Problem(Record):
    """Something that stopped working in an upgrade, or that could not be compared.

    - ``fix``: a command to run on the system itself.
    - ``subject``: the affected unit, port (``53/udp``), container key or module.
    - ``looping``: it is in a restart loop, which may still end.
    """

    part: Part
    text: str
    fix: str = ""
    subject: str = Field(default="", exclude=True)
    looping: bool = Field(default=False, exclude=True)


class StateChanges(Record):
    """The differences between a system's state before and after an upgrade or reboot.

    - ``lost``: what worked before and does not now.
    - ``unread``: what could not be compared.
    - ``pending``: what is still starting, so that only a later comparison can decide.
    - ``changed``: the old and new versions of packages.
    - ``questions``: new versions of configuration files that packages left next to the old ones.
    - ``notes``: all other differences.
    - ``waiting_kernel``: a kernel that was installed but is not running yet.
    """

    added: dict[str, str] = Field(default_factory=dict)
    removed: dict[str, str] = Field(default_factory=dict)
    changed: dict[str, tuple[str, str]] = Field(default_factory=dict)
    kernel: tuple[str, str] | None = None
    waiting_kernel: str = ""
    wants_reboot: bool = False
    rebooted: bool = False
    images: dict[str, tuple[str, str]] = Field(default_factory=dict)
    files: dict[str, Literal["changed", "new", "removed"]] = Field(default_factory=dict)
    questions: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()
    lost: tuple[Problem, ...] = ()
    unread: tuple[Problem, ...] = ()
    pending: tuple[Problem, ...] = ()

    @property
    def describe_regressions(self) -> tuple[str, ...]:
        """Return a sentence for each thing that worked before and does not now."""
        return tuple(item.text for item in self.lost)

    @property
    def describe_unknowns(self) -> tuple[str, ...]:
        """Return a sentence for each thing that could not be compared or is still starting."""
        return tuple(item.text for item in (*self.unread, *self.pending))

    @property
    def has_version_changes(self) -> bool:
        """Return whether any package, the kernel or an image has changed."""
        return bool(self.added or self.removed or self.changed or self.kernel or self.images)

    def summary_lines(self, most: int | None = NAMED) -> tuple[str, ...]:
        """Summarise the changes, except losses and unknowns, with up to ``most`` names a line."""
        listed = {
            "packages upgraded": [f"{name} {a} → {b}" for name, (a, b) in self.changed.items()],
            "packages added": [f"{name} {version}" for name, version in self.added.items()],
            "packages removed": [f"{name} {version}" for name, version in self.removed.items()],
            "images": [f"{name} {a} → {b}" for name, (a, b) in self.images.items()],
        }
        for kind in ("changed", "new", "removed"):
            listed[f"files {kind}"] = [path for path, how in self.files.items() if how == kind]
        lines = [f"kernel: {self.kernel[0]} → {self.kernel[1]}"] if self.kernel else []
        if self.waiting_kernel:
            lines.append(f"kernel {self.waiting_kernel} is installed but not booted yet")
        elif self.wants_reboot:
            lines.append("a package requires a reboot")
        lines += [
            f"{what} ({len(it)}): {join_first_names(it, most)}" for what, it in listed.items() if it
        ]
        lines += [_describe_leftover_config(path) for path in self.questions[:most]]
        if rest := len(self.questions) - len(self.questions[:most]):
            lines.append(
                f"{rest} more configuration files have an old or new version saved beside them"
            )
        return (*lines, *self.notes)


def join_first_names(names: Iterable[str], most: int | None = NAMED) -> str:
    """Join the first ``most`` names, followed by "and N more" if there are others."""
    every = list(names)
    rest = len(every) - len(every[:most])
    return ", ".join(every[:most]) + (f" and {rest} more" if rest else "")


def module_name(file: str) -> str:
    """Return the name under which the kernel lists the module in this file."""
    return file.rpartition("/")[2].partition(".ko")[0].replace("-", "_")


def compare(before: SystemState, after: SystemState) -> StateChanges:
    """Compare two states: what changed, what was lost, and what could not be determined."""
    comparison = _Comparison(before, after)
    for when, state in (("before", before), ("now", after)):
        for part, why in state.unread.items():
            if when == "before" or part not in before.unread:
                text = f"the {PARTS[part]} could not be read {when}: {why}"
                comparison.unread.append(Problem(part=part, text=text))
    if before.system.value and after.system.value:
        _compare_systems(comparison, before.system.value, after.system.value)
    if before.packages.value and after.packages.value:
        _compare_packages(comparison, before.packages.value, after.packages.value)
    if before.units.value and after.units.value:
        _compare_boots(comparison, before.units.value, after.units.value)
        _compare_units(comparison, before.units.value.units, after.units.value)
    if before.ports.value and after.ports.value:
        _compare_ports(comparison, before.ports.value, after.ports.value)
    if before.modules.value and after.modules.value:
        _compare_modules(comparison, before.modules.value, after.modules.value)
    if before.containers.value is not None and after.containers.value is not None:
        _compare_containers(comparison, before.containers.value, after.containers.value)
    if before.files.value is not None and after.files.value is not None:
        _compare_files(comparison, before.files.value, after.files.value)
    return StateChanges(
        **comparison.fields,
        rebooted=comparison.rebooted,
        notes=tuple(comparison.notes),
        lost=tuple(comparison.lost),
        unread=tuple(comparison.unread),
        pending=tuple(comparison.pending),
    )


@dataclass
class _Comparison:
    """Accumulates the result of a comparison; ``fields`` are passed to ``StateChanges``."""

    before: SystemState
    after: SystemState
    fields: dict[str, Any] = field(default_factory=dict)
    notes: list[str] = field(default_factory=list)
    lost: list[Problem] = field(default_factory=list)
    unread: list[Problem] = field(default_factory=list)
    pending: list[Problem] = field(default_factory=list)

    @property
    def rebooted(self) -> bool:
        old, new = self.before.system.value, self.after.system.value
        first, second = self.before.units.value, self.after.units.value
        return bool(old and new and old.boot_id != new.boot_id) or bool(
            first and second and first.started != second.started
        )

    @property
    def booting(self) -> bool:
        units = self.after.units.value
        return units is not None and units.booting and units.age_s < LONGEST_BOOT_S

    def add_loss(self, part: Part, text: str, fix: str, subject: str = "") -> None:
        self.lost.append(Problem(part=part, text=text, fix=fix, subject=subject))

    def add_restart_loop(self, part: Part, text: str, fix: str, subject: str) -> None:
        self.lost.append(Problem(part=part, text=text, fix=fix, subject=subject, looping=True))

    def add_pending(self, part: Part, text: str, subject: str = "") -> None:
        self.pending.append(Problem(part=part, text=text, subject=subject))

    def add_missing(self, part: Part, text: str, fix: str, subject: str = "") -> None:
        """Record something as missing: a loss, or pending while the system is booting."""
        if self.booting:
            self.add_pending(part, f"{text}, but the system is still booting", subject)
        else:
            self.add_loss(part, text, fix, subject)

    def add_note(self, what: str, names: Iterable[str]) -> None:
        if text := join_first_names(names):
            self.notes.append(f"{what}: {text}")


# --- The kernel and the packages.

_PRODUCTS = ("proxmox-ve", "pve-manager", "proxmox-backup-server", "proxmox-mailgateway")
"""Packages that apt may remove to resolve a conflict, while their services keep running for now."""


def _compare_systems(comparison: _Comparison, old: System, new: System) -> None:
    if old.release != new.release:
        comparison.notes.append(f"release: {old.release} → {new.release}")
    if new.container:
        return
    if old.kernel != new.kernel:
        comparison.fields["kernel"] = (old.kernel, new.kernel)
    newest = max({*new.kernels} - {*old.kernels}, key=kernel_key, default="")
    if kernel_key(newest) > kernel_key(new.kernel):
        comparison.fields["waiting_kernel"] = newest
    comparison.fields["wants_reboot"] = new.wants_reboot


def _compare_packages(comparison: _Comparison, old: Packages, new: Packages) -> None:
    had, has = old.versions, new.versions
    comparison.fields["added"] = {name: has[name] for name in sorted(has.keys() - had)}
    comparison.fields["removed"] = {name: had[name] for name in sorted(had.keys() - has)}
    comparison.fields["changed"] = {
        name: (had[name], has[name]) for name in sorted(had.keys() & has) if had[name] != has[name]
    }
    if unfinished := [name for name in new.unfinished if name not in old.unfinished]:
        text = f"the installation of {join_first_names(unfinished)} is incomplete"
        comparison.add_loss("packages", text, "dpkg --configure -a")
    for name in _PRODUCTS:
        if name in had and name not in has:
            comparison.add_loss("packages", f"{name} has been removed", f"apt install {name}")


# --- Units.

_SESSIONS = re.compile(
    r"(user|user-runtime-dir|autovt|(serial-|container-)?getty|systemd-coredump)@.*"
    r"|console-getty\.service|run-user-\d+\.mount|(var-lib-snapd-)?snap-.*\.mount"
    # A connection's number is followed by an address or a pid, unlike in postgresql@15-main.
    r"|.*@\d+-(\d|.*:).*\.service"
)
"""Matches the units of login sessions, of single socket connections, and of snap revisions."""
_ENABLED = ("enabled", "enabled-runtime", "generated")


def _compare_boots(comparison: _Comparison, old: Units, new: Units) -> None:
    if old.booting and old.age_s < LONGEST_BOOT_S:
        text = "the earlier state was read while the system was still booting"
        comparison.unread.append(Problem(part="units", text=text))
    if comparison.booting:
        comparison.add_pending("units", "the system is still booting")
    elif new.state == "stopping":
        comparison.add_pending("units", "the system is shutting down")
    elif new.booting and not old.booting:
        text = f"the boot has not finished after {new.age_s // 60} minutes"
        comparison.add_loss("units", text, "systemctl list-jobs")
    elif new.state == "maintenance" != old.state:
        comparison.add_loss(
            "units", "the system booted into emergency mode", "journalctl -b -p err"
        )


def _started_recently(age_s: int | None) -> bool:
    return age_s is not None and age_s < YOUNG_S


def _is_looping(unit: Unit, earlier: int = 0) -> bool:
    restarts = unit.restarts - earlier
    if unit.sub.startswith("auto-restart"):
        return restarts > 1
    return restarts >= LOOP and (unit.active == "activating" or _started_recently(unit.age_s))


def _should_stay_active(name: str, units: Mapping[str, Unit]) -> bool:
    """Return whether an active unit is meant to stay active, rather than started on demand."""
    unit = units[name]
    if unit.file == "transient" or unit.type == "idle":
        return False
    if name.endswith(".mount"):
        return unit.file in _ENABLED and bool(unit.wanted_by)
    if unit.sub != "running" or not name.endswith(".service"):
        return unit.file in _ENABLED
    if unit.file in _ENABLED:
        return True
    if any(
        it.endswith(".target") or (it in units and units[it].file in _ENABLED)
        for it in unit.wanted_by
    ):
        return True
    return unit.file == "disabled" and unit.type != "dbus" and "@" not in name


def _find_renamed_unit(name: str, old: Mapping[str, Unit], new: Mapping[str, Unit]) -> Unit | None:
    """Find an old unit in the new state: by name, by alias, or with another version in its name."""
    if name in new:
        return new[name]

    def strip_version(text: str) -> str:
        return text if "@" in text else re.sub(r"[\d.]*\d", "", text)

    return next(
        (
            unit
            for other, unit in new.items()
            if name in unit.aliases
            or (other not in old and strip_version(other) == strip_version(name))
        ),
        None,
    )


def _status_command(unit: str) -> str:
    return f"systemctl status -- {shlex.quote(unit)}"


def _compare_units(comparison: _Comparison, old: Mapping[str, Unit], after: Units) -> None:
    new, triggers = after.units, after.triggers
    for name, unit in sorted(new.items()):
        was = next((old[it] for it in (name, *unit.aliases) if it in old), None)
        if not _SESSIONS.fullmatch(name) and unit.file != "transient":
            _check_unit_health(comparison, name, was, unit, triggers.get(name, ""))
    ended = []
    for name, was in sorted(old.items()):
        if not was.is_up or _is_looping(was) or _SESSIONS.fullmatch(name) or name in triggers:
            continue
        now = _find_renamed_unit(name, old, new)
        if (now and now.active != "inactive") or not _should_stay_active(name, old):
            continue
        lasting = was.sub in ("running", "mounted")
        installed = now is not None or re.sub(r"@.*\.", "@.", name) in after.installed
        retired = not installed and not comparison.fields.get("removed")
        if not lasting and (retired or (now is not None and now.skipped)):
            ended.append(name)
        elif (file := (now or was).file) not in ("disabled", "masked"):
            what = "is no longer mounted" if name.endswith(".mount") else "no longer runs"
            comparison.add_missing("units", f"{name} {what}", _status_command(name), name)
        else:
            verb = "unmask" if file == "masked" else "enable --now"
            text = f"{name} no longer runs: its unit file is {file}"
            comparison.add_missing("units", text, f"systemctl {verb} -- {shlex.quote(name)}", name)
    comparison.add_note("units that were retired or are now skipped", ended)


def _check_unit_health(
    comparison: _Comparison, name: str, was: Unit | None, unit: Unit, trigger: str
) -> None:
    """Record a unit that has failed, is in a restart loop or is starting, unless it was before."""
    if was and (was.active in ("failed", "activating") or _is_looping(was)):
        return
    earlier = (
        was.restarts if was and not comparison.rebooted and was.restarts <= unit.restarts else 0
    )
    ran = was is not None and was.is_up
    if trigger.endswith(".timer") and not ran:
        if unit.active == "failed":
            comparison.notes.append(f"the timer job {name} has failed")
    elif unit.active == "failed":
        comparison.add_loss("units", f"{name} has failed", _status_command(name), name)
    elif _is_looping(unit, earlier):
        comparison.add_restart_loop(
            "units",
            f"{name} restarts in a loop ({unit.restarts} times)",
            _status_command(name),
            name,
        )
    elif ran and unit.active in ("activating", "deactivating"):
        comparison.add_pending("units", f"{name} is still {unit.active}", name)
    elif unit.is_up and unit.restarts > earlier and _started_recently(unit.age_s):
        comparison.add_pending("units", f"{name} has just been restarted by systemd", name)


# --- Ports.

_UDP_SERVICES = frozenset(
    {53, 67, 69, 123, 137, 161, 162, 500, 514, 547, 1194, 1812, 3478, 4500, 4789, 5405, 8472}
    | {41641, 51820}  # Tailscale and WireGuard, among the random ones
)
_DHCP_CLIENTS = (68, 546)
_CONSOLES = range(5900, 6100)
"""The ports of guests' VNC consoles and forwarded X11 displays, which are assigned dynamically."""
_PICK_PORTS = re.compile(r"rpc.*|dhc.*|dnsmasq|pihole-FTL|unbound|named|pdns.*|avahi.*|kresd")
"""Programs that choose ports at random, also outside the kernel's range."""


def _is_stable_port(key: str, ports: Ports) -> bool:
    """Return whether a port is expected to listen again after a reboot."""
    number, _, protocol = key.partition("/")
    port, listener = int(number), ports.listeners[key]
    if listener.unit.startswith(("session-", "user@")):
        return False
    if listener.loopback and (not listener.unit or port in _CONSOLES):
        return False
    if protocol == "udp" and port in _UDP_SERVICES:
        return True
    if port >= RANDOM_PORTS:
        return False
    chosen = bool(listener.program) and not _PICK_PORTS.fullmatch(listener.program)
    if protocol == "tcp":
        return port < ports.random_from or chosen
    return chosen and port < ports.random_from and port not in _DHCP_CLIENTS


def _is_transient_listener(listener: Listener, units: Units | None) -> bool:
    """Return whether a port's unit is transient, or is local and started on demand (CUPS)."""
    if units is None or listener.unit not in units.units:
        return False
    on_demand = listener.unit in units.triggers or not _should_stay_active(
        listener.unit, units.units
    )
    return units.units[listener.unit].file == "transient" or (listener.loopback and on_demand)


def _format_port(key: str, listener: Listener) -> str:
    return f"{key} ({listener.program})" if listener.program else key


def _compare_ports(comparison: _Comparison, old: Ports, new: Ports) -> None:
    closed = []
    for key, was in sorted(old.listeners.items(), key=lambda item: version_key(item[0])):
        now = new.listeners.get(key)
        if now is not None and (was.loopback or not now.loopback):
            continue
        if _is_stable_port(key, old) and not _is_transient_listener(
            was, comparison.before.units.value
        ):
            what = "no longer listens" if now is None else "now listens on loopback only"
            fix = _status_command(was.unit) if was.unit.endswith(".service") else "ss -lntup"
            comparison.add_missing("ports", f"port {_format_port(key, was)} {what}", fix, key)
        elif key.endswith("/tcp") and int(key[:-4]) < RANDOM_PORTS:
            closed.append(_format_port(key, was))
    opened = [
        key for key in new.listeners if key not in old.listeners and _is_stable_port(key, new)
    ]
    opened.sort(key=version_key)
    comparison.add_note("new ports", (_format_port(key, new.listeners[key]) for key in opened))
    comparison.add_note("closed ports (temporary or loopback only)", closed)


# --- Kernel modules.

_DEVICES = re.compile(r"usb:.*|virtio:.*|pci:.*bc(01|02|03|04|12)sc.*")
"""Matches USB and virtio devices, and PCI storage, network, display, media and accelerators."""
_LENT = ("vfio-pci", "pci-stub", "usbfs")
"""Drivers that hold a device while a guest or a program uses it."""


def _kernel_series(state: SystemState) -> tuple[int, ...]:
    """Return the kernel series, within which modules stay the same.

    In Enterprise Linux, each build starts a new series.
    """
    release = state.system.value.kernel if state.system.value else ""
    return series(release, 4 if ".el" in release else 2)


def _compare_modules(comparison: _Comparison, old: Modules, new: Modules) -> None:
    same_series = _kernel_series(comparison.before) == _kernel_series(comparison.after)
    dropped = []
    for name, module in sorted(old.loaded.items()):
        if name in new.loaded or name in new.built_in:
            continue
        fix = f"modprobe {shlex.quote(name)}"
        if new.available is None and (old.available is None or not comparison.rebooted):
            continue  # there is no evidence that the module could not be loaded again
        if name in (new.available or ()):
            if name in new.wanted:
                comparison.add_missing(
                    "modules", f"module {name} is no longer loaded at boot", fix, name
                )
        elif module.foreign or name in new.wanted or (same_series and not module.helper):
            fix = (
                "dkms autoinstall"
                if module.foreign
                else "install the package that provides the module"
            )
            comparison.add_loss(
                "modules", f"module {name} is missing from the running kernel", fix, name
            )
        elif not module.helper:
            dropped.append(name)
    comparison.add_note("modules that the new kernel does not have under this name", dropped)
    for alias, driver in sorted(old.devices.items()):
        unbound = new.devices.get(alias) == "" and driver not in ("", *_LENT)
        if unbound and _DEVICES.fullmatch(alias):
            text = f"a device that used the driver {driver} now has no driver ({alias[:22]})"
            comparison.add_missing("modules", text, "journalctl -k -b -p warning")


# --- Containers and configuration files.


def _compare_containers(
    comparison: _Comparison, old: Mapping[str, Container], new: Mapping[str, Container]
) -> None:
    images = comparison.fields["images"] = {}
    for key, was in sorted(old.items()):
        now = new.get(key)
        if now is not None and now.image_id != was.image_id:
            same = was.image == now.image
            images[key] = (was.image_id, now.image_id) if same else (was.image, now.image)
        looped = was.restarts >= LOOP and _started_recently(was.age_s)
        if was.status != "running" or was.temporary or looped:
            continue
        if now is None:
            text = f"container {key} is missing{'' if new else ', or Docker is stopped'}"
            comparison.add_missing(
                "containers",
                text,
                "docker ps -a" if new else _status_command("docker.service"),
                key,
            )
        else:
            _check_container_health(comparison, key, was, now)
    started = (key for key, it in new.items() if it.status == "running" and not it.temporary)
    comparison.add_note("new containers", sorted(key for key in started if key not in old))


def _check_container_health(
    comparison: _Comparison, key: str, was: Container, now: Container
) -> None:
    fix = f"docker logs --tail 50 {shlex.quote(now.name)}"
    kept = not comparison.rebooted and was.image_id == now.image_id and was.restarts <= now.restarts
    restarts = now.restarts - (was.restarts if kept else 0)
    unsteady = now.status == "restarting" or (restarts > 0 and _started_recently(now.age_s))
    if now.status not in ("running", "restarting"):
        comparison.add_missing(
            "containers", f"container {key} no longer runs: it is {now.status}", fix, key
        )
    elif unsteady and restarts >= LOOP:
        comparison.add_restart_loop(
            "containers", f"container {key} restarts in a loop ({now.restarts} times)", fix, key
        )
    elif unsteady:
        comparison.add_pending(
            "containers", f"container {key} has just been restarted by Docker", key
        )
    elif was.health == "healthy" and now.health == "unhealthy":
        comparison.add_missing("containers", f"container {key} is unhealthy", fix, key)
    elif was.health == "healthy" and now.health == "starting":
        comparison.add_pending(
            "containers", f"container {key} has not passed its health check yet", key
        )


_OFFERED = (".dpkg-dist", ".dpkg-new", ".ucf-dist", ".ucf-new", ".rpmnew")
_SET_ASIDE = (".dpkg-old", ".dpkg-bak", ".ucf-old", ".rpmsave", ".rpmorig")


def _describe_leftover_config(path: str) -> str:
    file = path.rpartition(".")[0]
    if path.endswith(_OFFERED):
        return f"your {file} was kept; the package's new version is {path}"
    return f"{file} was replaced or removed; your version is {path}"


def _compare_files(comparison: _Comparison, old: Mapping[str, str], new: Mapping[str, str]) -> None:
    differing = sorted(path for path in {*old, *new} if old.get(path) != new.get(path))
    left_over = {path for path in differing if path.endswith((*_OFFERED, *_SET_ASIDE))}
    comparison.fields["questions"] = tuple(sorted(left_over & new.keys()))
    comparison.fields["files"] = {
        path: "new" if path not in old else "changed" if path in new else "removed"
        for path in differing
        if path not in left_over
    }
