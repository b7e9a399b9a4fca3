"""Read which boot a host is in. That needs no root."""

from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

from blackstart.drivers import sections
from blackstart.drivers.base import CommandRunner
from blackstart.errors import DriverError

_SH = sections.ShellScriptFile(__file__)


@dataclass(frozen=True, slots=True)
class CurrentBoot:
    """A host's current boot. ``at`` is on this computer's clock."""

    id: str
    at: datetime
    is_root: bool = True
    is_stopping: bool = False


def read_boot(runner: CommandRunner, host: str) -> CurrentBoot:
    """Read a host's boot id and age. Raises ``DriverError``."""
    wanted = [sections.shell_section("boot", 60, _SH("boot"))]
    timeout_s = sections.max_duration_s(wanted) + sections.LOGIN_S
    output = sections.run(runner, host, wanted, timeout_s=timeout_s)["boot"]
    try:
        boot, age_s, user, *state = output.lines if output.error is None else ()
        at = datetime.now(UTC) - timedelta(seconds=int(age_s))
    except ValueError, OverflowError:
        raise DriverError(f"{host}: its boot id cannot be read") from None
    return CurrentBoot(boot, at, user == "0", state == ["stopping"])
