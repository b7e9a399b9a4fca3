"""The kernel and the release."""

from blackstart.drivers.sections import ShellScriptFile, builtin_section
from blackstart.linux.virtualisation import SET_CONTAINER_TYPE
from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder
from blackstart.observe.hoststate.model import OsVersion
from blackstart.observe.hoststate.subject_base import (
    HostStateTopic,
    HostStateTopicFlag,
    HostStateTopicGroup,
    Lines,
    lines_with_tag,
)
lazy from blackstart.model.values.versions import kernel_key

_SH = ShellScriptFile(__file__)


def _parse_system(lines: Lines) -> OsVersion:
    return OsVersion(
        kernel=lines_with_tag(lines, "kernel")[0],
        boot_id=lines_with_tag(lines, "boot")[0],
        release="".join(lines_with_tag(lines, "release")[:1]).strip("\"'"),
        hostname="".join(lines_with_tag(lines, "hostname")[:1]),
        container=bool(lines_with_tag(lines, "container")),
        kernels=tuple(sorted({*lines_with_tag(lines, "image")})),
        wants_reboot=bool(lines_with_tag(lines, "reboot")),
    )


def _compare_systems(comparison: HostStateChangesBuilder, old: OsVersion, new: OsVersion) -> None:
    if old.release != new.release:
        comparison.notes.append(f"release: {old.release} → {new.release}")
    # A copy is renamed, or lacks the DHCP server that names the original.
    names = {old.hostname, new.hostname} - {""}
    if len(names) > 1 and not comparison.rules.isolated:
        text = f"the hostname was {old.hostname}, and is now {new.hostname}"
        fix = "if that is not intended, check /etc/hostname, cloud-init and the DHCP server"
        comparison.add_warning(
            "system", text, "hostname", fix=fix, before=old.hostname, after=new.hostname
        )
    if new.container:
        return
    if old.kernel != new.kernel:
        comparison.fields["kernel"] = (old.kernel, new.kernel)
    newest = max({*new.kernels} - {*old.kernels}, key=kernel_key, default="")
    if kernel_key(newest) > kernel_key(new.kernel):
        comparison.fields["waiting_kernel"] = newest
    comparison.fields["wants_reboot"] = new.wants_reboot


SYSTEM = HostStateTopic(
    "system",
    "kernel",
    _compare_systems,
    lambda output: _parse_system(output.lines("system")),
    (
        builtin_section(
            "system",
            SET_CONTAINER_TYPE + _SH("system"),
            source="/proc/sys/kernel, /etc/os-release, /boot",
        ),
    ),
    category=HostStateTopicGroup.SYSTEM,
    traits=HostStateTopicFlag.SECONDARY,
)
