"""Predict whether paths in /run, /tmp and /dev/shm that services need are recreated at boot."""

import posixpath
import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from itertools import takewhile
from typing import Literal

from blackstart.checking import value_of
from blackstart.checking.docker import BOOT_RESTART_POLICIES, ENGINES
from blackstart.model.hosts import fstab
from blackstart.model.hosts.boot import HostBootFacts, VolatilePathUse
from blackstart.model.hosts.docker import DockerContainer
from blackstart.model.hosts.units import (
    CUSTOM_UNIT_DIRECTORIES,
    LoadedSystemdUnit,
    expand_unit_specifiers,
    has_started_around_target_time,
    units_ordered_before,
)

Order = Literal["early", "late", "unknown"]
VOLATILE_DIRECTORIES = ("/run", "/tmp", "/dev/shm")  # noqa: S108 - no file is made here
_SYSTEM_PATHS = re.compile(
    r"/run/(systemd|udev|dbus|log|lock|shm|mount|utmp|user(/\d+)?$|user/\d+/(bus|podman)|netns"
    r"|docker|containerd|podman|crio|k3s|flannel|calico|cilium|libvirt|lxc|lxcfs|NetworkManager"
    r"|resolvconf|network|cloud-init|metadata|credentials|initramfs|media|snapd|reboot-required"
    r"|current-system|booted-system|wrappers|opengl-driver|agenix|nvidia|screen)([/.]|$)"
)
"""Paths that system programs create early in the boot without declaring them in a unit."""
_SANDBOX = (
    *("ReadWritePaths", "ReadWriteDirectories", "ReadOnlyPaths", "ReadOnlyDirectories"),
    *("InaccessiblePaths", "ExecPaths", "NoExecPaths"),
)
"""Settings that do not apply to a command with the prefix ``+`` (systemd.service(5))."""
_DIRECTORIES = ("WorkingDirectory", *_SANDBOX)
_FILES = ("EnvironmentFile", "LoadCredential", "ConditionPathExists", "AssertPathExists")
_TESTED = ("ConditionPathIsDirectory", "AssertPathIsDirectory")
_BOUND = ("BindPaths", "BindReadOnlyPaths")
_OUTPUTS = ("StandardOutput", "StandardError")
_NEEDS = (*_DIRECTORIES, *_FILES, *_TESTED, *_BOUND, *_OUTPUTS)
_SECRET = re.compile(r"secret|token|passw|cred|(\b|_)(keys?|certs?|tls|ssl|env|conf(ig)?)(\b|_)")
_AGENT = re.compile(r"secret|token|cred|vault\b|bao|sops|agenix|infisical|decrypt|unseal|template")
_SECRETS = re.compile(r"secret|credential|(\b|_)(tokens|creds|keys|certs|tls)\b")
_SOCKET = re.compile(r"sock(et)?$|\.s\.PGSQL")
_MADE_ON_USE = re.compile(r"cache|transcod|pulse|pipewire|wayland|x11|xauth|\.(lock|pid|log)$")


def _is_within(path: str, directory: str) -> bool:
    return f"{path}/".startswith(f"{directory}/")


def _program_directory(path: str) -> str:
    """Return the program's top directory for a path, such as ``/run/web`` for ``/run/web/a/b``."""
    root = next((it for it in VOLATILE_DIRECTORIES if _is_within(path, it)), None)
    if root is None or root == path:
        return posixpath.dirname(path) if root is None else path
    return f"{root}/{path.removeprefix(root).split('/')[1]}"


def _is_named_after(unit: LoadedSystemdUnit, path: str) -> bool:
    """Return whether a path is named after the unit, as ``/run/tailscale`` is after tailscaled."""
    name, word = (
        unit.name.rpartition(".")[0],
        posixpath.basename(_program_directory(path)).partition(".")[0],
    )
    names = {name, *re.split("[-_@]", name)}
    return word.removesuffix("d") in {it.removesuffix("d") for it in names}


def _effective_unit_settings(
    unit: LoadedSystemdUnit, facts: HostBootFacts
) -> list[VolatilePathUse]:
    """Return the unit's effective settings after drop-ins, with its instance name expanded."""
    names = (unit.name, re.sub("@.*[.]", "@.", unit.name))
    every = value_of(facts.volatile_path_uses)
    overrides = [it for it in every if any(f"/{name}.d/" in it.file for name in names)]
    files = {it.file for it in every if posixpath.basename(it.file) in names}
    packaged = {it for it in files if not it.startswith(CUSTOM_UNIT_DIRECTORIES)}
    if files - packaged or unit.file.startswith(CUSTOM_UNIT_DIRECTORIES):
        files -= packaged
    uses: list[VolatilePathUse] = []
    for use in (*(it for it in every if it.file in files), *overrides):
        if "reset" in use.flags or use.key in ("WorkingDirectory", "User", "PIDFile"):
            uses = [it for it in uses if it.key != use.key]
        if "reset" not in use.flags:
            paths = tuple(expand_unit_specifiers(path, unit.name) for path in use.paths)
            uses.append(use.model_copy(update={"paths": paths}))
    return uses


