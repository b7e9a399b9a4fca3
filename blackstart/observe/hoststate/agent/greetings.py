"""Find the ports at which a mail, file, print or proxy server can be greeted.

The process identifies the daemon, and its configuration the port. A daemon's other ports get no
connection: one may await an FTP transfer, stream audio or expect the PROXY protocol. Each function
here runs in the process's own view of the files.
"""

from __future__ import annotations

import glob
import posixpath
import re
from collections.abc import Callable
from typing import NamedTuple

from blackstart.observe.hoststate.agent.jobs import read_text
from blackstart.observe.hoststate.agent.json_types import Question
from blackstart.observe.hoststate.agent.processes import HostProcess

_SERVICES = {"smtp": "25", "submission": "587"} | dict.fromkeys(
    ("submissions", "smtps", "ssmtp"), "465"
)
"""The names in /etc/services. Looking them up would load a library from a container's files."""
_DOVECOT_PROTOCOLS = {"imap": "imap", "pop3": "pop3", "submission": "esmtp", "managesieve": "sieve"}
_DOVECOT_LISTENERS = {
    ("imap-login", "imap"): "port = 143",
    ("imap-login", "imaps"): "port = 993\nssl = yes",
    ("pop3-login", "pop3"): "port = 110",
    ("pop3-login", "pop3s"): "port = 995\nssl = yes",
    ("submission-login", "submission"): "port = 587",
    ("submission-login", "submissions"): "port = 465\nssl = yes",
    ("managesieve-login", "sieve"): "port = 4190",
}
_INCLUDE = re.compile(r"(?mi)^[ \t]*!?include(?:_try|-toplevel)?:?[ \t]+\"?([^\s\"]+)")


class ServerConfigPatterns(NamedTuple):
    """A kind of server. Its patterns are searched for in the configuration, ignoring case.

    Attributes:
        files: The usual configuration files, which the value of one of the ``options`` replaces.
        ports: Captures the ports of the protocol. Without it, every TCP port has the protocol.
        default_port: The port if ``ports`` captures none.
        tls: Matches if the port, for which ``PORT`` stands, begins with a TLS handshake.
        unsafe: Matches if the port must get no connection.
        refine: Returns further fields of the question for a port, or None if it must get none.
    """

    protocol: str
    files: tuple[str, ...] = ()
    options: tuple[str, ...] = ("-c",)
    ports: str = ""
    default_port: str = ""
    tls: str = ""
    unsafe: str = ""
    refine: Callable[[HostProcess, str, str], Question | None] | None = None


def read_configuration(*patterns: str, limit: int = 1 << 18) -> str:
    """Return the start of each matching file, without blank lines and those that are comments."""
    paths = (path for pattern in patterns for path in sorted(glob.glob(pattern)))
    text = "".join(f"{read_text(path, limit)}\n" for path in paths)
    return re.sub(r"(?m)^[ \t\r]*((#|//).*)?\n", "", text)


def _last_setting(name: str, text: str) -> str:
    return "".join(re.findall(rf"(?m)\b{name}[ \t]*=[ \t]*([^\s}}]*)", text)[-1:])


def _postfix_listener(process: HostProcess, _text: str, port: str) -> Question | None:
    if "postfix" not in process.arguments[0]:
        return None
    directory = process.option("-c") or process.environment.get("MAIL_CONFIG", "/etc/postfix")
    main, master = (read_configuration(f"{directory}/{name}.cf") for name in ("main", "master"))
    entries = re.findall(r"(?m)^(?:\S*:)?(\w+)\s+inet(?:\s+\S+){5}\s+(\S+)(.*(?:\n\s.*)*)", master)
    kinds = set()
    for service, program, options in entries:
        if _SERVICES.get(service, service) == port:
            settings = f"{main}\n{options}"
            is_proxied = _last_setting(f"{program}_upstream_proxy_protocol", settings)
            if is_proxied or program not in ("smtpd", "postscreen"):
                return None
            kinds.add(_last_setting("smtpd_tls_wrappermode", settings) == "yes")
    return {"tls": kinds.pop()} if len(kinds) == 1 else None


def _dovecot_listener(_process: HostProcess, text: str, port: str) -> Question | None:
    listeners = dict(_DOVECOT_LISTENERS)
    for block in re.split(r"(?m)^\s*service\s+(?=[\w-]+\s*\{)", text)[1:]:
        service = block.partition("{")[0].strip()
        for name, settings in re.findall(r"inet_listener\s*([\w-]*)\s*\{([^}]*)", block):
            # What the configuration names takes precedence over a default with the same port.
            listeners[service, name] = f"{listeners.pop((service, name), '')}\n{settings}"
    for (service, _), settings in reversed(listeners.items()):
        if _last_setting("port", settings) == port:
            kind, _, role = service.partition("-")
            is_login = role == "login" and kind in _DOVECOT_PROTOCOLS
            if not is_login or _last_setting("haproxy", settings) == "yes":
                return None
            tls = _last_setting("ssl", settings) == "yes"
            return {"protocol": _DOVECOT_PROTOCOLS[kind], "tls": tls}
    return None


def _rsync_listener(process: HostProcess, _text: str, _port: str) -> Question | None:
    return {} if "--daemon" in process.arguments else None


def _tinyproxy_listener(_process: HostProcess, text: str, _port: str) -> Question:
    names = re.findall(r'(?mi)^\s*StatHost\s+"?([\w.-]+)', text)
    return {"name": names[-1] if names else "tinyproxy.stats"}


