"""Whether a boot makes again what services and containers have in the directories it empties."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from itertools import takewhile
from typing import Literal

from blackstart.checking import value_of
from blackstart.checking.docker import ENGINES, LASTING
from blackstart.model import mounting
from blackstart.model.host_boot import HostBootFacts, VolatileUse
from blackstart.model.host_docker import EngineContainer
from blackstart.model.host_units import OWNERS, Unit, before, came_with, expanded

Order = Literal["early", "late", "unknown"]
ROOTS = ("/run", "/tmp", "/dev/shm")  # noqa: S108 - no file is made here
_OF_THE_SYSTEM = re.compile(
    r"/run/(systemd|udev|dbus|log|lock|shm|mount|utmp|user(/\d+)?$|user/\d+/(bus|podman)|netns"
    r"|docker|containerd|podman|crio|k3s|flannel|calico|cilium|libvirt|lxc|lxcfs|NetworkManager"
    r"|resolvconf|network|cloud-init|metadata|credentials|initramfs|media|snapd|reboot-required"
    r"|current-system|booted-system|wrappers|opengl-driver|agenix|nvidia|screen)([/.]|$)"
)
"""Made early in a boot, by programs whose units do not say so."""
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


def _within(path: str, directory: str) -> bool:
    return f"{path}/".startswith(f"{directory}/")


def _top(path: str) -> str:
    """The directory of one program: ``/run/web`` for ``/run/web/a/b``."""
    root = next((it for it in ROOTS if _within(path, it)), None)
    if root is None or root == path:
        return posixpath.dirname(path) if root is None else path
    return f"{root}/{path.removeprefix(root).split('/')[1]}"


def _is_named_after(unit: Unit, path: str) -> bool:
    """Whether a path has a service's name: ``/run/tailscale`` of tailscaled."""
    name, word = unit.name.rpartition(".")[0], posixpath.basename(_top(path)).partition(".")[0]
    names = {name, *re.split("[-_@]", name)}
    return word.removesuffix("d") in {it.removesuffix("d") for it in names}


def _uses(unit: Unit, facts: HostBootFacts) -> list[VolatileUse]:
    """The lines of a unit that are in force after its overrides, with its instance filled in."""
    names = (unit.name, re.sub("@.*[.]", "@.", unit.name))
    every = value_of(facts.volatile)
    overrides = [it for it in every if any(f"/{name}.d/" in it.file for name in names)]
    files = {it.file for it in every if posixpath.basename(it.file) in names}
    packaged = {it for it in files if not it.startswith(OWNERS)}
    if files - packaged or unit.file.startswith(OWNERS):
        files -= packaged
    uses: list[VolatileUse] = []
    for use in (*(it for it in every if it.file in files), *overrides):
        if "reset" in use.flags or use.key in ("WorkingDirectory", "User", "PIDFile"):
            uses = [it for it in uses if it.key != use.key]
        if "reset" not in use.flags:
            paths = tuple(expanded(path, unit.name) for path in use.paths)
            uses.append(use.model_copy(update={"paths": paths}))
    return uses


def _by_tmpfiles(path: str, facts: HostBootFacts) -> bool:
    """Whether tmpfiles.d makes it, something in it, or a link or a copy that contains it."""
    return any(
        (kind in "dDvqQfFpLC" and _within(made, path)) or (kind in "LC" and _within(path, made))
        for use in value_of(facts.volatile)
        if use.key == "tmpfiles"
        for kind in use.flags[:1]
        for made in use.paths
    )


def _writes(uses: Iterable[VolatileUse], path: str) -> bool:
    """Whether these lines name the path's directory, other than as something that they need."""
    return any(_top(it) == _top(path) for use in uses if use.key not in _NEEDS for it in use.paths)


def _started(facts: HostBootFacts) -> list[Unit]:
    """Services and sockets that a boot starts."""
    return [
        unit
        for unit in value_of(facts.units)
        if unit.name.endswith((".service", ".socket"))
        and (unit.wanted_by or unit.triggered_by or unit.enabled == "enabled")
    ]


