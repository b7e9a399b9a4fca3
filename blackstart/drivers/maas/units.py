"""Replace MAAS's ``unknown`` states with those of the services' systemd units.

MAAS reports a service as unknown until its monitor has checked it. That takes 30 s after a start,
and minutes if the monitor hangs. The snap has no unit per service, so its states stay unknown.
"""

from collections.abc import Sequence
from contextlib import suppress

from blackstart.drivers.base import CommandRunner
from blackstart.errors import DriverError
from blackstart.model.network.maas_facts import MaasRackController, MaasRackService
from blackstart.model.network.maas_health import controller_host
from blackstart.model.site.inventory import Inventory
from blackstart.pace import paced

TIMEOUT_S = paced(5.0)
_UNITS = {
    "agent": "maas-agent",
    "dhcpd": "maas-dhcpd",
    **dict.fromkeys(("bind9", "dns_rack"), "named"),
    **dict.fromkeys(("http", "reverse_proxy"), "maas-http"),
    **dict.fromkeys(("ntp_rack", "ntp_region"), "chrony"),
    **dict.fromkeys(("proxy", "proxy_rack"), "maas-proxy"),
    **dict.fromkeys(("syslog_rack", "syslog_region"), "maas-syslog"),
}
_RUNNING = MaasRackService(status="running", info="its unit is active")


def with_unit_states(
    inventory: Inventory, runner: CommandRunner, racks: Sequence[MaasRackController]
) -> tuple[MaasRackController, ...]:
    """Return the controllers, with each unknown service as running if its unit is active."""

    def resolve(rack: MaasRackController) -> MaasRackController:
        host = controller_host(inventory, racks, rack)
        unknown = [
            name
            for name, service in rack.services.items()
            if name in _UNITS and service.status == "unknown" and not service.left_to_the_region
        ]
        states: list[str] = []
        if unknown and inventory.ssh_of(host):
            command = f"systemctl is-active {' '.join(_UNITS[name] for name in unknown)}"
            with suppress(DriverError):
                states = runner.run(host, command, timeout_s=TIMEOUT_S).stdout.split()
        active = [name for name, state in zip(unknown, states, strict=False) if state == "active"]
        return rack.model_copy(update={"services": rack.services | dict.fromkeys(active, _RUNNING)})

    return tuple(map(resolve, racks))
