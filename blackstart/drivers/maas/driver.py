"""The ``IpamProtocol`` and ``ImageImportControl`` for MAAS 3.4 and later.

Pitfalls of this API:

- Lists are filtered, not refused: a key without administrator rights gets ``200 []`` for rack
  controllers.
- The lists of fixed addresses are separate: an address in ``reservedips/`` is free according to
  ``ipaddresses/``.
"""

from collections.abc import Callable, Mapping
from typing import Any

from blackstart.drivers.maas import responses
from blackstart.drivers.maas.api import CALL_S, NO_SUCH_ENDPOINT, MaasApiClient
from blackstart.drivers.timeouts import gather
from blackstart.errors import DriverError, Rejected
from blackstart.model.network.maas_facts import (
    MaasBootImage,
    MaasDynamicRange,
    MaasEvent,
    MaasFacts,
    MaasIpReservation,
    MaasNode,
    MaasRackController,
    MaasVersion,
)
from blackstart.model.results.cause import FindingRootCause
from blackstart.model.values.observed import Observed, unknown_fact
from blackstart.pace import paced
from blackstart.runtime.invocation import blackstart_command

WORKERS = 4
OBSERVE_S = paced(30.0)
EVENTS = 100
"""How many of the newest events are read; MAAS returns at most 1000."""
IMPORT_BEGAN = "Started importing"
"""The event that MAAS logs, up to 3.7, once an image import has reached its sources."""
WITHOUT_RESERVED_IPS = ("3.4", "3.5")
NO_ADMINISTRATOR = (
    "the API key does not belong to an administrator, and MAAS silently omits what "
    "non-administrators "
    "may not see (docs/how-to/maas.md)"
)
FILTERS = FindingRootCause(
    "MAAS",
    "MAAS returns incomplete lists, because the API key does not belong to an administrator",
    "use an administrator's API key: maas apikey --username NAME",
)

VERSION = "version/"
WHOAMI = "users/?op=whoami"
SUBNETS = "subnets/"
RANGES = "subnets/ID/?op=reserved_ip_ranges"
RESERVED_IPS = "reservedips/"
IP_ADDRESSES = "ipaddresses/?all=true"
HELD = f"{RESERVED_IPS}, {IP_ADDRESSES}"
NODES = "machines/, devices/"
DNS = "dnsresources/?all=true"
DOMAINS = "domains/"
RACKS = "rackcontrollers/"
LOG = "events/?op=query"
IMAGES = "boot-resources/ID/"
IMPORTING = "boot-resources/?op=is_importing"
SYNC = "maas/?op=get_config&name=boot_images_auto_import"
FILTERED = frozenset({HELD, NODES, DNS, RACKS, LOG})
"""The requests that MAAS answers completely only for administrators."""


