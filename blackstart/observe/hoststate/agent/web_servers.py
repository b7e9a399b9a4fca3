"""Read the virtual hosts of nginx, Apache and Caddy from their configuration."""

from __future__ import annotations

import glob
import json
import posixpath
import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from itertools import chain
from typing import Any

from blackstart.observe.hoststate.agent.actions import expand_variables, mark_action, upstream_of
from blackstart.observe.hoststate.agent.jobs import read_text
from blackstart.observe.hoststate.agent.processes import HostProcess

MOST_DEPTH = 6
_LEXEME = re.compile(
    r"""#[^\n]*|"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|[{};]|(?:\$\{\w+\}|[^\s{};])+"""
)
_NAME = re.compile(r"(?i)[a-z0-9]([a-z0-9.-]{0,251}[a-z0-9])?")
_NGINX_GUARD = re.compile(r"auth_(basic|request) |deny all|return 4|ssl_verify_client on")
_APPLICATION_PATH = re.compile(r"/[\w-]+/?")
_HOST_VARIABLES = {"$host", "$http_host", "$server_name"}
_PROXIES_EVERYTHING = re.compile(r"\^?/?\??\(/?\.\*\)\$? (?!ws)\S+ \[(\S+,)?(P|proxy)(,\S+)?\]")
"""Matches the arguments of an Apache ``RewriteRule`` that passes every path to another server."""
_LOCAL_CLIENT = re.compile(r"\b(127\.|all\b|local\b|0\.0\.0\.0/0)")


@dataclass
class WebVirtualHost:
    """A virtual host on one port. ``paths`` maps each application's path to its upstreams.

    A ``guarded`` one has access rules, so it may refuse a request. One that is not enabled may
    still be loaded. A ``rate_limited`` one allows only some requests a minute. One that is
    ``lan_only`` admits a list of addresses without the loopback.
    """

    port: int
    tls: bool = False
    names: list[str] = field(default_factory=list)
    paths: dict[str, list[str]] = field(default_factory=dict)
    roots: list[str] = field(default_factory=list)
    guarded: bool = False
    is_enabled: bool = True
    rate_limited: bool = False
    lan_only: bool = False


@dataclass
class WebServerConfig:
    """A web server's configuration.

    ``roots`` are the directories that it serves. ``only_http`` means that a port which the files no
    longer name speaks HTTP too. ``other_ports`` must not get a request.
    """

    sites: list[WebVirtualHost] = field(default_factory=list)
    roots: list[str] = field(default_factory=list)
    only_http: bool = False
    other_ports: set[int] = field(default_factory=set)


Directive = tuple[list[str], list[Any]]


def is_host_name(text: str) -> bool:
    """Return whether a configured name is one host's name, not a pattern or an address."""
    return _NAME.fullmatch(text) is not None and not re.fullmatch(r"[\d.]+", text)


def _excludes_loopback(allowed: list[str]) -> bool:
    return bool(allowed) and not any(map(_LOCAL_CLIENT.search, allowed))


def _port_of(address: str, default: int) -> int:
    match = re.search(r"(?:^|:)(\d+)$", address)
    return int(match[1]) if match else default


# --- nginx


