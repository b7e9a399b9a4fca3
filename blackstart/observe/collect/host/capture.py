"""Save a host's output for a bug report, with secrets removed and names and addresses replaced.

The same name gets the same replacement everywhere, and addresses of one network stay in one
network, so that checks give the same results for the file as for the host. The tests in
``tests/looks`` read such files unchanged.
"""

import html
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from ipaddress import AddressValueError, IPv4Address, IPv6Address

from blackstart.drivers.hypervisors import OVER_SSH
from blackstart.drivers.sections import ScriptSectionOutput
from blackstart.observe.collect.host.subject import read_files, split_unreadable
from blackstart.runtime.redaction import mask

WHOLE = "whole host"
HOST, DOMAIN = "a1", "lab.test"
NETWORKS = ("192.0.2", "198.51.100", "203.0.113")
"""The IPv4 networks that are reserved for documentation (RFC 5737)."""
GENERIC = frozenset(
    {
        *("backup", "data", "debian", "dhcp", "dns", "docker", "home", "host", "k3s", "local"),
        *("lan", "localhost", "maas", "media", "nas", "node", "proxmox", "pve", "root", "router"),
        *("server", "storage", "ubuntu"),
    }
)
"""Names that are kept, because they identify nobody and occur in paths such as /etc/pve."""
_V4 = re.compile(r"(?<![\d.])(\d{1,3}(?:\.\d{1,3}){3})(?![\d.]*\d)")
_V6 = re.compile(r"(?<![\w:.])([0-9a-fA-F]{0,4}(?::[0-9a-fA-F]{0,4}){2,7})(?![\w:])")
_MAC = re.compile(r"(?<![\w:])((?:[0-9a-fA-F]{2}:){5}[0-9a-fA-F]{2})(?![\w:])")
_MAC_NAME = re.compile(r"\benx([0-9a-f]{12})\b")
_EMAIL = re.compile(r"[\w.+-]+@[\w-]+(?:\.[\w-]+)+")
_HOME = re.compile(r"/home/([\w.-]+)")
_SERIAL = re.compile(
    r"(/dev/disk/by-id/(?!\S*uuid)\S*?[_.-])([0-9A-Za-z]*\d[0-9A-Za-z]{6,})(?=[-:\s]|$)"
)


@dataclass
class HostDataAnonymiser:
    """An anonymiser that consistently replaces the names and addresses that identify a host."""

    names: Mapping[str, str]
    """The replacement of each name, matched as a whole word and ignoring case."""
    _given: dict[str, dict[str, str]] = field(default_factory=dict)

    def hide(self, text: str) -> str:
        """Remove secrets from a line, and replace its names, addresses and serial numbers."""
        text = _EMAIL.sub(f"person@{DOMAIN}", mask(text))
        text = _MAC.sub(lambda match: self._replace_mac(match[1].lower()), text)
        text = _MAC_NAME.sub(lambda match: f"enx{self._replace_mac_digits(match[1])}", text)
        text = _V4.sub(lambda match: self._replace_ipv4(match[1]), text)
        text = _V6.sub(lambda match: self._replace_ipv6(match[1]), text)
        text = _SERIAL.sub(
            lambda match: match[1] + self._pseudonym_for("serial", match[2], "SERIAL{}"), text
        )
        for name, other in self.names.items():
            text = re.sub(rf"(?<![\w-]){re.escape(name)}(?![\w-])", other, text, flags=re.I)
        return text

    def _pseudonym_for(self, kind: str, word: str, form: str) -> str:
        known = self._given.setdefault(kind, {})
        return known.setdefault(word, form.format(len(known) + 1))

    def _replace_mac(self, text: str) -> str:
        if text in ("00:00:00:00:00:00", "ff:ff:ff:ff:ff:ff"):
            return text
        plain = self._replace_mac_digits(text.replace(":", ""))
        return ":".join(plain[at : at + 2] for at in range(0, 12, 2))

    def _replace_mac_digits(self, plain: str) -> str:
        number = self._pseudonym_for("mac", plain, "{}")
        return f"02{int(number):010x}"

    def _replace_ipv4(self, text: str) -> str:
        try:
            address = IPv4Address(text)
        except AddressValueError:
            return text
        if address.is_loopback or address.is_unspecified or address.is_multicast:
            return text
        if text.startswith("255.") or text.rpartition(".")[0] in NETWORKS:
            return text
        network, _, last = text.rpartition(".")
        number = int(self._pseudonym_for("network", network, "{}")) - 1
        told = NETWORKS[number] if number < len(NETWORKS) else f"10.0.{number}"
        return f"{told}.{last}"

    def _replace_ipv6(self, text: str) -> str:
        try:
            address = IPv6Address(text)
        except AddressValueError:
            return text
        if address.is_loopback or address.is_unspecified or address.is_multicast:
            return text
        number = int(self._pseudonym_for("v6", address.exploded, "{}"))
        return f"{'fe80' if address.is_link_local else '2001:db8'}::{number:x}"


