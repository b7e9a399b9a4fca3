"""Find what keeps a service from starting at boot: unit conditions, passphrases, user units.

Formats: systemd.unit(5), "Conditions and Asserts"; openvpn(8), ``auth-user-pass`` and ``askpass``;
ssl_certificate_key of nginx, SSLCertificateKeyFile of Apache.
"""

from collections.abc import Mapping
from typing import Any

from blackstart.drivers.sections import (
    HIDDEN,
    ShellScriptFile,
    UnexpectedOutputError,
    only_if_path_exists,
    shell_section,
)
from blackstart.model.hosts.boot import BootPasswordPrompt, SystemdUserUnit, UnmetUnitCondition
from blackstart.model.values.observed import Observed
from blackstart.observe.collect.host.subject import FactParser, HostFactTopic, Lines

_SH = ShellScriptFile(__file__)
_YES = {"yes": True, "no": False}


def read_conditions(lines: Lines) -> tuple[UnmetUnitCondition, ...]:
    """Parse the unmet start conditions of units from ``FILE KEY=VALUE`` lines.

    A drop-in can clear earlier conditions of its unit: ``FILE reset`` clears all, and ``FILE reset
    KEY`` those of one setting. Raises ``ValueError``.
    """
    found: list[UnmetUnitCondition] = []
    for line in lines:
        file, _, text = line.partition(" ")
        unit = next((part for part in file.removesuffix(".d").split("/") if ".service" in part), "")
        word, _, key = text.partition(" ")
        if not unit or ("=" not in text and word != "reset"):
            raise UnexpectedOutputError.quoting(line)
        unit = unit.removesuffix(".d")
        if word == "reset":
            taken = f"{key}=" if key else "Condition"
            found = [it for it in found if it.unit != unit or not it.text.startswith(taken)]
        else:
            found.append(UnmetUnitCondition(unit=unit, file=file, text=text))
    # These units have their own root directory, so the host's paths do not apply.
    apart = {it.unit for it in found if it.text.startswith("Root")}
    return tuple(
        it for it in found if it.unit not in apart or it.text.startswith(("Condition", "Assert"))
    )


def parse_passphrase_prompts(lines: Lines) -> tuple[BootPasswordPrompt, ...]:
    """Parse the services that prompt for a passphrase from ``UNIT FILE`` lines."""
    pairs = [line.split(" ", 1) for line in lines]
    if not all(unit.endswith(".service") and file.startswith("/") for unit, file in pairs):
        raise UnexpectedOutputError.quoting(lines[0])
    return tuple(BootPasswordPrompt(unit=unit, file=file) for unit, file in pairs)


def read_user_units(lines: Lines) -> tuple[SystemdUserUnit, ...]:
    """Parse systemd user units from ``USER LINGERS STARTS KIND UNIT`` lines.

    Raises ``ValueError`` or ``KeyError``.
    """
    found = []
    for line in lines:
        user, lingers, starts, kind, name = line.split()
        found.append(
            SystemdUserUnit(
                user=int(user),
                name=name,
                lingers=_YES[lingers],
                starts=_YES[starts],
                quadlet=kind == "quadlet",
            )
        )
    return tuple(found)


def _parse_facts(reader: FactParser) -> Mapping[str, Observed[Any]]:
    return {
        "false_unit_conditions": reader.fact("conditions", read_conditions),
        "password_prompts": reader.fact("typed_keys", parse_passphrase_prompts),
        "user_units": reader.fact("user_units", read_user_units),
    }


CONDITIONS = HostFactTopic(
    _parse_facts,
    (
        shell_section(
            "conditions",
            5,
            HIDDEN + _SH("conditions"),
            source="Condition and Assert settings of units, and the files that they name",
        ),
        only_if_path_exists(
            shell_section(
                "typed_keys",
                5,
                HIDDEN + _SH("typed_keys"),
                source="configuration of openvpn, nginx, apache2",
            ),
            *("/etc/openvpn", "/etc/nginx", "/etc/apache2"),
        ),
        shell_section(
            "user_units", 5, _SH("user_units"), source="systemd user units, /var/lib/systemd/linger"
        ),
    ),
)
