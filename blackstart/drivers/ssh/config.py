"""Resolve a host as OpenSSH does, by asking ``ssh -G``.

Only hosts on the command line are resolved this way. An inventory holds the result, so that a drill
does not depend on a file that can change unnoticed.
"""

import os
import pwd
import re
import shlex
import shutil
import socket
import subprocess
from collections import defaultdict
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from functools import cache
from pathlib import Path
from urllib.parse import unquote, urlsplit

from blackstart.errors import UsageError
from blackstart.pace import paced
from blackstart.runtime.failures import describe_failure

TIMEOUT_S = paced(10.0)
"""The timeout of ``ssh -G``, which may run ``Match exec`` commands and query DNS."""
MOST_JUMPS = 8
_Options = Mapping[str, list[str]]


@dataclass(frozen=True, slots=True)
class SshHostConfig:
    """The settings that ``ssh`` would use for one host.

    ``identity_files`` and ``known_hosts`` are empty if OpenSSH's defaults apply. ``jumps`` are the
    jump hosts, nearest first. A ``ProxyCommand`` is understood only if it names a jump host;
    blackstart never runs one.
    """

    hostname: str
    user: str
    port: int = 22
    identity_files: tuple[Path, ...] = ()
    identities_only: bool = False
    agent: Path | None = None
    known_hosts: tuple[Path, ...] = ()
    host_key_alias: str | None = None
    jumps: tuple[SshHostConfig, ...] = ()
    has_proxy_command: bool = False


def resolve(host: str, user: str = "", port: int | None = None) -> SshHostConfig | None:
    """Return the settings for ``ssh [-l user] [-p port] host``; ``None`` without an ssh client.

    Raises ``UsageError`` if ssh rejects its configuration.
    """
    return _resolve(host, user, port, MOST_JUMPS) if shutil.which("ssh") else None


def _resolve(host: str, user: str, port: int | None, jumps_left: int | None) -> SshHostConfig:
    """Read a host's settings from ``ssh -G``; skip jump hosts if ``jumps_left`` is ``None``."""
    login = [*(["-l", user] if user else []), *(["-p", str(port)] if port else [])]
    options = _run_ssh_g(*_config_file_arguments(), *login, "--", host)
    config = SshHostConfig(options["hostname"][0], options["user"][0], int(options["port"][0]))
    config = replace(config, host_key_alias=next(iter(options["hostkeyalias"]), None))
    changed = {
        key: values for key, values in options.items() if values != _default_options().get(key)
    }
    known = changed.get("userknownhostsfile", [""])[0]
    agent = next(iter(options["identityagent"]), "none")
    agent = os.environ.get(agent[1:], "none") if re.fullmatch(r"\$\w+", agent) else agent
    config = replace(
        config,
        identity_files=tuple(
            _expand_path(it, host, config) for it in changed.get("identityfile", ())
        ),
        identities_only=options["identitiesonly"] == ["yes"],
        agent=None if agent in ("none", "SSH_AUTH_SOCK") else _expand_path(agent, host, config),
        # ssh prints the names unquoted, so only a space before a new path separates two.
        known_hosts=tuple(
            _expand_path(it, host, config) for it in re.split(r" (?=[/~])", known) if it
        ),
    )
    if jumps_left is None:
        return config
    hops = [hop for line in options["proxyjump"] for hop in line.split(",")]
    hops += map(_jump_host_of_proxy_command, options["proxycommand"])
    if "" in hops:
        return replace(config, has_proxy_command=True)
    return replace(config, jumps=tuple(_resolve_jump_hosts(host, hops, jumps_left)))


def _resolve_jump_hosts(host: str, hops: list[str], jumps_left: int) -> Iterator[SshHostConfig]:
    if hops and not jumps_left:
        raise UsageError(f"{host}: its jump hosts form a loop; correct ProxyJump in ~/.ssh/config")
    for number, hop in enumerate(hops):
        parts = urlsplit(hop if hop.startswith("ssh://") else f"ssh://{hop}")
        # Not parts.hostname: that is in lower case, and `Host` patterns are case-sensitive.
        name = re.sub(r":\d+$", "", parts.netloc.rpartition("@")[2]).strip("[]")
        # Only the first hop uses its own ProxyJump (ssh_config(5)).
        left = None if number else jumps_left - 1
        config = _resolve(name, unquote(parts.username or ""), parts.port, left)
        yield from config.jumps
        yield replace(config, jumps=())


def _jump_host_of_proxy_command(command: str) -> str:
    """Return the jump host of ``ssh -W %h:%p JUMP``, the older form of ProxyJump; else ``""``."""
    try:
        words = [it for it in shlex.split(command) if it not in ("exec", "-q", "-T", "-x", "-a")]
    except ValueError:
        words = []
    match words:
        case [program, "-W", "%h:%p" | "[%h]:%p", jump] | [
            program,
            jump,
            "-W",
            "%h:%p" | "[%h]:%p",
        ] if Path(program).name == "ssh":
            return jump
    return ""


def _config_file_arguments() -> list[str]:
    """Prefer the file below ``$HOME``; ssh itself goes by the home directory in passwd."""
    file = Path.home() / ".ssh/config"
    try:
        usual = Path(pwd.getpwuid(os.getuid()).pw_dir) == Path.home()
    except KeyError:
        usual = False
    return ["-F", str(file)] if not usual and os.path.isfile(file) else []  # noqa: PTH113


@cache
def _default_options() -> _Options:
    return dict(_run_ssh_g("-F", os.devnull, "--", "host"))


def _run_ssh_g(*arguments: str) -> _Options:
    try:
        done = subprocess.run(
            ["ssh", "-G", "-T", *arguments],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            errors="replace",
            timeout=TIMEOUT_S,
            check=False,
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        raise UsageError(f"`ssh -G {arguments[-1]}` failed: {error}") from None
    options: defaultdict[str, list[str]] = defaultdict(list)
    for line in done.stdout.splitlines():
        key, _, value = line.partition(" ")
        options[key].append(value)
    if done.returncode or not options["hostname"]:
        reason = describe_failure(done.returncode, done.stderr)
        raise UsageError(f"`ssh -G {arguments[-1]}` failed: {reason}")
    return options


def _expand_path(text: str, host: str, config: SshHostConfig) -> Path:
    """Expand ``~``, ``${NAME}`` and the tokens of ssh_config(5) in a file name."""
    tokens = {
        "%": "%",
        "d": str(Path.home()),
        "h": config.hostname,
        "i": str(os.getuid()),
        "k": config.host_key_alias or host,
        "L": socket.gethostname().partition(".")[0],
        "l": socket.gethostname(),
        "n": host,
        "p": str(config.port),
        "r": config.user,
        "u": _default_options()["user"][0],
    }
    text = re.sub(r"%(.)", lambda it: tokens.get(it[1], it[0]), text)
    return Path(os.path.expanduser(os.path.expandvars(text))).absolute()  # noqa: PTH111