def read_nginx(process: HostProcess) -> WebServerConfig:
    """Read nginx's configuration, with the sites that were disabled after it had loaded them."""
    given = re.search(r" -c +(\S+)", " ".join(process.arguments))
    usual = ("/etc/nginx", "/usr/local/openresty/nginx/conf", "/usr/local/nginx/conf")
    files = [given[1]] if given else [f"{it}/nginx.conf" for it in usual]
    file = next((it for it in files if read_text(it)), "")
    base = posixpath.dirname(file)
    top = _parse_nginx(file, base) if file else []
    server = WebServerConfig(
        only_http=bool(top) and not [*_find(top, "stream"), *_find(top, "mail")]
    )
    web = [it for _, block in _find(top, "http") for it in block]
    leftovers = [] if given else [*glob.glob(f"{base}/sites-available/*")]
    leftovers += [] if given else glob.glob(f"{base}/conf.d/*.conf?*")
    disabled = [
        it for name in sorted(leftovers) for it in _parse_nginx(name, base) if it not in web
    ]
    groups = {
        words[0]: [it[0] for it, _ in _find(block, "server") if it]
        for words, block in _find([*disabled, *web], "upstream")
        if words
    }
    maps = {words[-1][1:]: block for words, block in _find(web, "map") if words}
    by_host = {words[-1][1:] for words, _ in _find(web, "map") if _HOST_VARIABLES & {*words[:1]}}

    def mapped_variables(block: list[Directive]) -> dict[str, list[str]]:
        """Return the values that each ``map`` can have for the names of one server."""
        names = {name for words, _ in _find(block, "server_name") for name in words}
        variables = {}
        for variable, entries in maps.items():
            values = {words[0]: words[1] for words, _ in entries if len(words) == 2}
            is_decided = variable in by_host and names and names <= values.keys()
            variables[variable] = [values[key] for key in values if key in names or not is_decided]
        return variables

    slow_zones = {
        word.partition(":")[0]
        for words, _ in _find(web, "limit_req_zone")
        for word in words
        if word.startswith("zone=") and any(it.endswith("r/m") for it in words)
    }
    for _, block in _find(web, "server"):
        first = len(server.sites)
        _add_nginx_server(server, block, groups, mapped_variables(block))
        limits = _find([*web, *_directives_for_root(block)], "limit_req")
        is_limited = any(slow_zones & {*words} for words, _ in limits)
        allowed = [*_find(block, "allow", deep=True)] or _find(web, "allow")
        is_lan_only = _excludes_loopback([it for words, _ in allowed for it in words])
        for site in server.sites[first:]:
            site.rate_limited, site.lan_only = is_limited, is_lan_only
    enabled = len(server.sites)
    for _, block in _find(disabled, "server"):
        _add_nginx_server(server, block, groups, mapped_variables(block))
    for site in server.sites[enabled:]:
        site.is_enabled = False
    for name in ("stream", "mail"):
        listens = (it for _, block in _find(top, name) for it in _find(block, "listen", deep=True))
        server.other_ports |= {_port_of(words[0], 0) for words, _ in listens if words}
    return server


def _directives_for_root(block: list[Directive]) -> list[Directive]:
    """Return the directives of a server that apply to a request for ``/``."""
    return [
        *block,
        *(it for at, inside in _find(block, "location") if at == ["/"] for it in inside),
    ]


def _conditional_directives(block: list[Directive]) -> list[Directive]:
    return [directive for _, inside in _find(block, "if") for directive in inside]


def _assign_variables(
    block: list[Directive], inherited: dict[str, list[str]]
) -> dict[str, list[str]]:
    """Return the values that each variable can have after the ``set`` directives of a block."""
    variables = dict(inherited)
    for directives in (block, _conditional_directives(block)):
        for words in (words for words, _ in _find(directives, "set") if len(words) == 2):
            name = words[0].lstrip("$")
            earlier = [] if directives is block else variables.get(name, [])
            variables[name] = [*earlier, *expand_variables(words[1], variables)]
    return variables


def _add_nginx_server(
    server: WebServerConfig,
    block: list[Directive],
    groups: dict[str, list[str]],
    mapped: dict[str, list[str]],
) -> None:
    def upstreams(path: str, inside: list[Directive]) -> list[str]:
        variables = _assign_variables(inside, _assign_variables(block, mapped))
        passes = [
            target
            for words, _ in (*inside, *_conditional_directives(inside))
            if len(words) > 1 and words[0].endswith("_pass")
            for target in expand_variables(words[-1], variables)
        ]
        found = [it for to in map(upstream_of, passes) for it in groups.get(to, [to])]
        found += ["sablier" for words, _ in inside if "sablier" in " ".join(words)]
        found += [" ".join(words) for words, _ in inside if words[:1] == ["auth_request"]]
        rewrites = [
            it[1]
            for it, _ in (*_find(block, "rewrite"), *_find(inside, "rewrite", deep=True))
            if len(it) > 1 and not {"redirect", "permanent"} & {*it[2:]}
        ]
        rewrites += ["?" for _ in _find(inside, "proxy_method")]
        return found + mark_action(path, passes, rewrites)

    paths = {"/": upstreams("/", block)}
    for words, inside in _find(block, "location"):
        path = words[-1] if words else ""
        is_prefix = words[:-1] in ([], ["^~"])
        if path == "/":
            paths[path] = [*paths[path], *upstreams(path, inside)]
        elif is_prefix and _APPLICATION_PATH.fullmatch(path) and upstreams(path, inside):
            paths[path.rstrip("/") + "/"] = upstreams(path, inside)
    for directive in ("root", "alias"):
        server.roots += [it[0] for it, _ in _find(block, directive, deep=True) if it]
    top = _directives_for_root(block)
    roots = [it[0] for it, _ in _find(top, "root") if it]
    guarded = any(_NGINX_GUARD.match(" ".join(words)) for words, _ in top)
    names = [it for words, _ in _find(block, "server_name") for it in words if is_host_name(it)]
    for words in [it for it, _ in _find(block, "listen") if it] or [["80"]]:
        port = _port_of(words[0], 80)
        if "proxy_protocol" in words or ("http2" in words and "ssl" not in words):
            server.other_ports.add(port)
        elif not words[0].startswith("unix:") and "quic" not in words:
            server.sites.append(WebVirtualHost(port, "ssl" in words, names, paths, roots, guarded))


