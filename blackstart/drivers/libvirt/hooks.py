"""Read the hook scripts that libvirt runs when a guest starts, and whether they can run.

As observed with libvirt 9.0: a script without the executable bit is skipped, with only a log line.
A script that cannot be executed, or that fails, keeps every guest from starting, and stops the
running ones when libvirt itself is restarted.
"""

from functools import cache

from blackstart.drivers.base import CommandRunner
from blackstart.drivers.sections import ScriptSection, ScriptSectionOutput, run, shell_section
from blackstart.errors import Rejected
from blackstart.model.hypervisors.libvirt_guests import QEMU, LibvirtConnection
from blackstart.model.snapshots.readiness import LibvirtHook
from blackstart.model.values.observed import Observed
from blackstart.pace import paced

LOOK_S = paced(10.0)


def hook_path(connection: LibvirtConnection) -> str:
    """Return the path of a connection's hook script; further ones are in ``PATH.d``."""
    return f"/etc/libvirt/hooks/{connection.driver}"


@cache
def hooks_section(connection: LibvirtConnection) -> ScriptSection:
    """Build the script section that inspects the hooks; ``parse_hooks`` reads its output."""
    # `-x` would show what the login user may execute, so the mode is read instead. A file that is
    # neither executable nor a script is ignored. `^` stands for a Windows line ending.
    return shell_section("hooks", 4, f"{_LOOK}\n{_EACH.format(hook=hook_path(connection))}")


_LOOK = r"""
look() {
    mode=$(stat -L -c %a "$1") && line=$(head -n 1 "$1" | tr '\r\000' '^ ') || exit 1
    hook=$1 state=runs
    case $line in
    '#!'*) line=${line#??} ;;
    ?ELF*) line=$hook ;;
    *) line=- ;;
    esac
    set -f; set -- $line; set +f
    [ -x "$1" ] || state=broken
    case $1,$2 in
    */env,[!-]*) command -v "$2" >/dev/null || state=broken; set -- "$2" ;;
    esac
    case $mode in
    *[1357]*) ;;
    *) state=skipped; [ "$1" != - ] || return 0 ;;
    esac
    echo "$state $1 $hook"
}"""
_EACH = """\
for hook in {hook} {hook}.d/*; do
    if [ -f "$hook" ]; then look "$hook"
    elif [ -L "$hook" ]; then echo "missing - $hook"; fi
done"""


def parse_hooks(source: str, answer: ScriptSectionOutput) -> Observed[tuple[LibvirtHook, ...]]:
    """Parse the hook scripts, in the order in which libvirt runs them."""
    if answer.error is not None:
        return answer.unknown_fact(source)
    rows = [line.split(" ", 2) for line in answer.lines if line]
    found = tuple(
        LibvirtHook.model_validate({"state": state, "interpreter": interpreter, "path": path})
        for state, interpreter, path in rows
    )
    return Observed(source=source, value=found)


def require_guests_survive_restart(
    runner: CommandRunner, host: str, connection: LibvirtConnection = QEMU
) -> None:
    """Raise ``DriverError`` if restarting libvirt would, or might, stop the running guests."""
    answer = run(runner, host, (hooks_section(connection),), timeout_s=LOOK_S)["hooks"]
    seen = parse_hooks(f"ssh {host}: {hook_path(connection)}", answer)
    if seen.value is None:
        raise Rejected(
            f"{host}: cannot tell whether libvirt can run its hook scripts: {seen.error}"
        )
    broken = [it.path for it in seen.value if it.state == "broken"]
    if broken:
        raise Rejected(
            f"{host}: restarting libvirt would stop every guest, because the hook script "
            f"{', '.join(broken)} cannot be executed"
        )
