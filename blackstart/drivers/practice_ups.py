"""Control the rack's emulated UPS through a host's BMC. No real UPS has this interface."""

from dataclasses import dataclass

from pydantic import ValidationError

from blackstart.drivers.redfish import RedfishPowerDriver
from blackstart.errors import Rejected
from blackstart.model.faults.practice_ups import PATH, PowerSequenceProgress, PowerSequenceRequest


@dataclass(frozen=True, slots=True)
class EmulatedUpsDriver:
    """The ``EmulatedUpsControl`` implementation, which talks to the BMC of ``host``."""

    controllers: RedfishPowerDriver
    host: str

    def outage_progress(self) -> PowerSequenceProgress:
        """Return the progress of the latest simulated outage."""
        try:
            return PowerSequenceProgress.model_validate(
                self.controllers.read(self.host, PATH).get("Course")
            )
        except ValidationError as error:
            raise Rejected(
                f"{self.host}: its BMC does not provide the simulated UPS that this version expects"
            ) from error

    def start_outage(self, order: PowerSequenceRequest) -> None:
        """Start a simulated outage with a single command, which is never repeated."""
        self.controllers.post(self.host, f"{PATH}/Play", order.model_dump(mode="json"))

    def end_outage(self) -> None:
        """End the simulated outage and start powering every machine on."""
        self.controllers.post(self.host, f"{PATH}/Restore", {})
