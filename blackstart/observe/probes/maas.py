"""Probe whether MAAS's API answers, and whether its controllers still run their services.

The request needs a login and the database, unlike MAAS's web page, which nginx serves by itself.
"""

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field

from blackstart.errors import DriverError
from blackstart.model.network.maas_facts import MaasRackController
from blackstart.model.network.maas_health import describe_lost_services, running_services
from blackstart.observe.probes.base import ProbeResult
from blackstart.pace import paced

MAX_REQUESTS_HZ = 1 / paced(5.0)
"""The maximum rate: each request costs MAAS dozens of database queries."""
TIMEOUT_S = paced(10.0)


@dataclass(slots=True)
class MaasHealthRequest:
    """The request of the MAAS probe. Services that ran at its first answer must keep running.

    ``is_tolerated`` says whether the inventory tolerates a change at a path.
    """

    read_controllers: Callable[[], Iterable[MaasRackController]]
    is_tolerated: Callable[[str], bool]
    _expected: tuple[str, ...] | None = field(default=None, init=False)

    def __call__(self) -> ProbeResult:
        """Query MAAS once; any error counts as a failure."""
        try:
            racks = tuple(self.read_controllers())
        except DriverError as error:
            return ProbeResult(False, str(error))
        if self._expected is None:
            self._expected = running_services(racks, self.is_tolerated)
        lost = describe_lost_services(self._expected, racks)
        return ProbeResult(not lost, "; ".join(lost))
