"""Read what a full upgrade would do to each host, without changing the host.

This takes seconds per host, so it is not part of the usual boot facts.
"""

import re
import shlex
from collections.abc import Iterable, Mapping
from dataclasses import replace
from functools import partial

from blackstart.drivers.base import CommandRunner
from blackstart.drivers.sections import (
    HIDDEN,
    ScriptSectionOutput,
    ShellScriptFile,
    UnexpectedOutputError,
    max_duration_s,
    shell_section,
)
from blackstart.drivers.timeouts import gather_with_fallbacks
from blackstart.model.hosts.boot import HostBootFacts
from blackstart.model.outages.subjects import AT_ONCE
from blackstart.model.results.cause import FindingRootCause
from blackstart.model.values.observed import Observed, propagate_unknown, unknown_record
from blackstart.observe.collect.host.access import with_access_checks
from blackstart.observe.collect.host.modules import IN_USE
from blackstart.observe.collect.host.subject import FactParser, Lines, derive_fact
from blackstart.observe.collect.host.timeouts import explain_timeout, run_with_retry
from blackstart.pace import paced
from blackstart.predict.upgrades.package_plan import (
    StalePackageListsError,
    group_by_first_word,
    read_plan,
)
from blackstart.predict.upgrades.pending import (
    ForeignRoutingRules,
    PathFreeSpace,
    PendingUpgrade,
    UpgradePlan,
    UpgradePrerequisites,
)
from blackstart.runtime.redaction import mask

_SH = ShellScriptFile(__file__)
_UNWRITTEN = (
    "-o Dir::Cache::pkgcache= -o Dir::Cache::srcpkgcache= -o Dir::Log::Planner= "
    "-o Dir::Log::Solver= -o Dir::Cache::archives=/dev/null/ -o Debug::NoLocking=1"
)
_COLOUR = re.compile(r"\x1b\[[\d;]*m")


def _read_only_script(text: str, *, scratch: str, offline: bool) -> str:
    """Wrap a script to run with the host read-only, and the ``scratch`` directories in memory."""
    inner = shlex.quote(_SH("sealed", SCRATCH=scratch) + text)
    return f"exec unshare --mount {'--net ' * offline}--propagation private sh -c {inner}"


_SHARED = _SH("shared", IN_USE=IN_USE)
_PLAN = _SH(
    "manager",
    APT=HIDDEN + _SHARED + _SH("apt", UNWRITTEN=_UNWRITTEN),
    DNF=_read_only_script(_SHARED + _SH("dnf"), scratch="/var/log /run /tmp", offline=True),
)
_CHECKER = _SH("checker_wanted") + _read_only_script(
    _SH("checker"), scratch="/var/log /var/lib/pve-manager /var/cache/apt /tmp", offline=False
)
SECTIONS = with_access_checks(
    (
        shell_section(
            "due_ground", 20, _SH("ground"), source="stat -f, /boot, /etc/kernel, daemon.json"
        ),
        shell_section(
            "due", 240, _PLAN, source="apt-get -s dist-upgrade, or dnf --assumeno upgrade"
        ),
        shell_section("due_checker", 120, _CHECKER, source="pve8to9"),
        shell_section(
            "due_rules", 10, HIDDEN + _SH("rules"), source="ip rule, networkd.conf, /etc/wireguard"
        ),
    )
)
_ATTEMPT_S = max_duration_s(SECTIONS) + paced(20.0)
LONGEST_S = 2 * _ATTEMPT_S
"""The timeout for one parallel batch of hosts, including the retry of timed-out sections."""


