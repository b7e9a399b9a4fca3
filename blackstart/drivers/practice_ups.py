"""The rack's UPS, at the management controller of its host. No real UPS has this interface."""

from __future__ import annotations

from dataclasses import dataclass

from pydantic import ValidationError

from blackstart.drivers.redfish import RedfishPower
from blackstart.errors import Rejected
from blackstart.model.practice_ups import PATH, Course, Order


@dataclass(frozen=True, slots=True)
class RackUps:
    """``PracticeUps`` through the controller of ``host``."""

    controllers: RedfishPower
    host: str

    def course(self) -> Course:
        """How the last history went, or goes."""
        try:
            return Course.model_validate(self.controllers.read(self.host, PATH).get("Course"))
        except ValidationError as error:
            raise Rejected(
                f"{self.host}: its BMC does not provide the practice UPS that this version expects"
            ) from error

    def play(self, order: Order) -> None:
        """Begin a history: one command, sent once."""
        self.controllers.post(self.host, f"{PATH}/Play", order.model_dump(mode="json"))

    def restore(self) -> None:
        """End the history, and begin to bring every machine back."""
        self.controllers.post(self.host, f"{PATH}/Restore", {})
