"""Identify listeners by their process, configuration or image, and choose harmless requests.

A port number alone identifies nothing: port 9100 may be a metrics exporter or a printer. Each
function here runs in the process's own view of the files.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator, Sequence

from blackstart.observe.hoststate.agent.dns_config import DnsServerConfig
from blackstart.observe.hoststate.agent.dns_questions import dns_questions
from blackstart.observe.hoststate.agent.greetings import greeting_questions, read_configuration
from blackstart.observe.hoststate.agent.jobs import read_text
from blackstart.observe.hoststate.agent.json_types import Question
from blackstart.observe.hoststate.agent.processes import HostProcess
from blackstart.observe.hoststate.agent.web_servers import (
    WebServerConfig,
    WebVirtualHost,
    is_host_name,
    read_apache,
    read_caddy,
    read_nginx,
)

MOST_NAMES = 48
_APPLICATIONS = {
    # A program or image, and its HTTP ports; negative ones use TLS.
    r"pveproxy": (-8006,),
    r"proxmox-backup-": (-8007,),
    r"home-?assistant|hass": (8123,),
    r"jellyfin|emby": (8096,),
    r"plex": (32400,),
    r"grafana|gitea|forgejo|homepage|AdGuardHome": (3000, 80),
    r"pihole": (80,),
    r"portainer": (9000, -9443),
    r"uptime-kuma": (3001,),
    r"immich[-_]server": (2283,),
    r"paperless": (8000,),
    r"vaultwarden": (80,),
    r"prometheus": (9090, 9100),
    r"node[-_]exporter": (9100,),
    r"navidrome": (4533,),
    r"node-red": (1880,),
    r"sonarr|radarr|lidarr|prowlarr": (8989, 7878, 8686, 9696),
    r"zigbee2mqtt": (8080,),
    r"influxd": (8086,),
    r"syncthing": (8384,),
    r"radicale": (5232,),
    r"minidlna": (8200,),
}
"""Transmission is left out, because it counts any request as a failed login."""
_START_PAGES = {"influxd": "/ping"}
"""The paths for the applications that have no page at ``/``."""
_STATUS_PAGES = {
    # What an identified application publishes without a login: a path, and fields of its JSON.
    "nextcloud": ("/status.php", ["installed", "maintenance", "needsDbUpgrade"]),
    "jellyfin": ("/System/Info/Public", ["StartupWizardCompleted", "Id"]),
    "immich": ("/api/server/config", ["isInitialized"]),
    "gitea|forgejo": ("/api/healthz", ["checks"]),
    "grafana": ("/api/health", []),
    "portainer": ("/api/users/admin/check", []),
}
_INTERPRETERS = re.compile(r"(python|node(js)?|dotnet|mono|ruby|perl|java|busybox)[\d.]*")
_RELAYS = re.compile(r"socat|ser2net|p910\w+|n(et)?c(at)?|sshd?|stunnel\d?|haproxy")
"""Programs that pass any bytes on, whatever their image or their arguments mention."""
_HTTP_PROGRAM = re.compile(
    r"(httpd|lighttpd|darkhttpd|mini_httpd|thttpd|gunicorn|uvicorn|hypercorn|daphne|waitress-serve"
    r"|http\.server|flask)($|[: ])"
)
_HTTP_COMMAND = re.compile(r"\S*php[\d.]* .*-S |\S*python.* \S*manage\.py runserver")
_HTTP_SOURCE = re.compile(
    r"\bhttp\.server\b|\b(flask|fastapi|bottle|aiohttp|tornado\.web|cherrypy)\b"
    r"|[\"'](node:)?(http|express|fastify|koa)[\"']"
)
_SERVES = re.compile(r"HTTPServer\(|RequestHandler|\.run(_app)?\(|\.listen\(|quickstart\(")
_OTHER_SERVER = re.compile(
    r"socket\.(socket|create_server)\(|start_server\(|(Base|Stream)RequestHandler"
    r"|[\"'](node:)?(net|tls|https)[\"']|wrap_socket|ssl_context"
)
Route = tuple[str, list[str]]
"""The rule of a Traefik router, and its upstreams."""


def read_web_server(process: HostProcess) -> WebServerConfig | None:
    """Return the configuration of a web server that has virtual hosts."""
    if process.name in ("nginx", "openresty"):
        return read_nginx(process)
    if process.name in ("apache2", "httpd") and not process.program.startswith("busybox"):
        server = read_apache(process)
        return server if server.only_http else None
    return read_caddy(process) if process.name == "caddy" else None


def questions_for(  # noqa: PLR0913
    process: HostProcess,
    port: str,
    *,
    image: str,
    tcp_ports: int,
    routes: Sequence[Route],
    server: WebServerConfig | None,
    dns: DnsServerConfig | None = None,
) -> list[Question]:
    """Return the requests for a listener such as ``80/tcp``; none if it is not identified.

    ``tcp_ports`` is the number of ports that the process listens on, and ``routes`` are the Traefik
    routes of the host's containers. ``server`` is the result of ``read_web_server``, and ``dns``
    that of ``read_dns_server``.
    """
    number, _, transport = port.partition("/")
    if transport == "udp":
        # A DNS server's other UDP ports are those of DHCP, or of outgoing queries.
        return dns_questions(process.name, dns) if dns and int(number) in dns.ports else []
    if process.name == "mosquitto":
        return list(_mqtt_questions(process, int(number)))
    if (process.name, number) in (("smbd", "445"), ("ganesha.nfsd", "2049")):
        return [{"protocol": "smb" if process.name == "smbd" else "nfs"}]
    if greetings := greeting_questions(process, number):
        return greetings
    # A proxy inside an image may serve any protocol, so its own configuration decides.
    about = f"{process.name} {image.rpartition(':')[0] or image} {_program_of(process)}"
    if _RELAYS.fullmatch(process.name):
        return []
    server = server or _simple_server(process, about, int(number), tcp_ports, routes)
    questions = list(_http_questions(server, int(number)))
    about += " ".join(server.roots if len(server.sites) == 1 else ())
    for pattern, (path, fields) in _STATUS_PAGES.items():
        if questions and re.search(pattern, about, re.IGNORECASE):
            questions.append({**questions[0], "path": path, "fields": fields})
    return questions


def _program_of(process: HostProcess) -> str:
    """Return the name of the program, or of the script or module that an interpreter runs."""
    first, *rest = process.arguments
    if _INTERPRETERS.fullmatch(posixpath.basename(first)):
        return next((it for it in rest if not it.startswith("-")), "")
    return posixpath.basename(first.partition(" -")[0])


def _simple_server(
    process: HostProcess, about: str, port: int, tcp_ports: int, routes: Sequence[Route]
) -> WebServerConfig:
    if process.name == "traefik":
        hosts: dict[str, list[str]] = {}
        for rule, upstreams in routes:
            for name in filter(is_host_name, re.findall(r"Host\(`([^`]+)`\)$", rule)):
                hosts.setdefault(name, []).extend(upstreams)
        return WebServerConfig(
            [
                WebVirtualHost(number, number == 443, [name], {"/": upstreams})
                for number in (80, 443)
                for name, upstreams in hosts.items()
            ]
        )
    for pattern, numbers in _APPLICATIONS.items():
        if re.search(rf"(?<![a-z])({pattern})", about, re.IGNORECASE):
            path = _START_PAGES.get(pattern, "/")
            return WebServerConfig(
                [WebVirtualHost(abs(number), number < 0, [], {path: []}) for number in numbers]
            )
    command = " ".join(process.arguments)
    serves = (
        _HTTP_PROGRAM.match(posixpath.basename(_program_of(process)))
        or _HTTP_COMMAND.match(command)
        or _script_serves_http(process)
    )
    if not serves or tcp_ports != 1:
        return WebServerConfig()
    if re.search(r"--(ssl-)?certfile", command):
        return WebServerConfig([WebVirtualHost(port, True, [], {"/": []})])
    return WebServerConfig(only_http=True)


def _script_serves_http(process: HostProcess) -> bool:
    """Return whether an interpreter runs a script that starts an HTTP server and no other."""
    if not re.match(r"python|node", posixpath.basename(process.arguments[0])):
        return False
    script = _program_of(process)
    text = script if script == process.option("-c", "-e") else read_text(script, 1 << 18)
    return bool(_HTTP_SOURCE.search(text) and _SERVES.search(text)) and not _OTHER_SERVER.search(
        text
    )


def _http_questions(server: WebServerConfig, port: int) -> Iterator[Question]:
    sites = [it for it in server.sites if it.port == port]
    if port in server.other_ports:
        return
    if not sites and server.only_http:
        sites = [WebVirtualHost(port, port in (443, 8443), [], {"/": []})]
    tls = any(it.tls for it in [it for it in sites if it.is_enabled] or sites)
    seen: set[tuple[str, str]] = set()
    for site in sites:
        for name in site.names[:4] or [""]:
            for path, upstreams in site.paths.items():
                if (name, path) not in seen and len(seen) < MOST_NAMES:
                    seen.add((name, path))
                    yield {
                        "protocol": "http",
                        "roots": [] if upstreams else site.roots,
                        "guarded": site.guarded,
                        "rate_limited": site.rate_limited,
                        "lan": site.lan_only,
                        "name": name,
                        "path": path,
                        "tls": tls,
                        "upstreams": upstreams,
                    }


def _mqtt_questions(process: HostProcess, port: int) -> Iterator[Question]:
    text = read_configuration(process.option("-c", "--config-file"))
    text += read_configuration(*(f"{it}/*.conf" for it in re.findall(r"include_dir +(\S+)", text)))
    blocks = re.split(r"(?m)^\s*listener +", text)
    own = next((it for it in blocks[1:] if it.split()[:1] == [str(port)]), None)
    if own is None and port != 1883:
        return
    if not re.search(r"protocol +websockets|require_certificate +true|psk_hint", own or ""):
        yield {"protocol": "mqtt", "tls": "certfile" in (own or "")}
