"""Which release changes a distribution supports in one upgrade."""

from collections.abc import Mapping

from blackstart.model.values.versions import version_series

_NUMBERS = {
    **{"stretch": "9", "buster": "10", "bullseye": "11", "bookworm": "12", "trixie": "13"},
    **{"forky": "14", "duke": "15"},
    **{"xenial": "16.04", "bionic": "18.04", "focal": "20.04", "jammy": "22.04", "noble": "24.04"},
}
"""Release numbers by code name; Debian testing, Proxmox and Mint do not publish them."""
_FEDORA_FROM = 22
"""The first Fedora with dnf; Enterprise Linux has lower numbers."""


def release_skipped_by_upgrade(current: str, target: str, numbers: Mapping[str, str]) -> str:
    """Return the number of a release that an upgrade from ``current`` to ``target`` must not skip.

    The result is empty if there is none. Debian and Enterprise Linux support an upgrade to the next
    release only, Fedora to the next two, and Ubuntu up to the next LTS. ``numbers`` maps code names
    to numbers.
    """
    old, new = (
        version_series(_NUMBERS.get(it) or numbers.get(it, it), 2) for it in (current, target)
    )
    if not old or not new:
        return ""
    if old[1:] in ((4,), (10,)) and old[0] >= 16:  # Ubuntu's YY.MM
        lts = (old[0] + 2 - old[0] % 2, 4)
        return f"{lts[0]}.04" if new > lts else ""
    furthest = old[0] + (2 if current.isdigit() and old[0] >= _FEDORA_FROM else 1)
    return str(furthest) if new[0] > furthest else ""