def _came_up_at_boot(unit: Unit, facts: HostBootFacts) -> bool:
    target = next((it for it in value_of(facts.units) if it.name == "multi-user.target"), None)
    return target is not None and (0 < unit.since_s <= target.since_s or came_with(unit, target))


def is_made(path: str, unit: Unit, facts: HostBootFacts) -> bool:
    """Whether a boot makes a directory or file without the help of this unit's commands."""
    if path in ROOTS or _OF_THE_SYSTEM.match(path) or _by_tmpfiles(path, facts):
        return True
    own = [it for use in _uses(unit, facts) if use.key == "RuntimeDirectory" for it in use.paths]
    mounts = [it.path for it in value_of(facts.fstab) if mounting.at_boot(it)]
    mounts += [it.where for it in value_of(facts.units) if it.where and it.wanted_by]
    scripts = [
        it for it in value_of(facts.volatile) if it.key == "script" and "/systemd/" not in it.file
    ]
    if any(_within(it, path) for it in (*own, *mounts)) or _writes(scripts, path):
        return True
    earlier = before(value_of(facts.units), unit.name)
    for other in _started(facts):
        if other.file == unit.file or unit.name in other.after:
            continue
        uses = _uses(other, facts)
        if other.name not in earlier:
            uses = [it for it in uses if _makes_directories(it)]
        if _writes(uses, path) or (other.name in earlier and _is_named_after(other, path)):
            return True
    return False


def _makes_directories(use: VolatileUse) -> bool:
    return "mkdir" in use.flags or use.key.startswith(("RuntimeDirectory", "Listen"))


