"""Find the configuration file behind a service's error, and return the fix for it."""

import re
from shlex import quote

from blackstart.checking.fixes import edit_file_command, join_fixes, with_shell_comment
from blackstart.checking.packages import package_install_command
from blackstart.linux.systemd import quote_units
from blackstart.model.hosts.boot import HostBootFacts
from blackstart.model.hosts.service_units import MAAS_SNAP
from blackstart.model.results.fixes import Fix
from blackstart.model.values.located import FileLocation

FIREWALL_UNITS = ("nftables.service", "netfilter-persistent.service", "iptables.service")
"""Restarting these units can delete the rules that Docker and libvirt have added."""
MAX_FILES = 3
_PATH = r"""(?<![\w/.])(?P<file>/[^\s"':,()\[\]]*[^\s"':,.()\[\]])"""
_PLACES = (
    re.compile(rf"""{_PATH}["']?(?::|[:,]? line )(?P<line>\d+)"""),
    re.compile(rf"""line (?P<line>\d+) (?:of|in)(?: file)? ["']?{_PATH}"""),
)
_MISSING = re.compile(r"No such file|is missing|does not exist")
_ONLY_ROOT = re.compile(r"its user ([\w.-]+) cannot read (/.*), which only root can read")
_NOT_TEXT = (".pem", ".key", ".crt", ".der", ".p12")


def config_files_changed_since_start(facts: HostBootFacts, unit: str) -> list[str]:
    """Return the configuration files of a unit that changed after it started."""
    services = (it for it in facts.services_changed_since_start.value or () if it.unit == unit)
    files = (file for it in services for file in it.files if file.startswith("/etc/"))
    return [it for it in files if not it.endswith(_NOT_TEXT)][:MAX_FILES]


def firewall_test_command(unit: str, facts: HostBootFacts) -> str:
    """Return the command that tests a firewall's saved rules without loading them, if any."""
    is_red_hat = package_install_command(facts).startswith("dnf")
    tests = (
        f"nft -c -f /etc/{'sysconfig/' * is_red_hat}nftables.conf",
        "iptables-restore --test /etc/iptables/rules.v4",
        "iptables-restore --test /etc/sysconfig/iptables",
    )
    return dict(zip(FIREWALL_UNITS, tests, strict=True)).get(unit, "")


def error_location(message: str) -> FileLocation | None:
    """Return the file and line that the message of a configuration test names, if any."""
    match = next(filter(None, (pattern.search(message) for pattern in _PLACES)), None)
    return FileLocation(file=match["file"], line=int(match["line"])) if match else None


def config_error_fix(unit: str, message: str, facts: HostBootFacts) -> str:
    """Return the fix for a message of a service's configuration test.

    It never restarts the service, which would stay down if the error remained.
    """
    if unit in MAAS_SNAP or unit.startswith("maas-dhcpd"):
        return Fix.advice(
            "correct the DHCP snippet or the setting in MAAS, which overwrites the generated file"
        )
    return _edit_configuration_fix(unit, message, facts)


def _edit_configuration_fix(unit: str, message: str, facts: HostBootFacts) -> str:
    test, note = firewall_test_command(unit, facts), "correct the error"
    if match := _ONLY_ROOT.fullmatch(message):
        note = f"give the user {match[1]} read access to that file"
        return with_shell_comment(f"ls -lL {quote(match[2])}", note)
    if location := error_location(message):
        return edit_file_command(location, note, then=test)
    path = match["file"] if (match := re.search(_PATH, message)) else ""
    if path and _MISSING.search(message):
        note = "restore that file, or correct its path in these lines"
        return with_shell_comment(f"grep -rnsF {quote(path)} /etc", note)
    if path and re.search("cannot read|Permission denied", message):
        return with_shell_comment(f"namei -l {quote(path)}", "give the service's user access")
    named = [path] if path and message.startswith(f"{path}: ") else []
    if files := named or config_files_changed_since_start(facts, unit):
        return join_fixes(edit_file_command(it, note, then=test) for it in files)
    shown = f"ls -la {quote(path)}" if path else test or f"systemctl cat {quote_units(unit)}"
    return with_shell_comment(shown, "correct the error before the service stops")
