"""The drivers with which ``doctor`` tests each endpoint of an inventory separately."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass

from blackstart.drivers.base import (
    CommandRunner,
    DnsResolverProtocol,
    K3sClientProtocol,
    PowerControl,
)
from blackstart.drivers.endpoint_results import Question
from blackstart.drivers.maas.api import MaasApiClient
from blackstart.drivers.sudo import RootAccessMode
from blackstart.model.site.inventory import Inventory


@dataclass(frozen=True, slots=True)
class EndpointDrivers:
    """One driver for each kind of endpoint. An API that is not declared is ``None``."""

    inventory: Inventory
    runner: CommandRunner
    power: PowerControl
    names: DnsResolverProtocol
    hypervisors: Mapping[str, Question]
    """The test of each hypervisor API endpoint, by the endpoint's name."""
    maas: MaasApiClient | None
    k3s: K3sClientProtocol | None
    privilege: Callable[[str], RootAccessMode] | None = None
