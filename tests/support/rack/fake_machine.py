"""A machine that records the commands of its management controller."""

from dataclasses import dataclass, field

from blackstart.practice.rack.power import PowerState, RestorePolicy


@dataclass
class RecordedMachine:
    """A machine that remembers which buttons were pressed."""

    name: str = "one"
    restore_policy: RestorePolicy = "AlwaysOn"
    swallow_next: bool = False
    state: PowerState = "On"
    pressed: list[str] = field(default_factory=list)

    async def on(self) -> None:
        self.pressed.append("on")
        self.state = "On"

    async def off(self) -> None:
        self.pressed.append("off")
        self.state = "Off"

    async def cycle(self) -> None:
        self.pressed.append("cycle")

    async def reset(self) -> None:
        self.pressed.append("reset")

    async def press_power_button(self) -> None:
        self.pressed.append("press")

    async def off_for(self, seconds: float) -> None:
        self.pressed.append(f"off for {seconds:g}")
        self.state = "Off"
