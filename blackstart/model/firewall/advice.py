"""Say how to save firewall rules without locking the owner out or breaking the next boot."""

import re
from collections.abc import Iterable

_INTERFACE_INDEX = re.compile(r'\b([io]if)(?= (!= )?(?!"lo")["{])')


def with_interface_names(rule: str) -> str:
    """Replace ``iif`` and ``oif``, which make a file fail to load while an interface is absent."""
    return _INTERFACE_INDEX.sub(r"\1name", rule)


def save_chain_advice(chain: str, rules: Iterable[str], file: str = "") -> str:
    """Return the instruction for a chain, of which a single rule may block the login."""
    advice = (
        f"put your rules of {chain} in {file or 'what the firewall loads at boot'}"
        ", all together and in order, with the chains and sets that they use, but without the "
        "rules of Docker or of a ban tool"
    )
    if any(map(_INTERFACE_INDEX.search, rules)):
        advice += "; use iifname and oifname, because iif and oif fail if the interface is absent"
    return advice