DAEMONS = {
    # Postfix gets no STARTTLS: if its certificate is unusable, it mails the postmaster.
    "master": ServerConfigPatterns("smtp", refine=_postfix_listener),
    "exim4?": ServerConfigPatterns(
        "esmtp",
        ("/var/lib/exim4/config.autogenerated", "/etc/exim4/exim4.conf", "/etc/exim/exim.conf"),
        options=("-C",),
        tls=r"^\s*tls_on_connect_ports\s*=.*\bPORT\b",
        unsafe=r"^\s*hosts_proxy\s*=",
    ),
    "dovecot": ServerConfigPatterns(
        "imap", ("/etc/dovecot/dovecot.conf",), refine=_dovecot_listener
    ),
    "vsftpd": ServerConfigPatterns(
        "ftp",
        ("/etc/vsftpd.conf", "/etc/vsftpd/vsftpd.conf"),
        options=(),
        ports=r"^listen_port=(\d+)",
        default_port="21",
        tls=r"^implicit_ssl=(yes|true|1)",
    ),
    "proftpd": ServerConfigPatterns(
        "ftp",
        ("/etc/proftpd/proftpd.conf", "/etc/proftpd.conf"),
        ports=r"^\s*Port\s+(\d+)",
        default_port="21",
        unsafe=r"^\s*(SFTPEngine|UseProxyProtocol|ProxyProtocolEngine)\s+on"
        r"|UseImplicitSSL|ClientConnectRate",
    ),
    "pure-ftpd.*": ServerConfigPatterns("ftp", default_port="21"),
    "rsync": ServerConfigPatterns(
        "rsync",
        ("/etc/rsyncd.conf",),
        options=("--config",),
        unsafe=r"^\s*proxy ?protocol\s*=\s*(yes|true|1)",
        refine=_rsync_listener,
    ),
    "cupsd": ServerConfigPatterns(
        "ipp", ("/etc/cups/cupsd.conf",), unsafe=r"^\s*SSL(Port|Listen)\s.*\bPORT\b"
    ),
    "upsd": ServerConfigPatterns("nut"),
    "mpd": ServerConfigPatterns(
        "mpd",
        ("/etc/mpd.conf",),
        options=(),
        # The ports inside a block are those of audio streams.
        ports=r'\{[^}]*\}|^\s*(?:port\s+"|bind_to_address\s+"(?:[^":]*|\[.*\]):)(\d+)"',
        default_port="6600",
    ),
    "squid": ServerConfigPatterns(
        "squid",
        ("/etc/squid/squid.conf",),
        options=("-f",),
        ports=r"^\s*https?_port\s+(?:\S*:)?(\d+)\b(?!\.)",
        tls=r"^\s*https_port\s+(\S*:)?PORT\b",
        unsafe=r"^\s*https?_port\s+(\S*:)?PORT\b.*\b(intercept|tproxy|transparent|accel|require-)",
    ),
    "tinyproxy": ServerConfigPatterns(
        "proxy", ("/etc/tinyproxy/tinyproxy.conf",), refine=_tinyproxy_listener
    ),
    "privoxy": ServerConfigPatterns("proxy", refine=lambda *_: Question(name="config.privoxy.org")),
    "microsocks": ServerConfigPatterns("socks"),
    "unbound": ServerConfigPatterns(
        "tls",
        ("/etc/unbound/unbound.conf",),
        ports=r"^\s*tls-port:\s*(\d+)",
        default_port="853",
        tls=r"^\s*tls-service-pem:",
        unsafe=r"(?s)\A(?!.*tls-service-pem:)",
    ),
}
"""The daemons, by the name of their process."""


def greeting_questions(process: HostProcess, port: str) -> list[Question]:
    """Return the greeting for a TCP port, or none if no safe one is known."""
    daemon = next((DAEMONS[name] for name in DAEMONS if re.fullmatch(name, process.name)), None)
    if daemon is None:
        return []
    text = _read_daemon_configuration(daemon, process)

    def search(pattern: str) -> list[str]:
        flags = re.MULTILINE | re.IGNORECASE
        return re.findall(pattern.replace("PORT", port), text, flags) if pattern else []

    ports = [*filter(None, search(daemon.ports))] or [daemon.default_port]
    if search(daemon.unsafe) or ((daemon.ports or daemon.default_port) and port not in ports):
        return []
    fields = daemon.refine(process, text, port) if daemon.refine else {}
    question: Question = {"protocol": daemon.protocol, "tls": bool(search(daemon.tls))}
    return [] if fields is None else [question | fields]


def _read_daemon_configuration(daemon: ServerConfigPatterns, process: HostProcess) -> str:
    """Return a daemon's configuration, with the files that it includes in their places."""
    if daemon.options:
        given = process.option(*daemon.options)
    else:  # the file is an argument without an option
        given = next((word for word in process.arguments[1:] if not word.startswith("-")), "")
    files = (given,) if given and daemon.files else daemon.files
    return "\n".join(_with_includes(path, depth=2) for path in files)


def _with_includes(pattern: str, depth: int) -> str:
    def include(match: re.Match[str]) -> str:
        path = posixpath.join(posixpath.dirname(pattern), match[1])
        return _with_includes(f"{path}*" if path.endswith("/") else path, depth - 1) + "\n"

    text = read_configuration(pattern, limit=1 << 20)  # Squid's file contains its manual
    return _INCLUDE.sub(include, text) if depth else text
