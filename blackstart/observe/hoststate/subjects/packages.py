"""The installed packages, which are read only around an upgrade, and the revisions of snaps."""

from collections.abc import Mapping

from blackstart.drivers.sections import ShellScriptFile, builtin_section, shell_section
from blackstart.model.results.fixes import Fix
from blackstart.observe.hoststate.changes import join_first_names
from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder
from blackstart.observe.hoststate.model import InstalledPackageState
from blackstart.observe.hoststate.subject_base import (
    HostStateTopic,
    HostStateTopicFlag,
    HostStateTopicGroup,
    Lines,
    UnreadableHostStateError,
)
lazy from blackstart.model.values.versions import version_sort_key

_SH = ShellScriptFile(__file__)
_ABSENT = ("not-installed", "config-files")
_WORKING = ("installed", "triggers-pending", "triggers-awaited")
_PRODUCTS = ("proxmox-ve", "pve-manager", "proxmox-backup-server", "proxmox-mailgateway")
"""Packages that apt may remove to resolve a conflict, while their services keep running for now."""


def _parse_packages(lines: Lines) -> InstalledPackageState:
    versions: dict[str, set[str]] = {}
    unfinished = set()
    for line in lines:
        status, name, *version = line.split()
        if status in _ABSENT or name == "gpg-pubkey":
            continue
        versions.setdefault(name, set()).update(version)
        if status not in _WORKING:
            unfinished.add(name)
    if not versions:
        raise UnreadableHostStateError("the package manager lists no packages")
    return InstalledPackageState(
        versions={
            name: ", ".join(sorted(each, key=version_sort_key)) for name, each in versions.items()
        },
        unfinished=tuple(sorted(unfinished)),
    )


def _compare_packages(
    comparison: HostStateChangesBuilder, old: InstalledPackageState, new: InstalledPackageState
) -> None:
    had, has = old.versions, new.versions
    comparison.fields["added"] = {name: has[name] for name in sorted(has.keys() - had)}
    comparison.fields["removed"] = {name: had[name] for name in sorted(had.keys() - has)}
    comparison.fields["changed"] = {
        name: (had[name], has[name]) for name in sorted(had.keys() & has) if had[name] != has[name]
    }
    if unfinished := [name for name in new.unfinished if name not in old.unfinished]:
        text = f"the installation of {join_first_names(unfinished)} is incomplete"
        comparison.add_loss(
            "packages", text, Fix.advice("let dpkg finish configuring them", "dpkg --audit")
        )
    for name in _PRODUCTS:
        if name in had and name not in has:
            comparison.add_loss(
                "packages", f"{name} has been removed", f"reinstall the package {name}"
            )


def _compare_snaps(
    comparison: HostStateChangesBuilder, old: Mapping[str, str], new: Mapping[str, str]
) -> None:
    for name in sorted(old.keys() & new.keys()):
        if text := describe_refresh(name, old, new):
            comparison.add_change("snaps", text, name, before=old[name], after=new[name])


def describe_refresh(name: str, old: Mapping[str, str], new: Mapping[str, str]) -> str:
    """Return a sentence about a snap's changed revision; nothing if it has not changed."""
    if name not in old or name not in new or old[name] == new[name]:
        return ""
    return f"the snap {name} changed from revision {old[name]} to {new[name]}"


PACKAGES = HostStateTopic(
    "packages",
    "packages",
    _compare_packages,
    lambda output: _parse_packages(output.lines("packages")),
    (shell_section("packages", 60, _SH("packages"), source="dpkg-query -W, rpm -qa"),),
    category=HostStateTopicGroup.PACKAGES,
)
SNAPS = HostStateTopic(
    "snaps",
    "revisions of snaps",
    _compare_snaps,
    lambda output: dict(line.split() for line in output.lines("snaps")),
    (builtin_section("snaps", _SH("snaps"), source="/snap"),),
    category=HostStateTopicGroup.SYSTEM,
    traits=HostStateTopicFlag.SECONDARY,
)
"""snapd refreshes snaps by itself, so these are read around every fault."""
