"""Predict whether the firewall loads at boot, and whether it then admits the ssh login in use.

The host replays the plain ``nft``, ``iptables`` and ``ipset`` commands of its boot units in an
empty network namespace. Scripts are never executed, so a relevant one makes a result uncertain.

The replay assumes that the physical NICs already exist when the rules load.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from ipaddress import ip_network

from blackstart.drivers.sections import ShellScriptFile
from blackstart.model.firewall.iptables import read_iptables
from blackstart.model.firewall.listing import read_ruleset
from blackstart.model.firewall.rules import (
    ACCEPT,
    DROP,
    FirewallPacket,
    Verdict,
    combine_verdicts,
    ruleset_verdicts,
)
from blackstart.model.hosts.access import FirewallBootProblem
from blackstart.model.hosts.units import (
    CUSTOM_UNIT_DIRECTORIES,
    LoadedSystemdUnit,
    units_ordered_before,
)
from blackstart.observe.collect.host.hooks import SystemSettingCommand, custom_units_after
from blackstart.observe.collect.host.unsaved_rules import FRONT_ENDS
from blackstart.observe.hoststate.model import FirewallState
from blackstart.observe.hoststate.subjects.firewall_rules import parse_firewall

SCRIPTS = ShellScriptFile(__file__)
_DEFINITE_ERROR = re.compile(
    r"(?i)syntax error|No such file|not found|(not|n't) exist|unknown (identifier|option)"
    r"|Could not resolve|Bad argument|COMMIT expected"
)
"""Matches the errors that do not depend on hardware or other properties of the namespace."""
_INTERFACE_PROVIDERS = {
    r"docker|br-[0-9a-f]{12}": r"docker\.",
    r"virbr": r"libvirtd\.|virtnetworkd\.",
    r"tailscale": r"tailscaled\.",
    r"(vm)?br\d|bond|vlan|.*\.\d": r"networking\.|network-online\.",
}
"""Patterns of interfaces, and of the units that create them without being named after them."""
_DAEMON_JUMP = re.compile(r"-A INPUT .*-j (ts-|ufw6?-|PVEFW-|LIBVIRT_|FWKNOP|NETBIRD)")
_NOT_ADMITTING = re.compile(r"(?i)forward|(pre|post)routing|DOCKER.*|masquerade|.nat|drop|reject")
_IPTABLES_RULE = re.compile(r"ip(6?)tables .*?(-[AIP]) (\S+) (.*)")


@dataclass(slots=True)
class _Step:
    """A line of a unit, with the result of replaying it.

    Attributes:
        kind: ``required`` or ``optional`` for a replayed command, depending on whether its failure
            stops the unit; ``opaque`` for another command; ``conditional`` for a setting because
            of which the unit's commands may not apply.
        needs: The virtual interfaces without which the command fails, each with the error.
    """

    kind: str
    unit: str
    place: str
    words: Sequence[str]
    error: str = ""
    needs: dict[str, str] = field(default_factory=dict)

    @property
    def file(self) -> str:
        """Return the file that the command loads, if any."""
        return next((word for word in self.words if word.startswith("/")), "")

    def locate(self, error: str) -> tuple[str, str]:
        """Split an error into its ``FILE:LINE`` and its message."""
        if nft := re.match(r"(/\S+?:\d+):\S* Error: (.*?)( /\S+ Error: .*)?$", error):
            return nft[1], nft[2]
        line = re.search(r"line:? (\d+)", error)
        message = re.sub(r"^ip[^:]*: |\.? Error occurred at .*", "", error)
        return f"{self.file}:{line[1]}" if line and self.file else self.file or self.place, message

    def may_block(self, packet: FirewallPacket) -> bool:
        """Return whether the command itself has a rule or policy that may drop the packet."""
        text, hook = " ".join(self.words), packet.hook.upper()
        other_hooks = {"INPUT", "OUTPUT", "FORWARD", "DOCKER-USER"} - {hook}
        if self.error or other_hooks & {*text.upper().split()}:
            return False
        if not re.search(r"(?i) (drop|reject)\b", text):
            return False
        if (rule := _IPTABLES_RULE.fullmatch(text)) is None:
            return True
        line = f"{rule[2].replace('-I', '-A')} {hook} {rule[4]}"
        return "drop" in ruleset_verdicts(read_iptables([line], 6 if rule[1] else 4), packet)


def _parse_steps(lines: Sequence[str]) -> list[_Step]:
    steps: list[_Step] = []
    for line in lines:
        match line.split():
            case ["step", kind, unit, place, *words]:
                steps.append(_Step(kind, unit, place, words))
            case ["needs", interface, *words]:
                steps[-1].needs[interface] = " ".join(words)
            case ["error", *words]:
                steps[-1].error = " ".join(words) or "the command fails"
    return steps


def _verdicts(state: FirewallState, *packets: FirewallPacket) -> frozenset[Verdict]:
    ruleset = read_ruleset(state.nft, state.iptables)
    return combine_verdicts(ruleset_verdicts(ruleset, packet) for packet in packets)


def _is_admitted_by_daemon(live: FirewallState, login: FirewallPacket) -> bool:
    """Return whether a chain that a daemon adds at each boot may accept the login."""
    version = login.source.version
    lines = [
        line
        for line in live.iptables[version]
        if not line.startswith("-A INPUT ") or _DAEMON_JUMP.match(line)
    ]
    return ruleset_verdicts(read_iptables([*lines, "-P INPUT DROP"], version), login) != DROP


def _sets_with_client(state: FirewallState, login: FirewallPacket) -> Iterator[str]:
    for name, members in state.ipsets.items():
        with suppress(ValueError):  # a set of ports or pairs
            if any(login.source in ip_network(member, strict=False) for member in members):
                yield name


class FirewallReplay:
    """The output of the replay, with the units and scripts of the same boot."""

    def __init__(
        self,
        lines: Sequence[str],
        units: Sequence[LoadedSystemdUnit],
        statements: Sequence[SystemSettingCommand],
    ) -> None:
        end = lines.index("rules")
        self._steps = _parse_steps(lines[:end])
        self._booted = parse_firewall(tuple(lines[end + 1 :]))
        self._has_interfaces = "incomplete" not in lines[:end]
        self._units: Mapping[str, LoadedSystemdUnit] = {unit.name: unit for unit in units}
        self._early_units = self._before("network-pre.target")
        opaque = {step.unit for step in self._steps if step.kind == "opaque"}
        self._replayed_units = {step.unit for step in self._steps} - opaque
        self._scripts = [
            statement
            for statement in statements
            if statement.kind == "filter" and not self._is_replayed(statement.origin)
        ]

    def _is_replayed(self, file: str) -> bool:
        return any(f"/{unit}" in file for unit in self._replayed_units)

    def _before(self, unit: str) -> frozenset[str]:
        return units_ordered_before(self._units.values(), unit)

    def _is_custom(self, name: str) -> bool:
        unit = self._units.get(name)
        return unit is not None and unit.file.startswith(CUSTOM_UNIT_DIRECTORIES)

    def _unit_doubts(self, name: str, steps: Sequence[_Step]) -> Iterator[str]:
        """Yield the reasons why a boot may not run these steps of a unit as the replay did."""
        yield from (
            f"{step.place} was not evaluated"
            for step in steps
            if step.unit == name and not step.words
        )
        parents = self._units[name].wanted_by if name in self._units else ()
        if not any(
            parent.endswith(".target") or (parent in self._units and self._units[parent].wanted_by)
            for parent in parents
        ):
            yield f"{name} may not start at boot"
        for unit in self._units.values():
            is_running = unit.active == "active" and unit.name.endswith(".service")
            if is_running and FRONT_ENDS.search(unit.name) and not self._is_replayed(unit.file):
                yield f"{unit.name} also manages the firewall"

    def _waits_for(self, unit: str, interface: str) -> bool:
        patterns = [rf".*\b{re.escape(interface)}\."]
        patterns += (
            provider for name, provider in _INTERFACE_PROVIDERS.items() if re.match(name, interface)
        )
        return any(
            re.match("|".join(patterns), name)
            and (name not in self._units or self._units[name].wanted_by)
            for name in self._before(unit)
        )

    def _load_doubts(self, step: _Step, error: str) -> Iterator[str]:
        """Yield the reasons why a command that failed in the replay may work at boot."""
        yield from self._unit_doubts(step.unit, self._steps[: self._steps.index(step)])
        if not (self._has_interfaces and _DEFINITE_ERROR.search(error)):
            yield "the error may occur only in an empty network namespace"
        if step.unit not in self._early_units:
            yield "an earlier service may provide what is missing"
        if step.unit in self._units and self._units[step.unit].retries:
            yield f"{step.unit} is restarted after a failure"
        known = self._replayed_units & self._before(step.unit)
        for name in sorted(self._early_units - known - {step.unit}):
            is_candidate = name.endswith(".service") and (self._is_custom(name) or "ipset" in name)
            if is_candidate and step.unit not in self._before(name):
                yield f"{name} may provide what is missing"
        yield from (
            f"{script.origin} may load the rules later"
            for script in self._scripts
            if not script.words
        )

    def load_problems(self) -> Iterator[FirewallBootProblem]:
        """Yield the files and commands that a boot would reject."""
        for step in self._steps:
            # A single rule late in the boot usually refers to a daemon's chain or set.
            if not (step.file or (step.kind == "required" and step.unit in self._early_units)):
                continue
            late = [name for name in step.needs if not self._waits_for(step.unit, name)]
            error = step.needs[late[0]] if late else step.error
            if not error or (step.kind == "optional" and "No such file" in error):
                continue
            place, reason = step.locate(error)
            advice = f"the error at {place} must be corrected"
            if late:
                reason = f"the interface {late[0]} does not exist yet"
            if "Interface does not exist" in error:
                advice = f"the rule at {place} needs iifname or oifname instead of iif or oif"
            elif re.search(r"Could not resolve hostname|host/network .* not found", error):
                advice = f"the rule at {place} needs an address, or a name that is in /etc/hosts"
            elif missing := re.search(r"Set (\S+) doesn't exist", error):
                reason = f"the IP set {missing[1]} does not exist yet"
                advice = (
                    f"the rule at {place} must be removed if a daemon adds it; "
                    f"otherwise the set must be restored before {step.unit} loads it"
                )
            yield FirewallBootProblem(
                kind="load",
                unit=step.unit,
                place=place,
                problem=f"{step.unit} cannot load {place} at boot: {reason}",
                advice=advice,
                doubt=next(self._load_doubts(step, error), ""),
            )

    def _lockout_doubts(self, unit: str) -> Iterator[str]:
        """Yield the reasons why a boot may admit a login that the replayed rules block."""
        yield from self._unit_doubts(unit, self._steps)
        for script in self._scripts:
            if not any(map(_NOT_ADMITTING.fullmatch, script.words)):
                yield f"{script.origin} may admit the login"
        for name in custom_units_after(self._units.values(), unit):
            if name not in self._replayed_units:
                yield f"{name} may admit the login"
        for step in self._steps:
            if "DOCKER-USER" in step.words and "docker.service" in self._before(step.unit):
                continue  # it fails only in the replay, which lacks Docker's chains
            is_relevant = step.file or not any(map(_NOT_ADMITTING.fullmatch, step.words))
            if step.error and step.kind == "required" and step.unit == unit:
                yield f"{unit} may stop at {step.place}"
            elif is_relevant and step.words and "ipset" not in step.words:
                if step.error and step.unit not in self._early_units:
                    yield f"{step.place} was not evaluated"
                is_ordered = unit in (step.unit, *self._before(step.unit))
                if not (is_ordered or step.unit in self._before(unit) | self._early_units):
                    yield f"{step.unit} and {unit} start in no fixed order"

    def _blocking_step(self, packet: FirewallPacket) -> _Step | None:
        """Return the command that has the blocking rule, or else the one that loads its file."""
        is_nft = ruleset_verdicts(read_ruleset(self._booted.nft, {}), packet) == DROP
        program = "nft" if is_nft else "ip6tables" if packet.source.version == 6 else "iptables"
        steps = [step for step in reversed(self._steps) if step.words and not step.error]
        return max(
            steps,
            key=lambda step: (program in step.words[0], step.may_block(packet), bool(step.file)),
            default=None,
        )

    def lockouts(
        self, login: FirewallPacket, live: FirewallState, scripts: Sequence[str]
    ) -> Iterator[FirewallBootProblem]:
        """Yield a problem if the rules block the login. ``scripts`` may add to a file's rules."""
        booted = self._booted
        packets = (login, login.reply(), replace(login, state="established"))
        verdicts = {packet: _verdicts(booted, packet) for packet in packets}
        packet = max(packets, key=lambda key: (verdicts[key] == DROP, "drop" in verdicts[key]))
        if verdicts[packet] == ACCEPT or (step := self._blocking_step(packet)) is None:
            return
        doubts = [*self._lockout_doubts(step.unit)]
        if step.file:
            doubts += (f"{file} may add rules" for file in scripts if not self._is_replayed(file))
        now = _verdicts(live, packet)
        if verdicts[packet] != DROP:
            lost_sets = {*_sets_with_client(live, login)} - {*_sets_with_client(booted, login)}
            if lost_sets := lost_sets & booted.ipsets.keys():
                doubts.insert(0, f"a program may add the client to the IP set {min(lost_sets)}")
            elif now != ACCEPT:
                return
            doubts.append("a rule could not be interpreted")
        if now == DROP or (packet.hook == "input" and _is_admitted_by_daemon(live, packet)):
            is_loaded = all(
                {*rules} <= {*live.chains.get(chain, ())} for chain, rules in booted.chains.items()
            )
            if is_loaded and "-I" not in step.words:
                return  # the login works in spite of the same rules
            doubts.append("the login does not depend on these rules at present")
        place = step.file or step.place
        traffic = "the replies to this ssh login" if packet.hook == "output" else "this ssh login"
        yield FirewallBootProblem(
            kind="lockout",
            unit=step.unit,
            place=place,
            problem=f"{step.unit} loads {place} at boot, which blocks {traffic} "
            f"(tcp/{login.port} from {login.source})",
            advice=f"the blocking rule at {place} must be removed, or be preceded at boot by the "
            f"rules that accept {traffic}",
            doubt=next(iter(doubts), ""),
        )
