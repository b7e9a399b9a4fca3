"""The sysctls and WireGuard peers, which are lost at a boot unless a file restores them."""

import re
from collections.abc import Mapping

from blackstart.drivers.sections import ShellScriptFile, only_if_installed, shell_section
from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder
from blackstart.observe.hoststate.model import RANDOM_PORTS
from blackstart.observe.hoststate.subject_base import (
    HostStateTopic,
    HostStateTopicFlag,
    HostStateTopicGroup,
    Lines,
)
from blackstart.observe.hoststate.subjects.addresses import TRANSIENT_INTERFACE
lazy from blackstart.model.firewall.listing import filters_input
lazy from blackstart.model.repairs.sysctl import persist_sysctl_fix
lazy from blackstart.observe.hoststate.subjects.firewall_engines import forwarded_only_for_podman

_SWITCHES = {
    "net/ipv4/ip_forward": "0",
    "net/ipv[46]/conf/*/forwarding": "0",
    "net/ipv[46]/ip_nonlocal_bind": "0",
    "net/ipv4/conf/*/proxy_arp": "0",
    "net/ipv6/conf/*/proxy_ndp": "0",
    "net/ipv4/conf/*/route_localnet": "0",
    "net/ipv4/icmp_echo_ignore_all": "0",
    "net/ipv4/conf/all/src_valid_mark": "0",
    "net/ipv4/conf/all/arp_ignore": "0",
    "net/ipv6/conf/all/disable_ipv6": "0",
    "net/ipv4/ip_unprivileged_port_start": "1024",
}
"""Settings that turn a function on, with the kernel's defaults. A return to those is a loss."""
_TUNING = (
    *("net/core/somaxconn", "net/core/[rw]mem_max", "net/core/default_qdisc"),
    *("net/ipv4/tcp_congestion_control", "net/ipv4/ip_local_port_range"),
    *("net/ipv4/ping_group_range", "net/ipv4/conf/*/rp_filter", "net/ipv4/conf/all/*_redirects"),
    *("net/ipv6/conf/*/accept_ra", "net/ipv4/conf/all/arp_announce", "net/ipv4/ip_default_ttl"),
    *("net/ipv4/tcp_mtu_probing", "net/ipv4/tcp_syncookies", "net/ipv4/tcp_keepalive_time"),
    *("net/bridge/bridge-nf-call-iptables", "fs/inotify/max_user_instances"),
    *("vm/max_map_count", "vm/nr_hugepages", "vm/overcommit_memory", "vm/swappiness"),
)
"""Settings whose change is a warning."""
_DEFAULTS = {path.rpartition("/")[2]: default for path, default in _SWITCHES.items()}
_MASTER_SWITCHES = {"net/ipv4": "net/ipv4/ip_forward", "net/ipv6": "net/ipv6/conf/all/forwarding"}
"""The settings that set the forwarding of every interface."""
_USUAL_WIREGUARD_PORTS = range(51820, 51840)
_PRESHARED = "/preshared"
_SH = ShellScriptFile(__file__)


def _parse_sysctls(lines: Lines) -> dict[str, str]:
    rows = (line.partition(":") for line in lines)
    return {
        path: " ".join(value.split())
        for path, _, value in rows
        if not any(map(TRANSIENT_INTERFACE.match, path.split("/")))
    }


def _has_lost_forward_filter(comparison: HostStateChangesBuilder) -> bool:
    """Return whether a rule is missing that kept the host from forwarding everything."""
    old, new = comparison.before.firewall.value, comparison.after.firewall.value
    return any(
        rule not in (new.chains.get(chain, ()) if new else ())
        for chain, rules in (old.chains.items() if old else ())
        if not filters_input(chain, rules)
        for rule in rules
        if re.search(r"(?i)\b(drop|reject)\b", rule)
    )


