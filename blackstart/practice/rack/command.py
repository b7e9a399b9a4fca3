"""Run the local commands that build the rack and set up its network and disks, with timeouts."""

import os
import signal
import subprocess
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from blackstart.practice.rack.errors import RackError

# Where system programs are, also for a user whose PATH has no sbin.
SYSTEM_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


def _system_environment(extra: Mapping[str, str] | None) -> dict[str, str]:
    path = os.environ.get("PATH", "")
    return {**os.environ, "PATH": f"{path}:{SYSTEM_PATH}", "LC_ALL": "C.UTF-8", **(extra or {})}


def run(
    argv: Sequence[str | Path],
    *,
    timeout: float,
    stdin: str | None = None,
    env: Mapping[str, str] | None = None,
) -> str:
    """Run a command to its end and return its standard output.

    ``timeout`` is in seconds. Raises `RackError` with the command's own message when it fails or
    does not end in time.
    """
    words = [str(word) for word in argv]
    try:
        done = subprocess.run(
            words,
            input=stdin,
            env=_system_environment(env),
            capture_output=True,
            text=True,
            timeout=timeout,
            check=False,
        )
    except subprocess.TimeoutExpired as error:
        raise RackError(f"'{words[0]}' did not end within {timeout:g} s") from error
    if done.returncode != 0:
        said = (done.stderr or done.stdout).strip().splitlines()
        raise RackError(f"'{' '.join(words[:4])}' failed: {said[-1] if said else 'no output'}")
    return done.stdout


def stream(  # noqa: PLR0913
    argv: Sequence[str | Path],
    *,
    timeout: float,
    log: Path,
    line: Callable[[str], None],
    env: Mapping[str, str] | None = None,
    isolated: bool = False,
) -> None:
    """Run a long command, write its output to ``log``, and pass each line to the callback ``line``.

    The command dies with this process, even after SIGKILL. Raises `RackError`, which names the log,
    if the command fails or takes more than ``timeout`` seconds. An ``isolated`` command needs root:
    it runs in its own namespaces, so that an interruption ends all its processes and mounts.
    """
    words = [str(word) for word in argv]
    stop = signal.SIGKILL if isolated else signal.SIGTERM
    bounded = [
        "setpriv",
        "--pdeathsig",
        stop.name,
        "--",
        *(("unshare", "--pid", "--mount-proc", "--kill-child") if isolated else ()),
        "timeout",
        "--kill-after=10",
        f"{timeout:g}",
        *words,
    ]
    with (
        log.open("w") as out,
        subprocess.Popen(
            bounded,
            env=_system_environment(env),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            errors="replace",
        ) as process,
    ):
        assert process.stdout is not None
        try:
            for text in process.stdout:
                out.write(text)
                out.flush()
                line(text.strip())
        except BaseException:  # Ctrl-C too: timeout(1) has its own process group
            process.send_signal(stop)
            raise
    if process.returncode != 0:
        raise RackError(
            f"'{words[0]}' failed (exit {process.returncode})", f"read {log} and run it again"
        )