def _is_created_by_tmpfiles(path: str, facts: HostBootFacts) -> bool:
    """Return whether a tmpfiles.d entry creates the path at boot.

    Entries that create something inside it count, as do those that link or copy a parent.
    """
    return any(
        (kind in "dDvqQfFpLC" and _is_within(made, path))
        or (kind in "LC" and _is_within(path, made))
        for use in value_of(facts.volatile_path_uses)
        if use.key == "tmpfiles"
        for kind in use.flags[:1]
        for made in use.paths
    )


def _may_write_path(uses: Iterable[VolatilePathUse], path: str) -> bool:
    """Return whether these unit settings or scripts may write to the path's directory.

    Any mention of the directory counts, except in a setting that only requires it to exist.
    """
    return any(
        _program_directory(it) == _program_directory(path)
        for use in uses
        if use.key not in _NEEDS
        for it in use.paths
    )


def _services_started_at_boot(facts: HostBootFacts) -> list[LoadedSystemdUnit]:
    """Return the services and sockets that start at boot."""
    return [
        unit
        for unit in value_of(facts.units)
        if unit.name.endswith((".service", ".socket"))
        and (unit.wanted_by or unit.triggered_by or unit.enabled == "enabled")
    ]


def _came_up_at_boot(unit: LoadedSystemdUnit, facts: HostBootFacts) -> bool:
    target = next((it for it in value_of(facts.units) if it.name == "multi-user.target"), None)
    return target is not None and (
        0 < unit.since_s <= target.since_s or has_started_around_target_time(unit, target)
    )


def is_created_at_boot(path: str, unit: LoadedSystemdUnit, facts: HostBootFacts) -> bool:
    """Return whether anything creates the path at boot, not counting the unit's own commands."""
    if (
        path in VOLATILE_DIRECTORIES
        or _SYSTEM_PATHS.match(path)
        or _is_created_by_tmpfiles(path, facts)
    ):
        return True
    own = [
        it
        for use in _effective_unit_settings(unit, facts)
        if use.key == "RuntimeDirectory"
        for it in use.paths
    ]
    mounts = [it.path for it in value_of(facts.fstab) if fstab.is_mounted_automatically(it)]
    mounts += [it.where for it in value_of(facts.units) if it.where and it.wanted_by]
    scripts = [
        it
        for it in value_of(facts.volatile_path_uses)
        if it.key == "script" and "/systemd/" not in it.file
    ]
    if any(_is_within(it, path) for it in (*own, *mounts)) or _may_write_path(scripts, path):
        return True
    earlier = units_ordered_before(value_of(facts.units), unit.name)
    for other in _services_started_at_boot(facts):
        if other.file == unit.file or unit.name in other.after:
            continue
        uses = _effective_unit_settings(other, facts)
        if other.name not in earlier:
            uses = [it for it in uses if _makes_directories(it)]
        if _may_write_path(uses, path) or (other.name in earlier and _is_named_after(other, path)):
            return True
    return False


def _makes_directories(use: VolatilePathUse) -> bool:
    return "mkdir" in use.flags or use.key.startswith(("RuntimeDirectory", "Listen"))


def _required_paths(uses: list[VolatilePathUse]) -> Iterator[tuple[VolatilePathUse, str]]:
    """Yield each path that must exist for a unit to start, with the setting that requires it.

    systemd opens most of these paths before it runs any of the unit's commands, even
    ``ExecStartPre=``. The directory of a socket or PID file is different: the program may create it
    itself, though in /run only if it runs as root.
    """
    keys = {use.key for use in uses if "root" in use.flags}
    user = any(use.key in ("User", "DynamicUser") and "root" not in use.flags for use in uses)
    prepared = any(key.startswith(("Exec", "PermissionsStartOnly")) for key in keys)
    for use in uses:
        for path in (
            () if "optional" in use.flags else use.paths[: 1 if use.key in _BOUND else None]
        ):
            if re.search(r"[%$*?\\]", path):
                continue
            if use.key in _OUTPUTS:
                yield use, posixpath.dirname(path)
            elif use.key in _NEEDS:
                if use.key not in _SANDBOX or not _is_created_outside_sandbox(path, uses):
                    yield use, path
            elif (
                user
                and not prepared
                and path.startswith("/run/")
                and _setting_writes_path(use, path)
            ):
                yield (
                    use,
                    _program_directory(path if "mkdir" in use.flags else posixpath.dirname(path)),
                )