def _parse_nginx(file: str, base: str, depth: int = 0) -> list[Directive]:
    stack: list[list[Directive]] = [[]]
    words: list[str] = []
    for lexeme in _LEXEME.findall(read_text(file)):
        if lexeme == "{":
            stack[-1].append((words, []))
            stack.append(stack[-1][-1][1])
        elif lexeme == "}" and len(stack) > 1:
            stack.pop()
        elif lexeme == ";" and words[:1] == ["include"] and depth < MOST_DEPTH:
            for name in sorted(glob.glob(posixpath.join(base, words[-1]))):
                stack[-1] += _parse_nginx(name, base, depth + 1)
        elif lexeme == ";":
            stack[-1].append((words, []))
        elif not lexeme.startswith("#"):
            words = [*words, lexeme.strip("\"'")]
        words = [] if lexeme in "{};" else words
    return stack[0]


def _find(block: list[Directive], name: str, *, deep: bool = False) -> Iterator[Directive]:
    for words, inside in block:
        if words[:1] == [name]:
            yield words[1:], inside
        elif deep:
            yield from _find(inside, name, deep=True)


# --- Apache


def read_apache(process: HostProcess) -> WebServerConfig:
    """Read the virtual hosts of Apache httpd."""
    usual = ("/etc/apache2/apache2.conf", "/etc/httpd/conf/httpd.conf")
    files = (process.option("-f"), *usual, "/usr/local/apache2/conf/httpd.conf")
    file = next((it for it in files if read_text(it)), "")
    server = WebServerConfig(only_http=bool(file))
    site = main = WebVirtualHost(0, paths={"/": []})
    lines = [*_apache_lines(file, posixpath.dirname(file).removesuffix("/conf"))]
    for key, *values in _resolve_apache_proxies(lines):
        if key == "<virtualhost":
            site = WebVirtualHost(_port_of(values[0].rstrip(">"), 80), paths={"/": []})
            server.sites.append(site)
        elif key == "</virtualhost>":
            site = main
        elif key in ("servername", "serveralias"):
            site.names += filter(is_host_name, (it.partition(":")[0] for it in values))
        elif key == "sslengine":
            site.tls = values[0].lower() == "on"
        elif key == "documentroot":
            server.roots.append(values[0])
            site.roots.append(values[0])
        elif key == "authtype":
            site.guarded = True
        elif key == "require" and values[0] == "ip":
            site.lan_only = _excludes_loopback(values[1:])
        elif key == "proxypass":
            path, targets = values[0], [it for it in values[1:] if it != "!"]
            if path == "/" or (targets and _APPLICATION_PATH.fullmatch(path)):
                upstreams = [*map(upstream_of, targets), *mark_action(path, targets)]
                site.paths.setdefault(path.rstrip("/") + "/", []).extend(upstreams)
        elif key == "remoteipproxyprotocol":
            server.other_ports.add(site.port)
    return server