def read_pending_upgrades(
    runner: CommandRunner, boots: Mapping[str, HostBootFacts]
) -> Mapping[str, PendingUpgrade]:
    """Read the pending upgrades of these hosts, skipping any that was already unreachable."""
    calls = {
        host: (
            partial(_read_host_upgrades, runner, host, facts),
            partial(unknown_record, PendingUpgrade, f"ssh {host}"),
        )
        for host, facts in boots.items()
    }
    timeout_s = LONGEST_S * max(1, -(-len(boots) // AT_ONCE))
    return gather_with_fallbacks(calls, workers=AT_ONCE, timeout_s=timeout_s)


def _read_host_upgrades(runner: CommandRunner, host: str, boot: HostBootFacts) -> PendingUpgrade:
    if not boot.container_type.known:
        return PendingUpgrade(
            **dict.fromkeys(PendingUpgrade.model_fields, propagate_unknown(boot.container_type))
        )
    return parse_pending_upgrade(host, run_with_retry(runner, host, SECTIONS, timeout_s=_ATTEMPT_S))


def parse_pending_upgrade(host: str, answers: Mapping[str, ScriptSectionOutput]) -> PendingUpgrade:
    """Parse one host's script output into facts; each unreadable fact records why."""
    masked = {
        name: replace(it, error=mask(it.error)) if it.error else it for name, it in answers.items()
    }
    reader = FactParser(host, SECTIONS, masked)
    checked = explain_timeout(reader.fact("due_checker", parse_release_checker))
    return PendingUpgrade(
        plan=_parse_plan_fact(host, reader),
        ground=explain_timeout(reader.fact("due_ground", parse_upgrade_conditions)),
        checker=derive_fact(checked, lambda it: it[0]),
        obstacles=derive_fact(checked, lambda it: it[1]),
        rules=explain_timeout(reader.fact("due_rules", parse_routing_rules)),
    )


def _parse_plan_fact(host: str, reader: FactParser) -> Observed[UpgradePlan]:
    """Parse a host's upgrade plan into a fact.

    An error gets a shared cause, so that it is reported once rather than by every check.
    """
    try:
        plan = explain_timeout(reader.fact("due", read_plan), f"packages of {host}")
    except StalePackageListsError as error:
        cause = FindingRootCause(f"packages of {host}", f"{host}: {error}", error.fix)
        return Observed(source=f"ssh {host}", error=str(error), because=cause)
    if plan.known or plan.because is not None:
        return plan
    problem = f"could not read the pending upgrades of {host}: {plan.error}"
    fix = "as root, check the output of `apt-get -s dist-upgrade` or `dnf --assumeno upgrade`"
    return plan.model_copy(
        update={"because": FindingRootCause(f"packages of {host}", problem, fix)}
    )


def parse_upgrade_conditions(lines: Lines) -> UpgradePrerequisites:
    """Parse the host's free space, kernel sizes, initrd tools and Docker's live-restore setting.

    The lines are ``space PATH DEVICE BLOCK FREE``, ``image BYTES``, ``initrd BYTES``, ``copy
    PATH``, ``maker NAME`` and ``live-restore``. Raises ``ValueError``.
    """
    rows = group_by_first_word(lines)
    return UpgradePrerequisites(
        spaces=tuple(
            PathFreeSpace(path=path.rstrip("/"), device=device, free=int(block) * int(free))
            for path, device, block, free in map(str.split, rows["space"])
        ),
        sizes={kind: int(size) for kind in ("image", "initrd") for size in rows[kind]},
        copies=tuple({it.rstrip("/"): None for it in rows["copy"]}),
        initrd_makers=tuple(dict.fromkeys(rows["maker"])),
        live_restore=bool(rows["live-restore"]),
    )


def parse_routing_rules(lines: Lines) -> ForeignRoutingRules:
    """Parse a host's routing policy rules, and whether systemd-networkd would remove them.

    The lines are ``setting FILE [VALUE]``, ``tunnel NAME`` and ``rule PRIORITY``. As in systemd,
    the first of several files with one name wins, and drop-ins apply after the main file, by name.
    """
    rows = group_by_first_word(lines)
    files: dict[str, str] = {}
    for name, _, value in (row.partition(" ") for row in rows["setting"]):
        files.setdefault(name, value.strip().lower())
    values = ["yes", *(value for _, value in sorted(files.items()) if value)]
    return ForeignRoutingRules(
        removed=values[-1] not in ("0", "no", "n", "false", "f", "off"),
        tunnels=tuple(rows["tunnel"]),
        priorities=tuple(rows["rule"]),
    )


def parse_release_checker(lines: Lines) -> tuple[str, tuple[str, ...]]:
    """Return the release checker's name and failures; raise ``ValueError`` if it ended early."""
    if not lines:
        return "", ()
    rows = group_by_first_word(_COLOUR.sub("", line) for line in lines)
    if not rows["FAILURES:"]:
        raise UnexpectedOutputError(
            "the release upgrade checker exited before printing its summary"
        )
    count = int(rows["FAILURES:"][0])
    failures = tuple(mask(it) for it in rows["FAIL:"] if it.strip())
    unnamed = (f"{count - len(failures)} more",) * (count > len(failures))
    return rows["checker"][0], failures + unnamed


def summarise_pending_upgrades(
    dues: Mapping[str, PendingUpgrade], boots: Mapping[str, HostBootFacts]
) -> dict[str, str]:
    """Return a one-line summary of the pending upgrades of each host."""

    def running_units(host: str) -> Iterable[str]:
        return (it.name for it in boots[host].units.value or () if it.sub == "running")

    return {
        host: due.plan.value.summary(running_units(host))
        if due.plan.value is not None
        else f"pending upgrades unknown: {due.plan.error}"
        for host, due in dues.items()
    }
