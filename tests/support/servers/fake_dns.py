"""A fake name server on a virtual clock."""

from blackstart.model.snapshots.facts import Observed


class Clock:
    """Time that passes only by sleeping."""

    def __init__(self) -> None:
        self.slept: list[float] = []

    def monotonic(self) -> float:
        return sum(self.slept)

    def wall(self) -> float:
        return sum(self.slept)

    def sleep(self, seconds: float) -> None:
        self.slept.append(seconds)


class Server:
    """A server that knows some names and is silent about the others."""

    def __init__(self, known: set[str]) -> None:
        self.known = known
        self.asked: list[tuple[str, str]] = []

    def ask(self, server: str, name: str, kind: str = "A") -> Observed[tuple[str, ...]]:
        self.asked.append((server, name))
        if name in self.known:
            return Observed(source="dns", value=("10.0.0.1",))
        return Observed(source="dns", error="timeout")

    def pointers(self, server: str, address: str) -> Observed[tuple[str, ...]]:
        self.asked.append((server, address))
        if address in self.known:
            return Observed(source="dns", value=(NAMES[0],))
        return Observed(source="dns", error="timeout")


NAMES = [f"host{number}.lab.test" for number in range(6)]
