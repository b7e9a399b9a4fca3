"""Record before a fault what could lock the login out, and report a lockout as it happens."""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, replace

from blackstart.drivers.base import CommandResult, CommandRunner, SiteDrivers
from blackstart.observe.hoststate.model import HostState
lazy from blackstart.drivers.ssh.refusals import KeyRefused
lazy from blackstart.model.hosts import fstab
lazy from blackstart.model.hosts.boot import HostBootFacts
lazy from blackstart.model.repairs.display import append_fix
lazy from blackstart.observe.collect.host.boot import DEADLINE_S, SECTIONS, collect_boot_facts
lazy from blackstart.observe.hoststate.diagnosing.lockout import explain_lockout
lazy from blackstart.observe.hoststate.losses.logs import edited_access_files

_LEAST_FREE_BYTES = 1 << 20
_ACCESS_UNITS = ("ssh.service", "nftables.service", "netfilter-persistent.service")


@dataclass
class _LockoutReportingRunner:
    """A ``CommandRunner`` that explains each host's lasting refusal of the login once."""

    runner: CommandRunner
    baselines: dict[str, HostState]
    report: Callable[[str], None]

    def run(
        self, host: str, command: str, *, timeout_s: float, stdin: str | None = None
    ) -> CommandResult:
        try:
            return self.runner.run(host, command, timeout_s=timeout_s, stdin=stdin)
        except KeyRefused as error:
            if error.is_persistent and host in self.baselines:
                cause = explain_lockout(host, error.user, self.baselines.pop(host))
                self.report(append_fix(cause.problem, cause.fix))
            raise

    def forget(self, host: str) -> None:
        self.runner.forget(host)


def reporting_lockouts(
    site: SiteDrivers, baselines: Mapping[str, HostState], report: Callable[[str], None]
) -> SiteDrivers:
    """Return the site with a runner that reports the hosts which begin to refuse the login."""
    return replace(site, runner=_LockoutReportingRunner(site.runner, dict(baselines), report))


def read_lockout_risks(runner: CommandRunner, host: str, state: HostState) -> tuple[str, ...]:
    """Return what could keep a host from accepting a login after a boot.

    Its settings are checked only if one was edited since the last boot, which they passed.
    """
    free_space = tuple(section for section in SECTIONS if section.name == "rooms")
    sections = SECTIONS if edited_access_files(state) else free_space
    facts = collect_boot_facts(runner, host, timeout_s=DEADLINE_S, sections=sections)
    return tuple(lockout_risks(facts))


def lockout_risks(facts: HostBootFacts) -> Iterator[str]:
    """Yield a sentence for each risk; a fact that could not be read yields none."""
    for space in facts.free_space.value or ():
        if space.path in ("/", "/var") and space.size and space.free < _LEAST_FREE_BYTES:
            yield f"the file system of {space.path} was full"
    for unit, error in (facts.config_errors.value or {}).items():
        if unit in _ACCESS_UNITS:
            yield f"{unit} rejects its configuration: {error}"
    if login := facts.ssh_login_after_reboot.value:
        yield from (obstacle.problem for obstacle in login.obstacles)
    for firewall in facts.saved_firewalls.value or ():
        if firewall.blocked:
            yield f"the rules in {firewall.file} block {', '.join(firewall.blocked)}"
    problems = facts.firewall_boot_problems.value or ()
    yield from (problem.problem for problem in problems if problem.kind == "lockout")
    if nics := facts.nics.value:
        names = {name for nic in nics for name in (nic.name, *nic.other_names)}
        for stanza in facts.ifupdown_interfaces.value or ():
            if stanza.auto and stanza.name not in names:
                yield f"{stanza.where} configures {stanza.name}, which does not exist"
    rejected = [option for option in facts.suspect_fstab_options.value or () if option.rejected]
    for line in filter(fstab.is_required_for_boot, facts.fstab.value or ()):
        invalid = {
            *fstab.misspelled_mount_options(line),
            *(option.name for option in rejected if option.line == line.line),
        }
        if invalid:
            options = ", ".join(sorted(invalid))
            yield f"{line.where}: the required mount {line.path} has the invalid option {options}"
