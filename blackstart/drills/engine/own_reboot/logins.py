"""Compare who may log in over ssh, which a drill on the host itself does not try."""

import shlex
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from blackstart.drills.engine.measurements.base import Measurement
from blackstart.drills.invariants.base import DrillEvidence
from blackstart.drivers.base import CommandRunner
from blackstart.model.results.fixes import Fix
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.observe.collect.host.boot import DEADLINE_S, collect_boot_facts
from blackstart.observe.collect.host.ssh_login import RECENT_LOGINS, login_section

NAME = "logins-work"


def read_recent_logins(runner: CommandRunner, host: str) -> list[str]:
    """Return the logins that the running sshd has accepted. Raises ``DriverError``."""
    return runner.run(host, RECENT_LOGINS, timeout_s=DEADLINE_S).stdout.splitlines()


@dataclass
class LoginComparer(Measurement):
    """Evaluates sshd's settings after the boot for the ``logins`` that it accepted before."""

    logins: Sequence[str] = ()

    def judge(self, evidence: DrillEvidence) -> Iterator[Judgement]:
        """Fail if one of them is refused now. An sshd that does not run fails ``came-back``."""
        if not self.logins:
            return
        host, section = (
            evidence.target,
            login_section(shlex.join(["printf", r"%s\n", *self.logins])),
        )
        facts = collect_boot_facts(
            self.site.runner, host, timeout_s=DEADLINE_S, sections=(section,)
        )
        login, fix = facts.ssh_login_after_reboot.value, ""
        if login is None or login.state == "invalid":
            error = facts.ssh_login_after_reboot.error or "sshd rejects them"
            verdict, reason = Verdict.UNPROVEN, f"the settings of sshd could not be read: {error}"
        elif login.obstacles:
            problems = "; ".join(obstacle.problem for obstacle in login.obstacles)
            settings = ", ".join(obstacle.setting for obstacle in login.obstacles)
            verdict, reason = (
                Verdict.FAIL,
                f"ssh refuses {login.user} from {login.source}: {problems}",
            )
            fix = Fix.advice(
                f"log in on the console of {host}, correct {settings}, and reload sshd"
            )
        elif login.state == "checked":
            users = ", ".join(line.split()[0] for line in self.logins)
            verdict, reason = Verdict.PASS, f"the settings of sshd still admit {users}"
        else:
            self.log.notice(f"not compared: who may log in to {host}, because sshd is not running")
            return
        yield Judgement(name=NAME, target=host, verdict=verdict, reason=reason).with_fix(fix)
