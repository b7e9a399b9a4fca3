"""Fixes that set kernel parameters."""

from blackstart.model.repairs.files import create_file_commands, unique_name
from blackstart.model.repairs.kind import NOT_TEMPORARY, FixKind, Proof
from blackstart.model.results.fixes import Fix, FixEffect

_DELETE_FILE = "Delete the new file in /etc/sysctl.d, and set the parameter to 0 with `sysctl -w`."
NONLOCAL_BIND = FixKind(
    "nonlocal-bind",
    Proof.CASE,
    assumes="No program on the host relies on failing to bind to an address that the host lacks, "
    "as the standby of a failover pair may.",
    undo=_DELETE_FILE,
)
IP_FORWARD = FixKind(
    "ip-forward",
    Proof.CASE,
    FixEffect.ADVICE,
    assumes="The host should always route between its networks, and its firewall limits that.",
    undo=_DELETE_FILE,
)


def _set_sysctl(kind: FixKind, setting: str) -> Fix:
    """Set a parameter now and at boot, in a file that is applied last."""
    file = f"/etc/sysctl.d/{unique_name(f'zz-{kind.name}', setting)}"
    return kind.fix(*create_file_commands(file, setting), f"sysctl -p {file}")


def allow_nonlocal_bind(version: int = 4) -> Fix:
    """Return the fix that lets programs bind to an address of an IP version before it exists."""
    return _set_sysctl(NONLOCAL_BIND, f"net.ipv{version}.ip_nonlocal_bind = 1")


def persist_sysctl_fix(name: str, value: str, *, loses_filter: bool = False) -> Fix:
    """Return advice that saves a sysctl, with a command for IPv4 forwarding or nonlocal binds.

    ``loses_filter`` says that a boot may also lose firewall rules for forwarded packets.
    """
    dotted = name.replace("/", ".")
    advice = f"put '{name} = {value}' in a file in /etc/sysctl.d"
    if dotted.startswith("net.ipv6.") and dotted.endswith(".forwarding"):
        advice += ", but first give accept_ra = 2 to each interface on which the kernel accepts "
        advice += "router advertisements, or it loses its IPv6 route and address"
    if "forward" in name and loses_filter:
        return Fix.advice(f"save any firewall rules for forwarding, and only then {advice}")
    fixes = {
        ("net.ipv4.ip_forward", "1"): _set_sysctl(IP_FORWARD, "net.ipv4.ip_forward = 1"),
        ("net.ipv4.ip_nonlocal_bind", "1"): allow_nonlocal_bind(4),
        ("net.ipv6.ip_nonlocal_bind", "1"): allow_nonlocal_bind(6),
    }
    fix = fixes.get((dotted, value))
    return fix.as_advice(NOT_TEMPORARY) if fix else Fix.advice(advice)