def _compare_sysctls(
    comparison: HostStateChangesBuilder, old: Mapping[str, str], new: Mapping[str, str]
) -> None:
    for path, was in old.items():
        name, now = path.replace("/", "."), new.get(path, was)
        # The kernel changes these together with forwarding.
        follows = path.endswith(("/forwarding", "ipv4/conf/all/accept_redirects"))
        master = _MASTER_SWITCHES.get(path[:8], path) if follows else path
        if now == was or (master != path and old.get(master) != new.get(master)):
            continue
        text, states = f"{name} was {was}, and is now {now}", {"before": was, "after": now}
        is_reset = _DEFAULTS.get(path.rpartition("/")[2]) == now
        is_forwarding_off = is_reset and path in _MASTER_SWITCHES.values()
        if is_forwarding_off and forwarded_only_for_podman(comparison.before, comparison.after):
            text += ": Podman turns it on, and none of its containers needs it now"
            comparison.add_change("sysctls", text, name, **states)
        elif is_reset:
            fix: str = persist_sysctl_fix(
                path, was, loses_filter=_has_lost_forward_filter(comparison)
            )
            comparison.add_missing(
                "sysctls",
                f"{text}: no file sets it at boot",
                fix,
                name,
                needs=("docker.service",) * ("forward" in path),
                **states,
            )
        else:
            fix = "if that is not intended, set the earlier value in /etc/sysctl.d"
            comparison.add_warning("sysctls", text, name, fix=fix, **states)


def _parse_wireguard(lines: Lines) -> dict[str, str]:
    """Return the allowed addresses by ``INTERFACE/PEER``, and ``INTERFACE/port`` and ``/key``.

    ``INTERFACE/PEER/preshared`` is the start of the digest of a peer's preshared key.
    """
    found = {}
    for interface, *fields in (line.split("\t") for line in lines if "\t" in line):
        if len(fields) == 1 and not fields[0].isdecimal():
            found[f"{interface}/key"] = fields[0][:8]
        elif len(fields) == 1:
            port = int(fields[0])
            if port < RANDOM_PORTS or port in _USUAL_WIREGUARD_PORTS:
                found[f"{interface}/port"] = fields[0]
        elif len(fields) == 3:
            found[f"{interface}/{fields[0][:8]}{_PRESHARED}"] = fields[2]
        else:
            found[f"{interface}/{fields[0][:8]}"] = fields[1].replace("(none)", "")
    return found


def _compare_wireguard(
    comparison: HostStateChangesBuilder, old: Mapping[str, str], new: Mapping[str, str]
) -> None:
    for key, was in old.items():
        interface, _, peer = key.partition("/")
        now = new.get(key)
        is_kept = now is not None and {*was.split()} <= {*now.split()}
        has_same_secret = old.get(key + _PRESHARED) == new.get(key + _PRESHARED)
        if key.endswith(_PRESHARED) or (peer, now) == ("key", None):
            continue
        if is_kept and has_same_secret:
            continue
        text = f"WireGuard peer {peer}... ({was}) of {interface} "
        if is_kept:
            text += "has another preshared key, so it cannot connect"
        else:
            text += "is missing" if now is None else f"is now allowed only {now or 'nothing'}"
            text += f": the configuration of {interface} does not have it" * comparison.rebooted
        if peer == "port":
            text = f"WireGuard interface {interface} no longer listens on port {was}"
        elif peer == "key":
            text = f"WireGuard interface {interface} has another key, which its peers do not know"
        fix = f"correct /etc/wireguard/{interface}.conf"
        needs = (f"interface {interface}",)
        comparison.add_missing(
            "wireguard", text, fix, key, before=was, after=now or "", needs=needs
        )


SYSCTLS = HostStateTopic(
    "sysctls",
    "sysctls",
    _compare_sysctls,
    lambda output: _parse_sysctls(output.lines("sysctls")),
    (
        shell_section(
            "sysctls",
            30,
            _SH("sysctls", PATHS=" ".join([*_SWITCHES, *_TUNING])),
            statuses=(0, 1, 2),
            source="/proc/sys",
        ),
    ),
    category=HostStateTopicGroup.NETWORK_SETTINGS,
    traits=HostStateTopicFlag.PREVENTIVE_FIXES,
)
WIREGUARD = HostStateTopic(
    "wireguard",
    "WireGuard peers",
    _compare_wireguard,
    lambda output: _parse_wireguard(output.lines("wireguard")),
    (
        only_if_installed(
            shell_section("wireguard", 30, _SH("wireguard"), source="wg show"), "wg", ":"
        ),
    ),
    counts=(
        "WireGuard peer",
        lambda found: sum(not it.endswith(("/port", "/key", _PRESHARED)) for it in found),
    ),
    category=HostStateTopicGroup.NETWORK_SETTINGS,
    traits=HostStateTopicFlag.PREVENTIVE_FIXES,
)
