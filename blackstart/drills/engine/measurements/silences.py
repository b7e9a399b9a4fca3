"""Silence a drill's machines in Alertmanager, if the inventory asks for that.

A silence that nothing ends expires after the fault's planned duration, plus the scenario's budget,
plus five minutes.
"""

from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, field

from blackstart.drills.engine.log import DrillLogWriter
from blackstart.errors import DriverError, Refusal
from blackstart.observe.monitors import alertmanager
from blackstart.observe.monitors.client import parsing
from blackstart.observe.monitors.model import MonitoringServer, MonitorSnapshot
from blackstart.observe.monitors.reader import MonitorReader
from blackstart.runtime.invocation import blackstart_command


def _author(reader: MonitorReader) -> str:
    return f"blackstart ({reader.inventory.site})"


@dataclass
class AlertSilencer:
    """The silences of one drill."""

    reader: MonitorReader
    log: DrillLogWriter
    _servers: list[MonitoringServer] = field(default_factory=list)

    def create(
        self, snapshots: Sequence[MonitorSnapshot], machines: Collection[str], ends_at: float
    ) -> None:
        """Silence the instances that only these machines have. Raises ``Refusal``."""
        checks = [check for snapshot in snapshots for check in snapshot.checks.values()]
        others = {check.instance for check in checks if check.machine not in machines}
        instances = {check.instance for check in checks} - others - {""}
        servers = [
            snapshot.server for snapshot in snapshots if snapshot.server.kind == "alertmanager"
        ]
        problems = [
            snapshot.problem
            for snapshot in snapshots
            if snapshot.error and snapshot.server.kind != "uptime-kuma"
        ]
        if problems or not servers:
            raise _refusal("; ".join(problems) or "no Alertmanager was found")
        comment = f"{self.log.directory.name}: {', '.join(machines)}"
        for server in servers if instances else ():
            self.log.write(
                "silence.creating", server=str(server), machines=[*machines], ends_at=ends_at
            )
            self._servers.append(server)
            try:
                with parsing():
                    client = self.reader.client(server)
                    created = alertmanager.create_silence(
                        client, _author(self.reader), comment, instances, ends_at
                    )
            except DriverError as error:
                raise _refusal(f"{server}: {error}") from error
            self.log.write("silence.created", server=str(server), id=created)

    def end(self) -> None:
        """End the silences. A later call tries the servers again that did not answer."""
        for server, has_ended, text in end_silences(self.reader, [*self._servers]):
            self.log.write("silence.ended" if has_ended else "silence.left", server=str(server))
            if has_ended:
                self._servers.remove(server)
            if text:
                self.log.notice(text)


def _refusal(problem: str) -> Refusal:
    return Refusal([f"silence: {problem}; repair that, or remove `silence:` from `monitors:`"])


def end_silences(
    reader: MonitorReader, servers: Iterable[MonitoringServer]
) -> Iterator[tuple[MonitoringServer, bool, str]]:
    """End the site's silences; yield each Alertmanager, whether none is left, and any message."""
    for server in (server for server in servers if server.kind == "alertmanager"):
        try:
            with parsing():
                ended = alertmanager.end_silences(reader.client(server), _author(reader))
        except DriverError as error:
            text = (
                f"a drill's silence may still be active in {server} ({error}); it expires by "
                f"itself, or run: {blackstart_command('recover')}"
            )
            yield server, False, text
        else:
            yield server, True, f"ended the drill's silence in {server}" if ended else ""