def _resolve_apache_proxies(lines: list[list[str]]) -> Iterator[list[str]]:
    """Yield the lines, with each way to name a proxy's target as ``proxypass PATH TARGET...``."""
    variables = {line[1]: line[2:3] for line in lines if line[0] == "define"}
    members: dict[str, list[str]] = {}
    section = ""
    for key, *values in lines:
        if key == "<proxy":
            section = upstream_of(values[0].strip('">'))
        elif key == "balancermember":
            members.setdefault(section, []).append(values[0])
    for key, *values in lines:
        if key == "<location":
            section = values[0].strip('">')
        if key == "proxypass":
            is_complete = values[0].startswith("/") and len(values) > 1
            path, target = values[:2] if is_complete else (section, values[0])
        elif key == "rewriterule" and _PROXIES_EVERYTHING.fullmatch(" ".join(values)):
            path, target = "/", values[1]
        else:
            yield [key, *values]
            continue
        balanced = members.get(upstream_of(target)) if target.startswith("balancer:") else None
        targets = (expand_variables(member, variables) for member in balanced or [target])
        yield ["proxypass", path, *chain.from_iterable(targets)]


def _apache_lines(file: str, base: str, depth: int = 0) -> Iterator[list[str]]:
    for line in read_text(file).splitlines():
        key, *values = [it.strip('"') for it in line.split()] or ["#"]
        if key.lower() in ("include", "includeoptional") and values and depth < MOST_DEPTH:
            for name in sorted(glob.glob(posixpath.join(base, values[0]))):
                yield from _apache_lines(name, base, depth + 1)
        elif values or key.startswith("</"):
            yield [key.lower(), *values]


# --- Caddy


def read_caddy(process: HostProcess) -> WebServerConfig:
    """Read the configuration that Caddy runs, from the copy that it saves at each load.

    Over TLS only names that already have a certificate are used, because on-demand TLS would order
    one for any other.
    """
    home, given = process.environment.get("HOME", "/root"), process.environment.get
    saved = read_text(f"{given('XDG_CONFIG_HOME', f'{home}/.config')}/caddy/autosave.json")
    storage = f"{given('XDG_DATA_HOME', f'{home}/.local/share')}/caddy/certificates"
    certified = {posixpath.basename(it) for it in glob.glob(f"{storage}/*/*")}
    apps = (json.loads(saved or "null") or {}).get("apps", {})
    on_demand = '"on_demand"' in saved
    web, server = apps.get("http", {}), WebServerConfig()
    for declared in web.get("servers", {}).values():
        automatic = declared.get("automatic_https", {})
        for route in declared.get("routes", ()):
            text = json.dumps(route)
            names = [it for match in route.get("match", ()) for it in match.get("host", ())]
            upstreams = re.findall(r'"dial": "([^"]+)"', text) + ["sablier"] * ("sablier" in text)
            upstreams += mark_action("/", [""] * bool(upstreams), [*_caddy_rewrites(route)])
            roots = re.findall(r'"root": "(/[^"{]*)"', text)
            server.roots += roots
            guarded = '"authentication"' in text
            allowed = re.findall(r'"(?:remote|client)_ip": \{"ranges": \[([^]]*)', text)
            managed = not automatic.get("disable") and bool({*names} - {*automatic.get("skip", ())})
            for port in (_port_of(it, 0) for it in declared.get("listen", ())):
                secure = managed or "tls_connection_policies" in declared or port == 443
                tls = secure and port != web.get("http_port", 80)
                usable = [it for it in names if is_host_name(it) or it in certified]
                usable = [it for it in usable if it in certified or not (tls and on_demand)]
                if usable or not (tls or names):
                    site = WebVirtualHost(port, tls, usable, {"/": upstreams}, roots, guarded)
                    site.lan_only = _excludes_loopback(allowed)
                    server.sites.append(site)
    return server


def _caddy_rewrites(node: Any) -> Iterator[str]:
    """Yield the start of each URI to which a route rewrites a request; ``?`` for a new method."""
    if isinstance(node, dict):
        if node.get("handler") in ("rewrite", "reverse_proxy"):
            rewrite = node.get("rewrite", node)
            is_forward_auth = rewrite.get("method") == "GET" and "handle_response" in node
            if not is_forward_auth:
                yield rewrite.get("uri", "").partition("{")[0]
            if rewrite.get("method", "GET") != "GET":
                yield "?"
        node = [*node.values()]
    for child in node if isinstance(node, list) else ():
        yield from _caddy_rewrites(child)