def _needs(uses: list[VolatileUse]) -> Iterator[tuple[VolatileUse, str]]:
    """Paths without which a unit does not start.

    systemd opens most before any command, ``ExecStartPre=`` included. A program may make the
    directory of its socket or PID file itself, but in /run only as root.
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
                if use.key not in _SANDBOX or not _is_prepared(path, uses):
                    yield use, path
            elif user and not prepared and path.startswith("/run/") and _is_written(use, path):
                yield use, _top(path if "mkdir" in use.flags else posixpath.dirname(path))


def _is_prepared(path: str, uses: list[VolatileUse]) -> bool:
    """Whether a command outside the sandbox creates a path before the first command inside it."""
    all_outside = any(it.key == "PermissionsStartOnly" and "unconfined" in it.flags for it in uses)
    commands = (it for it in uses if it.key == "ExecStartPre")
    outside = [*takewhile(lambda it: all_outside or "unconfined" in it.flags, commands)]
    scripts = [it for it in uses if it.key == "script"] if outside else []
    return any(_within(made, path) for it in (*outside, *scripts) for made in it.paths)


def _is_written(use: VolatileUse, path: str) -> bool:
    if use.key in ("ExecStart", "ExecStartPre"):
        return "mkdir" in use.flags or path.endswith((".pid", ".sock", ".socket"))
    return use.key == "PIDFile"


def never_made(unit: Unit, facts: HostBootFacts) -> dict[str, VolatileUse]:
    """Paths that a unit needs and no boot makes, each with a line that needs it.

    A unit that runs since the last boot has found them.
    """
    if _came_up_at_boot(unit, facts):
        return {}
    missing: dict[str, VolatileUse] = {}
    for use, path in _needs(_uses(unit, facts)):
        # A packaged server makes its own directory, where its clients look for it.
        served = any(
            it.file != unit.file and not it.file.startswith(OWNERS) and _is_named_after(it, path)
            for it in _started(facts)
        )
        if not (served or is_made(path, unit, facts)):
            missing.setdefault(path, use)
    return missing


def making(path: str, use: VolatileUse, unit: str) -> str:
    """How a boot is made to provide this path; ``unit`` is quoted for a shell."""
    if use.key in _FILES:
        return f"keep {path} on a disk, or have a unit create it before {unit} starts"
    if path.startswith("/run/") and use.key not in (*_TESTED, *_OUTPUTS):
        return (
            f"systemctl edit {unit}, with [Service] RuntimeDirectory={path.removeprefix('/run/')} "
            "and RuntimeDirectoryPreserve=yes"
        )
    return f"add the line `d {path} 0755 USER GROUP` to a .conf file in /etc/tmpfiles.d"


@dataclass(frozen=True, slots=True)
class MountedInput:
    """A path in memory that a container reads, and when a boot writes it, compared to Docker."""

    container: str
    path: str
    order: Order
    writer: str = ""


def _kind(item: EngineContainer, path: str, facts: HostBootFacts) -> str:
    """What a mounted path is: as the host says, or by its name where that was not read."""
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


def mounted_inputs(item: EngineContainer, facts: HostBootFacts) -> Iterator[MountedInput]:
    """Files, sockets and directories of secrets that Docker mounts from memory at boot."""
    for source, inside in item.places.items() if item.restart_policy in LASTING else ():
        path = re.sub("^/var/run(?=/|$)", "/run", source)
        mount = mounting.holder(value_of(facts.mounted), path)
        emptied = any(_within(path, root) for root in ROOTS)
        if mount is not None and mount.target not in ROOTS:
            emptied = mounting.is_in_memory(mount) and not path.startswith(("/sys/", "/var/log"))
        if not emptied or path in ROOTS or _OF_THE_SYSTEM.match(path):
            continue
        device = path.startswith("/dev") and not path.startswith(ROOTS)
        kind = _kind(item, source, facts)
        if device or _MADE_ON_USE.search(path.lower()):
            continue
        # A container that can write to a directory may fill it for the others.
        filled = any(
            source in {*it.places} - {*it.read_only} for it in value_of(facts.docker).containers
        )
        if kind != "directory" or (not filled and _SECRETS.search(f"{path} {inside}".lower())):
            yield MountedInput(item.name, source, *_order(path, kind, facts))


def _writers(path: str, facts: HostBootFacts) -> list[Unit]:
    """Units that name the path; else those named after it; else agents for secrets."""
    units = _started(facts)
    return (
        [it for it in units if _writes(_uses(it, facts), path)]
        or [it for it in units if _is_named_after(it, path) and it.name not in ENGINES]
        or [it for it in units if _AGENT.search(it.name) and not it.name.startswith("systemd-")]
    )


def _order(path: str, kind: str, facts: HostBootFacts) -> tuple[Order, str]:
    """When a boot writes the path, and what does."""
    units = value_of(facts.units)
    engines = [it for it in units if it.name in ENGINES]
    earlier = {name for it in engines for name in (it.name, *before(units, it.name))}
    # sops-nix fills a file system of its own before systemd starts.
    generations = any(it.target == f"{_top(path)}.d" for it in value_of(facts.mounted))
    in_time = kind == "early" and any(_came_up_at_boot(it, facts) for it in engines)
    if in_time or generations or _by_tmpfiles(path, facts):
        return "early", "the boot"
    writers = _writers(path, facts)
    if first := next((it for it in writers if it.name in earlier or ".socket" in it.name), None):
        return "early", first.name
    later = [it for it in _started(facts) if {*it.after} & {*ENGINES}]
    if kind == "socket":
        # A daemon that starts beside Docker usually listens long before the first container.
        waiting = [it.name for it in writers if it in later and _is_named_after(it, path)]
        return ("late", waiting[0]) if waiting else ("early", "")
    own = [it.name for it in _started(facts) if it.file.startswith(OWNERS) and it not in engines]
    if writers:
        # A mounted directory shows what is written into it later.
        return "early" if kind == "directory" else "late", writers[0].name
    candidates = [name for name in own if name in earlier or kind == "directory"]
    candidates += [line.where for line in value_of(facts.engine_waits)]
    if kind == "directory":
        candidates += [it.file for it in value_of(facts.volatile) if _writes([it], path)]
    if not candidates:
        return "late", ""
    # Whichever unit of the owner writes it, Docker waits for it, unless the file says otherwise.
    waits = {*own} <= earlier and value_of(facts.docker).volatile.get(path) != "file"
    return "early" if waits and not path.startswith(ROOTS[1:]) else "unknown", ", ".join(candidates)
