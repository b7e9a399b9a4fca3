"""Classify rules by their text, as nft(8) and iptables-save(8) list them, and combine listings."""

import re
from collections.abc import Iterable, Mapping

from blackstart.model.firewall.iptables import read_iptables
from blackstart.model.firewall.nft import read_nft
from blackstart.model.firewall.rules import Ruleset

SINGLE_BAN = re.compile(r"(?i)(-s|ip6? saddr) [\da-f.:]+(/32|/128)? (-j )?(drop|reject).*")


def filters_input(chain: str, rules: Iterable[str]) -> bool:
    """Return whether a chain's filter rules can only affect the host's own ports."""
    hooks = " ".join(it for it in rules if it.startswith("hook "))
    return not re.search(r"(?i)forward|output|routing|DOCKER-USER", f"{chain} {hooks}")


def read_ruleset(nft: str, iptables: Mapping[int, Iterable[str]]) -> Ruleset:
    """Parse nft's JSON together with the filter table of iptables for each IP version."""
    tables = dict(read_nft(nft)) if nft else {}
    for version, lines in iptables.items():
        tables |= {(key[0], "iptables"): it for key, it in read_iptables(lines, version).items()}
    return tables
