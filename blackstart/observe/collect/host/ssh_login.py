"""Decide whether sshd would accept the current login after a restart.

This evaluates the output of ``sshd -T -C`` for the login's user and addresses, as sshd_config(5)
describes.
"""

import re
from collections import defaultdict
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from ipaddress import ip_address, ip_network
from itertools import pairwise
from typing import Any

from blackstart.drivers.sections import (
    ScriptSection,
    ShellScriptFile,
    UnexpectedOutputError,
    shell_section,
)
from blackstart.model.hosts.access import SshLoginAfterReboot, SshLoginObstacle
from blackstart.model.values.observed import Observed
from blackstart.model.values.vocabulary import require_known
from blackstart.observe.collect.host.subject import FactParser, HostFactTopic, Lines
from blackstart.observe.collect.host.unit_settings import for_each_service

_SH = ShellScriptFile(__file__)
RECENT_LOGINS = _SH("recent_logins")
_KEY_PROBLEMS = {
    "missing": "is missing or empty",
    "unreadable": "is not readable by the user",
    "unsafe": "or a directory above it is writable by other users",
}
_REFUSING = {
    "forcecommand": ("ForceCommand", "internal-sftp"),
    "maxsessions": ("MaxSessions", "0"),
    "refuseconnection": ("RefuseConnection", "yes"),
}
"""The sshd settings, with their values, that keep a login from running commands."""
_CHOICES = {
    "permitrootlogin": (
        "yes",
        "no",
        "prohibit-password",
        "without-password",
        "forced-commands-only",
    ),
    "pubkeyauthentication": ("yes", "no"),
    "passwordauthentication": ("yes", "no"),
    "strictmodes": ("yes", "no"),
}


@dataclass
class _SshdLoginContext:
    """The connection, the account, and sshd's effective configuration for them."""

    user: str
    client: str
    client_name: str
    address: str
    port: str
    groups: list[str] = field(default_factory=list)
    flags: set[str] = field(default_factory=set)
    keys: dict[str, str] = field(default_factory=dict)
    config: dict[str, list[str]] = field(default_factory=lambda: defaultdict(list))

    def value(self, key: str) -> str:
        return " ".join(self.config[key])


def _matches_wildcard(text: str, pattern: str) -> bool:
    """Match with the wildcards ``*`` and ``?`` (ssh_config(5), "PATTERNS")."""
    expression = re.escape(pattern).replace(r"\*", ".*").replace(r"\?", ".")
    return re.fullmatch(expression, text) is not None


def _matches_client(login: _SshdLoginContext, pattern: str) -> bool:
    try:
        return ip_address(login.client) in ip_network(pattern)
    except ValueError:
        return any(
            _matches_wildcard(it.lower(), pattern.lower())
            for it in (login.client, login.client_name)
        )


def _matches_user(login: _SshdLoginContext, pattern: str) -> bool:
    """Match ``USER`` or ``USER@HOST,!HOST``."""
    user, at, hosts = pattern.rpartition("@")
    if not at or pattern == login.user:
        return _matches_wildcard(login.user, pattern)
    matching = [it for it in hosts.split(",") if _matches_client(login, it.removeprefix("!"))]
    excluded = any(it.startswith("!") for it in matching)
    return _matches_wildcard(login.user, user) and bool(matching) and not excluded


def _would_listen_on_login_address(login: _SshdLoginContext) -> bool:
    own = ip_address(login.address.partition("%")[0])
    for text in login.config["listenaddress"]:
        host, _, port = text.split()[0].rpartition(":")
        address = ip_address(host.strip("[]").partition("%")[0])
        wildcard = address.is_unspecified and address.version == own.version
        if port == login.port and (wildcard or address == own):
            return True
    return False


def _account_obstacles(login: _SshdLoginContext) -> Iterator[tuple[str, str]]:
    root = login.value("permitrootlogin")
    if login.user == "root" and root in ("no", "forced-commands-only"):
        yield f"PermitRootLogin is {root}", "PermitRootLogin"
    for noun in ("Users", "Groups"):
        for verb in ("Deny", "Allow"):
            patterns = login.config[f"{verb}{noun}".lower()]
            named = any(
                _matches_user(login, pattern)
                if noun == "Users"
                else any(_matches_wildcard(group, pattern) for group in login.groups)
                for pattern in patterns
            )
            if patterns and named == (verb == "Deny"):
                yield f"{verb}{noun} {' '.join(patterns)} excludes this login", f"{verb}{noun}"
    if "locked" in login.flags and login.value("usepam") == "no":
        yield "the account's password is locked, and UsePAM is no", "UsePAM"


