"""Explain why a change failed or locked ssh out, and whether only a twin would have that."""

import re
from collections.abc import Collection, Sequence
from contextlib import suppress
from dataclasses import replace

from blackstart.copies.twin import judge
from blackstart.copies.twin.blame.examiner import clean
from blackstart.copies.twin.change.model import APPLIES, LOGIN, VARIABLE, TwinChangeCommand
from blackstart.copies.twin.change.runs import TwinChangeProcess
from blackstart.copies.twin.loss import SLOW, TwinLimitation, TwinRegression
from blackstart.copies.twin.upgrade.session import TwinSshSession
from blackstart.copies.twin.upgrade.transport import NOT_A_SOURCE
from blackstart.drivers.sections import ShellScriptFile
from blackstart.drivers.ssh.connection import ConnectTimeout
from blackstart.errors import DriverError, TimedOut, Unproven
from blackstart.observe.hoststate.diagnosing.assessment import EVIDENCE_LINES
from blackstart.observe.hoststate.losses.logs import best_line
from blackstart.predict.upgrades import job_log
from blackstart.runtime.echoes import without_excerpts

SH = ShellScriptFile(__file__)
LAST_LINES = 40
NO_ANSWER = "no answer, as when a firewall drops the packets or the address is gone"
_APT_IS_OFFLINE = re.compile(
    r"Temporary failure resolving|Failed to (fetch https?:|update apt cache)|Unable to fetch some"
)
_PULLS_AN_IMAGE = re.compile(r"Unable to find image|Error pulling|failed to resolve reference|/v2/")
_LOGIN_FAILS = re.compile(r"Host key verification failed|Permission denied \((publickey|password)")
_NO_CONNECTION = re.compile(r"Connection refused|Timeout when waiting for|Could(n't| not) connect")
_ANSIBLE_ERROR = re.compile(r'^(?:fatal|failed): \[.*?"(?:msg|stderr)": "((?:\\.|[^"])+)"')


def lines_of(run: TwinChangeProcess) -> list[str]:
    """Return a change's output, without sudo's complaints about the missing DNS."""
    return [it for it in run.output if it.strip() and not it.startswith("sudo: unable to resolve")]


def failure_of(
    run: TwinChangeProcess, change: TwinChangeCommand, name: str, new_ports: Collection[int]
) -> TwinRegression | None:
    """Return why a change that has ended was not applied completely, or ``None`` if it was.

    ``new_ports`` are the twin's TCP ports that the command could not reach.
    """
    lines = list(without_excerpts(lines_of(run)))
    what = "the script" if change.script else "the command"
    evidence = tuple(f"output: {clean(it)}" for it in lines[-EVIDENCE_LINES:])
    if run.exit_code:
        last = lines[-LAST_LINES:]
        text, cause = f"{what} exits with status {run.exit_code}", _cause(last)
        # The twin's network sees a script's attempts, so its output alone does not excuse it.
        lack = _lack("\n".join(last), change, new_ports, is_observed=change.script is not None)
    else:
        # A script without `set -e` goes on after a failed download, which the host would not have.
        cause = next(filter(_is_offline, lines), "")
        text, lack = f"{what} was not tested completely", _lack(cause, change, ())
    if not run.has_reached_twin:
        text = text if run.exit_code else f"{what} changed nothing"
        lack = TwinLimitation(
            f"it never connected to the twin; address the host as {name} or by its IP"
        )
    if not run.exit_code and lack is None:
        return None
    return TwinRegression(APPLIES, "change", text, cause=clean(cause), evidence=evidence, lack=lack)


def _is_offline(text: str) -> bool:
    found = job_log.NO_NETWORK.search(text) or _APT_IS_OFFLINE.search(text)
    return bool(found) or NOT_A_SOURCE in text


def _lack(
    output: str, change: TwinChangeCommand, new_ports: Collection[int], *, is_observed: bool = False
) -> TwinLimitation | None:
    is_offline = job_log.NO_NETWORK.search(output)
    ports = [it for it in sorted(new_ports) if re.search(rf"\b{it}\b", output)]
    limit = f"; limit Ansible with --limit ${VARIABLE}" * ("UNREACHABLE!" in output)
    rules = (
        (NOT_A_SOURCE in output, "packages are downloaded only from the host's present sources"),
        (
            _APT_IS_OFFLINE.search(output) and not change.packages,
            "the twin cannot reach its package sources; add --download-packages",
        ),
        (
            is_offline and _PULLS_AN_IMAGE.search(output),
            "the twin cannot pull an image; add --download-image, and use the local image",
        ),
        (
            is_offline and not is_observed,
            f"the change can reach only the twin, and no other machine{limit}",
        ),
        (
            change.command and _LOGIN_FAILS.search(output),
            "the command's own login failed, and it cannot ask for a password",
        ),
        (
            change.command and ports and _NO_CONNECTION.search(output),
            f"the command cannot reach a new port; add --change-port {min(ports, default=0)}",
        ),
    )
    return next((TwinLimitation(reason) for applies, reason in rules if applies), None)


def _cause(lines: Sequence[str]) -> str:
    """Return the message of Ansible's last failed task, or else the likeliest line."""
    task = cause = ""
    for line in lines:
        if line.startswith(("TASK [", "RUNNING HANDLER [")):
            task = f"{line.rstrip('* ')}: "
        elif match := _ANSIBLE_ERROR.match(line):
            cause = task + match[1].replace("\\r", "").replace("\\n", " ").strip()
    return cause or best_line(lines[::-1][:5]) or "".join(lines[-1:])


def lockout(address: str, port: int, error: DriverError) -> TwinRegression:
    """Return the loss of a running twin whose login fails with this error."""
    refusal = clean(re.sub(r"^\S+( \(\S+\))?: ", "", str(error)))
    if isinstance(error, ConnectTimeout):
        refusal = NO_ANSWER
    text = f"the change locks out ssh to {address} port {port}: {refusal}"
    return judge.no_login(LOGIN, text, SLOW if isinstance(error, TimedOut) else None)


def with_sshd_log(loss: TwinRegression, session: TwinSshSession, since: int) -> TwinRegression:
    """Add sshd's messages to a lockout, if a connection from before the change is still open."""
    lines = []
    with suppress(DriverError, Unproven):
        lines = [*map(clean, session.run_once(SH("ssh"), str(since)).splitlines())]
    evidence = (*(f"sshd: {it}" for it in dict.fromkeys(lines)), *loss.evidence)
    cause = "" if NO_ANSWER in loss.text else "".join(lines[:1])
    return replace(loss, cause=cause, evidence=evidence)