class MaasDriver:
    """The driver for one MAAS: reads its facts and controls image imports. Thread-safe."""

    def __init__(self, api: MaasApiClient) -> None:
        self._api = api

    def observe(self) -> MaasFacts:
        """Read all facts within about 50 s; an unreadable fact has an error. Never raises.

        If the API key is rejected, no further request is made with it.
        """
        ask = self._api.get
        first = gather(
            {
                VERSION: lambda: responses.parse_version(ask(VERSION)),
                WHOAMI: lambda: responses.parse_is_administrator(ask("users/", op="whoami")),
            },
            workers=WORKERS,
            timeout_s=CALL_S + 1,
        )
        version: Observed[MaasVersion] = _result_as_fact(VERSION, first)
        administrator = _attach_failure_cause(_result_as_fact(WHOAMI, first))
        calls = self._fact_requests(version)
        found = gather(
            {name: _unless_filtered(name, administrator, call) for name, call in calls.items()},
            workers=WORKERS,
            timeout_s=OBSERVE_S,
        )
        return MaasFacts(
            version=version,
            is_admin_key=administrator,
            reservations=_with_hostnames(
                _result_as_fact(HELD, found), _result_as_fact(NODES, found)
            ),
            nodes=_result_as_fact(NODES, found),
            subnets=_result_as_fact(SUBNETS, found),
            dynamic_ranges=_result_as_fact(RANGES, found),
            dns_records=_result_as_fact(DNS, found),
            is_authoritative_by_domain=_result_as_fact(DOMAINS, found),
            racks=_result_as_fact(RACKS, found),
            images=_result_as_fact(IMAGES, found),
            is_importing_images=_result_as_fact(IMPORTING, found),
            auto_imports_images=_result_as_fact(SYNC, found),
            events=_result_as_fact(LOG, found),
        )

    def controllers(self) -> tuple[MaasRackController, ...]:
        """Return the rack controllers with their services. Raises ``DriverError``."""
        return responses.parse_rack_controllers(self._api.get(RACKS))

    def start_import(self) -> None:
        """Start an import of boot images. Raises ``DriverError``.

        MAAS also accepts an import that then fails; only ``MaasBootImage.complete`` proves success.
        """
        self._api.post("boot-resources/", op="import")

    def stop_import(self) -> None:
        """Stop the running image import, if there is one. Raises ``DriverError``."""
        self._api.post("boot-resources/", op="stop_import")

    def is_importing(self) -> bool:
        """Return whether MAAS reports a running import. Raises ``DriverError``.

        Up to 3.7, MAAS tests a database lock, which a poll may never find held. Later versions
        report the state of the import's workflow.
        """
        return responses.parse_boolean(self._api.get("boot-resources/", op="is_importing"))

    def last_import_id(self) -> int:
        """Return the id of the event for the start of the last import, or 0 if there is none.

        Raises ``DriverError``.
        """
        began = (
            event.id for event in self._fetch_recent_events() if IMPORT_BEGAN in event.description
        )
        return max(began, default=0)

    def incomplete_images(self) -> tuple[str, ...]:
        """Name the images whose newest version is incomplete. Raises ``DriverError``."""
        return tuple(
            f"{image.name} {image.architecture}"
            for image in self._fetch_images()
            if not image.complete
        )

    def _fact_requests(self, version: Observed[MaasVersion]) -> Mapping[str, Callable[[], Any]]:
        ask = self._api.get
        return {
            HELD: lambda: self._fetch_reservations(version),
            NODES: self._fetch_nodes,
            SUBNETS: lambda: responses.parse_subnets(ask(SUBNETS)),
            RANGES: self._fetch_dynamic_ranges,
            DNS: lambda: responses.parse_dns_records(ask("dnsresources/", all="true")),
            DOMAINS: lambda: responses.parse_domains(ask(DOMAINS)),
            RACKS: self.controllers,
            IMAGES: self._fetch_images,
            IMPORTING: self.is_importing,
            SYNC: lambda: responses.parse_boolean(
                ask("maas/", op="get_config", name="boot_images_auto_import")
            ),
            LOG: self._fetch_recent_events,
        }

    def _fetch_recent_events(self) -> tuple[MaasEvent, ...]:
        return responses.parse_events(
            self._api.get("events/", op="query", level="DEBUG", limit=EVENTS)
        )

    def _fetch_reservations(self, version: Observed[MaasVersion]) -> tuple[MaasIpReservation, ...]:
        """Fetch all kinds of address reservation, and fail if any of the lists fails.

        A single list would show reserved addresses as free.
        """
        series = version.value.series if version.value else None
        held = () if series in WITHOUT_RESERVED_IPS else self._fetch_reserved_ips(series)
        answer = self._api.get("ipaddresses/", all="true")
        return held + responses.parse_ip_addresses(answer, f"maas GET {IP_ADDRESSES}")

    def _fetch_reserved_ips(self, series: str | None) -> tuple[MaasIpReservation, ...]:
        """Fetch ``reservedips/`` (MAAS 3.6 and later), tolerating 404 if the version is unknown."""
        try:
            answer = self._api.get(RESERVED_IPS)
        except Rejected as error:
            if series is None and str(error).startswith(f"404 {NO_SUCH_ENDPOINT}"):
                return ()
            raise
        return responses.parse_reserved_ips(answer, f"maas GET {RESERVED_IPS}")

    def _fetch_nodes(self) -> tuple[MaasNode, ...]:
        machines = responses.parse_machines(self._api.get("machines/"))
        return machines + responses.parse_devices(self._api.get("devices/"))

    def _fetch_dynamic_ranges(self) -> tuple[MaasDynamicRange, ...]:
        """Fetch the dynamic ranges of every subnet."""
        return tuple(
            found
            for subnet in responses.parse_subnets(self._api.get(SUBNETS))
            for found in responses.parse_dynamic_ranges(
                subnet.id, self._api.get(f"subnets/{subnet.id}/", op="reserved_ip_ranges")
            )
        )

    def _fetch_images(self) -> tuple[MaasBootImage, ...]:
        ids = responses.parse_image_ids(self._api.get("boot-resources/"))
        return tuple(
            responses.parse_image(self._api.get(f"boot-resources/{number}/")) for number in ids
        )


def _unless_filtered[T](
    name: str, administrator: Observed[bool], call: Callable[[], T]
) -> Callable[[], T]:
    """Return ``call`` if this user may see its full response, or else a function that raises.

    MAAS silently omits entries from some lists for users who are not administrators.
    """

    def refuse() -> T:
        refused = Rejected(administrator.error or NO_ADMINISTRATOR)
        refused.because = administrator.because or FILTERS
        raise refused

    if administrator.value is None:
        return refuse
    return refuse if name in FILTERED and not administrator.value else call


def _result_as_fact(what: str, found: Mapping[str, Any]) -> Observed[Any]:
    source = f"maas GET {what}"
    if isinstance(found[what], DriverError):
        return unknown_fact(source, found[what])
    return Observed(source=source, value=found[what])


def _attach_failure_cause(administrator: Observed[bool]) -> Observed[bool]:
    """Record a failed ``whoami`` request as the common cause of the requests skipped after it."""
    if administrator.value is not None:
        return administrator
    message = (administrator.error or "no answer").removeprefix("MAAS: ")
    fix = f"test the connection with: {blackstart_command('doctor')}"
    cause = FindingRootCause("MAAS", f"MAAS could not be read ({message})", fix)
    return administrator.model_copy(update={"because": cause})


def _with_hostnames(
    held: Observed[tuple[MaasIpReservation, ...]], nodes: Observed[tuple[MaasNode, ...]]
) -> Observed[tuple[MaasIpReservation, ...]]:
    """Add host names to the reservations, if the nodes could be read."""
    if held.value is None or nodes.value is None:
        return held
    return Observed(source=held.source, value=responses.add_hostnames(held.value, nodes.value))