def _login_obstacles(login: _SshdLoginContext) -> Iterator[tuple[str, str]]:
    """Yield each reason why sshd would refuse the login, with the setting that causes it."""
    if "socket" not in login.flags and not _would_listen_on_login_address(login):
        listening = ", ".join(login.config["listenaddress"])
        problem = f"sshd would listen at {listening}, not at {login.address} port {login.port}"
        yield problem, "ListenAddress and Port"
    yield from _account_obstacles(login)
    for key, (setting, value) in _REFUSING.items():
        if login.value(key) == value:
            yield f"{setting} is {value}", setting
    if (root := login.value("chrootdirectory")) not in ("", "none", "/"):
        yield f"ChrootDirectory confines the login to {root}", "ChrootDirectory"
    yield from _password_obstacles(login) if "password" in login.flags else _key_obstacles(login)


def _password_obstacles(login: _SshdLoginContext) -> Iterator[tuple[str, str]]:
    root = login.value("permitrootlogin")
    if login.user == "root" and root in ("prohibit-password", "without-password"):
        yield f"PermitRootLogin is {root}, and this login has used a password", "PermitRootLogin"
    if {*map(login.value, ("passwordauthentication", "kbdinteractiveauthentication"))} == {"no"}:
        yield "PasswordAuthentication is no, and this login has used one", "PasswordAuthentication"


def _key_obstacles(login: _SshdLoginContext) -> Iterator[tuple[str, str]]:
    if login.value("pubkeyauthentication") == "no":
        yield "PubkeyAuthentication is no", "PubkeyAuthentication"
    methods = login.value("authenticationmethods")
    if methods and not {"any", "publickey"} & {*methods.split()}:
        yield f"AuthenticationMethods requires {methods}", "AuthenticationMethods"
    usable = {"usable"} if login.value("strictmodes") == "yes" else {"usable", "unsafe"}
    if not usable & {*login.keys.values()}:
        problems = [f"{file} {_KEY_PROBLEMS[state]}" for file, state in login.keys.items()]
        yield (
            ", ".join(problems) or "no authorized_keys file is configured",
            "AuthorizedKeysFile or that file",
        )


def read_login(lines: Lines) -> SshLoginAfterReboot:
    """Parse the output of ``ssh_login.sh``. Raises ``ValueError``.

    Of several logins, it returns the first that would be refused.
    """
    if lines in ((), ("invalid",), ("unprivileged",)):
        return SshLoginAfterReboot.model_validate({"state": lines[0] if lines else "absent"})
    if lines[-1].startswith("unknown "):
        raise UnexpectedOutputError(f"sshd {lines[-1].removeprefix('unknown ')}")
    starts = [index for index, line in enumerate(lines) if not index or line.startswith("login ")]
    logins = [_read_one_login(lines[start:end]) for start, end in pairwise([*starts, len(lines)])]
    return next((login for login in logins if login.obstacles), logins[0])


def _read_one_login(lines: Lines) -> SshLoginAfterReboot:
    kind, *words = lines[0].split()
    if kind != "login" or len(words) != 5:
        raise UnexpectedOutputError.quoting(lines[0])
    login = _SshdLoginContext(words[0], words[1], words[2], words[3], words[4])
    for line in lines[1:]:
        kind, _, rest = line.partition(" ")
        key, _, value = rest.partition(" ")
        if line in ("locked", "socket", "password"):
            login.flags.add(line)
        elif kind == "group":
            login.groups.append(rest)
        elif kind == "keys" and key in ("usable", *_KEY_PROBLEMS):
            login.keys[value] = key
        elif kind == "config":
            login.config[key].append(value)
        else:
            raise UnexpectedOutputError.quoting(line)
    has_listener = "listenaddress" in login.config or "socket" in login.flags
    if not (login.config and has_listener):
        raise UnexpectedOutputError("sshd -T printed no listenaddress, so it was not understood")
    for key in _CHOICES.keys() & login.config.keys():
        require_known(login.value(key), _CHOICES[key], key)
    obstacles = tuple(
        SshLoginObstacle(problem=it, setting=key) for it, key in _login_obstacles(login)
    )
    return SshLoginAfterReboot(
        state="checked", user=login.user, source=login.client, obstacles=obstacles
    )


def _parse_facts(reader: FactParser) -> Mapping[str, Observed[Any]]:
    return {"ssh_login_after_reboot": reader.fact("ssh_login", read_login)}


def login_section(logins: str = RECENT_LOGINS) -> ScriptSection:
    """Return the section for this login, or else for those that the script ``logins`` prints."""
    script = _SH("server", LOGINS=logins) + for_each_service(_SH("login"), '"$units"')
    return shell_section("ssh_login", 15, script, source="sshd -T for this login")


SSH_LOGIN = HostFactTopic(_parse_facts, (login_section(),))
