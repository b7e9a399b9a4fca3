"""Check that SELinux allows systemd to start custom services.

Reads /etc/selinux/config and the SELinux labels of the services' programs.
"""

import pytest

from blackstart.checking import BootFactsByHost, boot_facts, expect, value_of
from blackstart.facts import LoadedSystemdUnit, SelinuxProgram

pytestmark = pytest.mark.check

NOT_FOR_SYSTEMD = (
    *("user_home_t", "admin_home_t", "data_home_t", "gconf_home_t", "config_home_t"),
    *("cache_home_t", "user_tmp_t", "unlabeled_t"),
)
"""SELinux types of unlabelled files and of files created in a home or /tmp. mv(1) keeps them."""


def _was_started_under_enforcing(program: SelinuxProgram, unit: LoadedSystemdUnit) -> bool:
    """Return whether systemd has already started this program under enforcing SELinux.

    If so, a local policy evidently allows it, despite its label.
    """
    return (
        program.enforced_s is not None
        and unit.active == "active"
        and program.enforced_s <= unit.since_s
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_selinux_lets_units_start(host: str, host_boot_facts: BootFactsByHost) -> None:
    """SELinux allows systemd to run the program of every enabled custom unit.

    A program that is labelled as a home directory file can be run by hand, but not by systemd.

    Notes: Applies if SELinux is enforcing. The same holds for /tmp labels and unlabelled files. Not
    checked: the policy itself.
    """
    facts = boot_facts(host_boot_facts, host)
    programs = value_of(facts.selinux_labels)
    if not programs:
        pytest.skip(
            f"SELinux is not enforcing, or there is no custom unit ({facts.selinux_labels.source})"
        )
    units = {it.name: it for it in value_of(facts.units) if it.wanted_by}
    wrong = [
        it
        for it in programs
        if it.label in NOT_FOR_SYSTEMD
        and it.unit in units
        and not _was_started_under_enforcing(it, units[it.unit])
    ]
    expect(
        not wrong,
        "; ".join(
            f"{it.unit} would not start: {it.path} has the SELinux label {it.label}" for it in wrong
        ),
        evidence=facts.selinux_labels.source,
        fix="copy the program to /usr/local/bin and use that path in the unit, or give it the "
        "SELinux type bin_t; see semanage-fcontext(8)",
    )
