"""Read whether a host's updates await a reboot.

On Debian and Proxmox VE, a new kernel leaves the marker only if unattended-upgrades is installed.
So the kernel that would boot next is compared with the running one too.
"""

import shlex

from blackstart.drivers import sections
from blackstart.drivers.base import CommandRunner
from blackstart.errors import DriverError
from blackstart.linux.virtualisation import SET_CONTAINER_TYPE
from blackstart.model.hosts.next_kernel import next_kernel
from blackstart.model.results.pending_reboot import MARKER, PendingReboot
from blackstart.observe.collect.host.kernel import LIST_KERNELS, PINS, read_kernels

_SH = sections.ShellScriptFile(__file__)
SECTIONS = (
    sections.builtin_section("kernels", LIST_KERNELS),
    sections.shell_section(
        "pending", 30, SET_CONTAINER_TYPE + _SH("pending", PINS=shlex.join(PINS), MARKER=MARKER)
    ),
)
TIMEOUT_S = sections.max_duration_s(SECTIONS) + sections.LOGIN_S


def read_pending_reboot(runner: CommandRunner, host: str) -> PendingReboot:
    """Return the reasons for which a host should reboot. Raises ``DriverError``."""
    output = sections.run(runner, host, SECTIONS, timeout_s=TIMEOUT_S)
    rows = [line.partition(" ") for line in output["pending"].output()]

    def values(kind: str) -> list[str]:
        return [value.strip() for name, _, value in rows if name == kind]

    try:
        (boot_id,), kernels = values("boot"), read_kernels(output["kernels"].output())
    except ValueError, LookupError:
        raise DriverError(f"{host}: its kernels could not be listed") from None
    if pins := values("pin"):
        kernels = kernels.model_copy(update={"pinned": pins[0]})
    following = None if values("container") else next_kernel(kernels)
    return PendingReboot(
        boot_id=boot_id,
        kernels=(kernels.running, following)
        if following and following != kernels.running
        else None,
        packages=tuple(sorted({*values("package")})),
        has_marker=bool(values("marker")) and not values("package"),
    )