def _is_created_outside_sandbox(path: str, uses: list[VolatilePathUse]) -> bool:
    """Return whether an ``ExecStartPre=`` command creates the path before the sandbox needs it.

    Only commands that run outside the unit's sandbox, ahead of all sandboxed ones, count.
    """
    all_outside = any(it.key == "PermissionsStartOnly" and "unconfined" in it.flags for it in uses)
    commands = (it for it in uses if it.key == "ExecStartPre")
    outside = [*takewhile(lambda it: all_outside or "unconfined" in it.flags, commands)]
    scripts = [it for it in uses if it.key == "script"] if outside else []
    return any(_is_within(made, path) for it in (*outside, *scripts) for made in it.paths)


def _setting_writes_path(use: VolatilePathUse, path: str) -> bool:
    if use.key in ("ExecStart", "ExecStartPre"):
        return "mkdir" in use.flags or path.endswith((".pid", ".sock", ".socket"))
    return use.key == "PIDFile"


def paths_missing_at_boot(
    unit: LoadedSystemdUnit, facts: HostBootFacts
) -> dict[str, VolatilePathUse]:
    """Map each path that a unit needs, but nothing creates at boot, to the setting that needs it.

    The result is empty for a unit that has run since the last boot, which proves that its paths
    existed then.
    """
    if _came_up_at_boot(unit, facts):
        return {}
    missing: dict[str, VolatilePathUse] = {}
    for use, path in _required_paths(_effective_unit_settings(unit, facts)):
        # A packaged server creates its own directory, which its clients then use.
        served = any(
            it.file != unit.file
            and not it.file.startswith(CUSTOM_UNIT_DIRECTORIES)
            and _is_named_after(it, path)
            for it in _services_started_at_boot(facts)
        )
        if not (served or is_created_at_boot(path, unit, facts)):
            missing.setdefault(path, use)
    return missing


def runtime_directory_doubt(path: str, unit: LoadedSystemdUnit, facts: HostBootFacts) -> str | None:
    """Return why a directory in /run may exist after a boot; an empty string if it cannot.

    The result is ``None`` if a boot creates it, or if ``paths_missing_at_boot`` reports it.
    """
    uses = _effective_unit_settings(unit, facts)
    is_configured_locally = any(
        use.file.startswith(CUSTOM_UNIT_DIRECTORIES) and _may_write_path([use], path)
        for use in uses
    )
    is_of_package = any(
        not other.file.startswith(CUSTOM_UNIT_DIRECTORIES) and _is_named_after(other, path)
        for other in (unit, *_services_started_at_boot(facts))
    )
    own_commands = (use for use in uses if use.key == "script" or "mkdir" in use.flags)
    if (
        (is_of_package and not is_configured_locally)
        or is_created_at_boot(path, unit, facts)
        or _may_write_path(own_commands, path)
        or path in paths_missing_at_boot(unit, facts)
    ):
        return None
    has_user = any(use.key == "User" and "root" not in use.flags for use in uses)
    is_unprivileged = has_user and not any("root" in use.flags for use in uses)
    return "" if is_unprivileged else "the program creates it"


def create_path_at_boot_fix(path: str, use: VolatilePathUse, unit: str) -> str:
    """Return instructions for creating this path at boot. ``unit`` must be shell-quoted."""
    if use.key in _FILES:
        return f"keep {path} on a disk, or have a unit create it before {unit} starts"
    return (
        f"add the line 'd {path} 0755 USER GROUP' to a .conf file in /etc/tmpfiles.d, with the "
        "directory's current mode and owner"
    )


@dataclass(frozen=True, slots=True)
class TmpfsContainerInput:
    """A tmpfs path that a container reads, and whether it is written before Docker starts."""

    container: str
    path: str
    order: Order
    writer: str = ""


def _classify_mounted_path(item: DockerContainer, path: str, facts: HostBootFacts) -> str:
    """Classify a bind-mounted path as a file, socket or directory, guessing by name if unknown."""
    name = posixpath.basename(path).lower()
    if kind := value_of(facts.docker).volatile.get(path):
        return kind
    if _SOCKET.search(path):
        return "socket"
    mount = any(it.target == path for it in value_of(facts.mounted))
    if mount or name.endswith(("secrets", "credentials", "creds", "certs", "keys", ".d", "tls")):
        return "directory"
    single = item.places[path].startswith("/run/secrets/") or _SECRET.search(name)
    nested = path in item.read_only and path.removeprefix("/var").count("/") > 2
    return "file" if "." in name or single or nested else "directory"


