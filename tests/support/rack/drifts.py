"""Misconfigurations of the rack that have no effect until the next boot."""

from blackstart.practice.rack.topology import PVE, RackGuest
from tests.support.rack.command import on

APPLY_S = 180.0
NO_RESTART_POLICY = """\
set -eu
sed -i 's/restart: unless-stopped/restart: "no"/' /opt/web/compose.yaml
docker compose --project-directory /opt/web up --detach --quiet-pull
docker inspect --format '{{.HostConfig.RestartPolicy.Name}}' web-web-1 | grep -x no"""


def find_guest(name: str) -> RackGuest:
    return next(guest for guest in PVE.guests if guest.name == name)


def remove_reservation(guest: RackGuest) -> None:
    """Replace a reservation with a dynamic host entry, which lasts until the DHCP server starts."""
    on("maas", f"maas-reservation dynamic {guest.mac}", timeout=APPLY_S)


def remove_restart_policy() -> None:
    """Remove the web container's restart policy. The redeployment at boot does not start it."""
    on("docker1", NO_RESTART_POLICY, timeout=APPLY_S)


def corrupt_zone_file() -> None:
    """Add an invalid record to the zone's file. The running server has the zone in memory."""
    file = f"/etc/bind/zones/{PVE.domain}"
    on("maas", f"echo 'printer IN A 10.77.0' >>{file} && ! named-checkzone {PVE.domain} {file}")
