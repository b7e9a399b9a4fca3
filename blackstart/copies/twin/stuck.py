"""Explain a boot that does not end, by the console and by the journal in the twin's overlay."""

import re
from dataclasses import replace

from blackstart.copies.twin import overlay
from blackstart.copies.twin.blame.examiner import TwinFailureDiagnoser, clean, console_cause
from blackstart.copies.twin.console import TwinConsole
from blackstart.copies.twin.loss import BOOTS, LOGIN, NETWORK, TwinRegression
from blackstart.copies.twin.machine import TwinVm
from blackstart.observe.hoststate.diagnosing.assessment import EVIDENCE_LINES
from blackstart.observe.hoststate.losses.logs import best_line
from blackstart.runtime.redaction import quote_log

_RELEVANT = {
    LOGIN: re.compile(r"ssh|nftables|firewall|ufw|iptables", re.IGNORECASE),
    NETWORK: re.compile(r"network|ifup|netplan|dhc|interface|device \"|link", re.IGNORECASE),
    BOOTS: re.compile(r"mount|fsck|device|file ?system|fstab|cryptsetup|depend", re.IGNORECASE),
}
_TROUBLE = re.compile(
    r"error|fail|bad |cannot|unable|unknown|not found|ALERT|Kernel panic|timed out|wrong fs|fatal",
    re.IGNORECASE,
)


def with_console(
    loss: TwinRegression, machine: TwinVm, console: TwinConsole, examiner: TwinFailureDiagnoser
) -> TwinRegression:
    """Add the cause and the evidence to the loss of a twin that cannot be asked."""
    console.read(thoroughly=True)
    seen = [clean(line) for line in console.history]
    written = (it for file in machine.overlays for it in overlay.journal_messages(file))
    journal = [clean(line) for line in dict.fromkeys(written) if _TROUBLE.search(line)]
    relevant = [*filter(_RELEVANT.get(loss.check, _TROUBLE).search, journal)]
    trouble = [*filter(_TROUBLE.search, seen)]
    panics = [line for line in trouble if re.search("Kernel panic|ALERT|unpacking", line)]
    last = [clean(line) for line in console.lines[-EVIDENCE_LINES:]]
    shown = dict.fromkeys([*panics, *trouble[-EVIDENCE_LINES // 2 :], *last])
    cause = best_line(relevant)
    if loss.check == BOOTS:
        cause = next(iter(panics), "") or cause or console_cause(trouble, last)
    return replace(
        loss,
        cause=quote_log(cause),
        evidence=(
            *(f"console: {line}" for line in shown),
            *(f"journal: {line}" for line in relevant[:EVIDENCE_LINES]),
        ),
        lack=loss.lack or examiner.lack_of_machine("\n".join([*seen, *journal])),
    )