def build_pseudonyms(
    answers: Mapping[str, ScriptSectionOutput], declared: Iterable[str], domain: str
) -> HostDataAnonymiser:
    """Build the anonymiser for a host's output.

    It replaces the host's name, the names in /etc/hosts, users with a home directory, the names of
    the hypervisor's objects, and the ``declared`` names.
    """
    own = next(iter(answers["own_name"].lines), "")
    files = answers["files"].lines
    listed = [
        name
        for line in files
        if re.match(r"\d+:[0-9a-fA-F.:]+\s", line)
        for name in line.rstrip("|").partition("#")[0].split()[1:]
    ]
    domains = {domain, *(name.partition(".")[2] for name in (own, *listed))} - {"", "localdomain"}
    people = {
        name for answer in answers.values() for line in answer.lines for name in _HOME.findall(line)
    }
    names = dict.fromkeys(domains - GENERIC, DOMAIN)
    short = own.partition(".")[0]
    if short and short not in GENERIC:
        names[short] = HOST
    others = {name.partition(".")[0] for name in (*declared, *listed)} | people
    for name in sorted(others - {*names, *GENERIC}):
        if len(name) > 1 and not name.startswith("ip6-"):
            names[name] = f"name{len(names)}"
    for name in sorted(_hypervisor_names(answers)):
        other = names.setdefault(name, f"name{len(names)}")
        in_xml = html.escape(name).replace("&#x27;", "'")
        names |= dict.fromkeys((in_xml, in_xml.replace("'", "&apos;")), other)
    return HostDataAnonymiser(dict(sorted(names.items(), key=lambda item: -len(item[0]))))


def _hypervisor_names(answers: Mapping[str, ScriptSectionOutput]) -> Iterator[str]:
    """Yield the private names in the hypervisors' sections, which are named ``API.SECTION``."""
    for api, driver in OVER_SSH.items():
        own = {
            key.partition(".")[2]: it for key, it in answers.items() if key.startswith(f"{api}.")
        }
        yield from driver.private_names(own, GENERIC) if own else ()


def format_capture(answers: Mapping[str, ScriptSectionOutput], names: HostDataAnonymiser) -> str:
    """Format all sections, anonymised, as a ``.look`` file for ``tests/looks``."""
    parts = [f"== {WHOLE}"]
    for section, answer in answers.items():
        if answer.error is not None:
            parts += [f"== {section} !", names.hide(answer.error)]
        elif section == "files":
            readable, unreadable = split_unreadable(answer.lines)
            parts += [f"== file {names.hide(path)} !" for path in unreadable]
            for path, rows in read_files(readable).items():
                parts += [f"== file {names.hide(path)}", *(names.hide(text) for _, text in rows)]
        else:
            parts += [f"== {section}", *map(names.hide, answer.lines)]
    marks = {f"== {section}" for section in answers} | {f"== {WHOLE}"}
    return "".join(
        f" {line}\n"
        if line.startswith("== ") and not _is_section_header(line, marks)
        else f"{line}\n"
        for line in parts
    )


def _is_section_header(line: str, marks: set[str]) -> bool:
    return line in marks or line.removesuffix(" !") in marks or line.startswith("== file /")
