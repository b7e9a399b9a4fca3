"""A fake power driver."""

from dataclasses import dataclass, field
from typing import Any

from blackstart.errors import DriverError


@dataclass
class Way:
    """One protocol. ``raises`` is what its controller answers with."""

    name: str
    raises: DriverError | None = None
    hosts: tuple[str, ...] = ("nas",)
    done: list[str] = field(default_factory=list)

    def supports(self, host: str) -> bool:
        return host in self.hosts

    def by_protocol(self, host: str) -> dict[str, Any]:
        return {self.name: self} if self.supports(host) else {}

    def _do(self, what: str) -> Any:
        self.done.append(what)
        if self.raises is not None:
            raise self.raises
        return self.name

    def state(self, host: str) -> Any:
        return self._do("state")

    def back_on_by(self, host: str) -> Any:
        return self._do("back_on_by")

    def restore_policy(self, host: str) -> str:
        return str(self._do("restore_policy"))

    def power_cycle(self, host: str) -> None:
        self._do("power_cycle")

    def off(self, host: str) -> None:
        self._do("off")

    def power_on(self, host: str) -> None:
        self._do("power_on")

    def off_for(self, host: str, seconds: float) -> None:
        self._do("off_for")