def container_inputs_from_tmpfs(
    item: DockerContainer, facts: HostBootFacts
) -> Iterator[TmpfsContainerInput]:
    """Yield the files, sockets and secret directories that a container mounts from tmpfs."""
    for source, inside in (
        item.places.items() if item.restart_policy in BOOT_RESTART_POLICIES else ()
    ):
        path = re.sub("^/var/run(?=/|$)", "/run", source)
        mount = fstab.non_root_mount_containing(value_of(facts.mounted), path)
        emptied = any(_is_within(path, root) for root in VOLATILE_DIRECTORIES)
        if mount is not None and mount.target not in VOLATILE_DIRECTORIES:
            emptied = fstab.is_in_memory(mount) and not path.startswith(("/sys/", "/var/log"))
        if not emptied or path in VOLATILE_DIRECTORIES or _SYSTEM_PATHS.match(path):
            continue
        device = path.startswith("/dev") and not path.startswith(VOLATILE_DIRECTORIES)
        kind = _classify_mounted_path(item, source, facts)
        if device or _MADE_ON_USE.search(path.lower()):
            continue
        # A container with write access to a directory may populate it for the other containers.
        filled = any(
            source in {*it.places} - {*it.read_only} for it in value_of(facts.docker).containers
        )
        if kind != "directory" or (not filled and _SECRETS.search(f"{path} {inside}".lower())):
            yield TmpfsContainerInput(
                item.name, source, *_write_order_relative_to_docker(path, kind, facts)
            )


def _likely_writer_units(path: str, facts: HostBootFacts) -> list[LoadedSystemdUnit]:
    """Return the units that probably write this path.

    These are units that mention it, else units named after it, else secret management agents.
    """
    units = _services_started_at_boot(facts)
    return (
        [it for it in units if _may_write_path(_effective_unit_settings(it, facts), path)]
        or [it for it in units if _is_named_after(it, path) and it.name not in ENGINES]
        or [it for it in units if _AGENT.search(it.name) and not it.name.startswith("systemd-")]
    )


def _write_order_relative_to_docker(
    path: str, kind: str, facts: HostBootFacts
) -> tuple[Order, str]:
    """Return whether the path is written before or after Docker starts at boot, and by what."""
    units = value_of(facts.units)
    engines = [it for it in units if it.name in ENGINES]
    earlier = {name for it in engines for name in (it.name, *units_ordered_before(units, it.name))}
    # sops-nix populates its own file system before systemd starts.
    generations = any(
        it.target == f"{_program_directory(path)}.d" for it in value_of(facts.mounted)
    )
    in_time = kind == "early" and any(_came_up_at_boot(it, facts) for it in engines)
    if in_time or generations or _is_created_by_tmpfiles(path, facts):
        return "early", "the boot"
    writers = _likely_writer_units(path, facts)
    if first := next((it for it in writers if it.name in earlier or ".socket" in it.name), None):
        return "early", first.name
    later = [it for it in _services_started_at_boot(facts) if {*it.after} & {*ENGINES}]
    if kind == "socket":
        # A daemon that starts in parallel with Docker usually listens before any container starts.
        waiting = [it.name for it in writers if it in later and _is_named_after(it, path)]
        return ("late", waiting[0]) if waiting else ("early", "")
    own = [
        it.name
        for it in _services_started_at_boot(facts)
        if it.file.startswith(CUSTOM_UNIT_DIRECTORIES) and it not in engines
    ]
    if writers:
        # A bind-mounted directory also shows files that are written into it later.
        return "early" if kind == "directory" else "late", writers[0].name
    candidates = [name for name in own if name in earlier or kind == "directory"]
    candidates += [line.where for line in value_of(facts.docker_pre_start_commands)]
    if kind == "directory":
        candidates += [
            it.file for it in value_of(facts.volatile_path_uses) if _may_write_path([it], path)
        ]
    if not candidates:
        return "late", ""
    # Docker waits for all custom units, so for the writer too, unless the host reports a late file.
    waits = {*own} <= earlier and value_of(facts.docker).volatile.get(path) != "file"
    return "early" if waits and not path.startswith(
        VOLATILE_DIRECTORIES[1:]
    ) else "unknown", ", ".join(candidates)
