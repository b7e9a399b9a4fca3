"""Read the state of a host: one read-only shell script, and then the agent."""

import re
import time
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from blackstart.drivers import sections
from blackstart.drivers.base import CommandRunner
from blackstart.drivers.sections import ScriptSection, builtin_section
from blackstart.errors import TimedOut
from blackstart.model.site.compare_options import Comparing
from blackstart.model.values.observed import Observed
from blackstart.observe.clusters.script import cluster_sections
from blackstart.observe.hoststate.agent.jobs import TIMED_OUT
from blackstart.observe.hoststate.agent.json_types import AgentRequest, ClientsRequest
from blackstart.observe.hoststate.comparing.compare import without_variation
from blackstart.observe.hoststate.model import (
    HostState,
    ServiceProbeExchange,
    ServiceProbeRequest,
    StateReadError,
)
from blackstart.observe.hoststate.reading import agent_runner
from blackstart.observe.hoststate.reading.agent_runner import NO_PYTHON
from blackstart.observe.hoststate.reading.external_requests import ExternalHostConnector
from blackstart.observe.hoststate.reading.kubernetes_node import (
    KubernetesReader,
    KubernetesReadResult,
)
from blackstart.observe.hoststate.subject_base import (
    HostScriptOutput,
    HostStateTopic,
    UnreadableHostStateError,
)
from blackstart.observe.hoststate.subjects import SOFTWARE, SUBJECTS
from blackstart.observe.hoststate.subjects.addresses import parse_routing_entries
from blackstart.observe.hoststate.subjects.answers import is_comparable
from blackstart.observe.hoststate.subjects.clusters import known_kinds
from blackstart.observe.hoststate.subjects.firewall import blocked_ports
from blackstart.observe.hoststate.subjects.previous_boot import EDITED, killed_section
from blackstart.observe.hoststate.subjects.units import lacks_systemd, section_without_idle_units
from blackstart.observe.hoststate.subjects.workloads import needs_probe
from blackstart.pace import paced, timeout_factor
from blackstart.runtime.redaction import mask_and_shorten
lazy from blackstart.observe.hoststate.behaviour.history import groups_by_owner, with_history
lazy from blackstart.observe.hoststate.clients.paths import routed_networks
lazy from blackstart.observe.hoststate.clients.servers import side_addresses
lazy from blackstart.observe.hoststate.subjects.custom import custom_subject
lazy from blackstart.observe.hoststate.subjects.unsaved_changes import parse_unsaved_changes
lazy from blackstart.secrets import resolve_path

MAX_BYTES = 4 << 20
"""The output limit: a quarter of qemu-guest-agent's. A typical server prints about 300 KiB."""
TOKEN = "system-state"  # noqa: S105 - it marks sections
REQUEST_S = paced(4.0)
PAUSE_S = 2.0
"""The pause between the two reads of a baseline, on a host with the usual speed."""
USUAL_READ_S = 1.0
EVERYTHING = frozenset(subject.name for subject in SUBJECTS)
RUNNING = EVERYTHING - {subject.name for subject in SOFTWARE}
"""The parts that a fault or a boot can change."""
NEEDS_NETWORK = frozenset({"clients"})
"""The parts that are read in an isolated copy only if its gateway replays the DNS replies."""
_CLOCK = builtin_section("clock", "date +%s")
GUESTS_S = paced(600.0)
"""The timeout for reading the inside of all guests of one hypervisor."""
READ_S = (
    sections.max_duration_s(it for own in SUBJECTS for it in own.sections)
    + 2 * agent_runner.TIMEOUT_S
    + GUESTS_S
)
"""The longest that one read can take; on an idle machine it takes about a second."""
_UNPRINTABLE = re.compile(r"[\x00-\x08\x0b-\x1f\x7f-\x9f\u2028\u2029]")


def build_script(wanted: Sequence[ScriptSection]) -> str:
    """Return the script that prints these sections; run it as root with ``sh -s``."""
    return (
        'timeout -k 1 9 true 2>/dev/null </dev/null || timeout() { shift 3; "$@"; }\n'
        f"{{\n{sections.build_script(wanted, TOKEN)}}} 2>/dev/null | head -c {MAX_BYTES}\n"
    )


def _run(runner: CommandRunner, host: str, wanted: Sequence[ScriptSection]) -> HostScriptOutput:
    timeout_s = sections.max_duration_s(wanted) + sections.LOGIN_S
    wanted = sections.scale_timeouts(wanted, timeout_factor(host))
    try:
        result = runner.run(host, "exec sh -s", stdin=build_script(wanted), timeout_s=timeout_s)
    except TimedOut as error:
        if not error.stdout:
            raise
        return _split(wanted, error.stdout)
    return _split(wanted, result.stdout)


def _split(wanted: Sequence[ScriptSection], text: str) -> HostScriptOutput:
    text = _UNPRINTABLE.sub("?", text.replace("\r\n", "\n"))
    return HostScriptOutput(sections.split_output(wanted, TOKEN, text, ""))


def _parse(subjects: Sequence[HostStateTopic], output: HostScriptOutput) -> dict[str, Any]:
    return {subject.name: _parse_subject(subject, output) for subject in subjects}


def _parse_subject(subject: HostStateTopic, output: HostScriptOutput) -> Observed[Any]:
    source = subject.sections[0].source if subject.sections else "python3"
    try:
        return Observed(source=source, value=subject.parse(output))
    except UnreadableHostStateError as unreadable:
        return unreadable.error.as_part(source)
    except (ValueError, LookupError, TypeError) as error:
        excerpt = mask_and_shorten(str(error), 80)
        return StateReadError(f"could not parse the output: {excerpt}").as_part(source)


def _is_second_read(baseline: HostState | None, earlier: HostState | None) -> bool:
    """Return whether a read is the second of a baseline's two, whose result is kept."""
    return baseline is None and earlier is not None


def baseline_pause_s(first_read_s: float) -> float:
    """Return the pause before a baseline's second read. A slow first read counts towards it."""
    return min(max(PAUSE_S + USUAL_READ_S - first_read_s, 0.0), PAUSE_S)


def load_custom_scripts(options: Comparing) -> dict[str, str]:
    """Return the scripts of the inventory's own subjects. Raises ``UsageError``."""
    return {
        name: resolve_path(file, None, private=False).read_text("utf-8-sig", "replace")
        for name, file in options.subjects.items()
    }


@dataclass
class HostStateReader:
    """Reads one host's state, as often as needed, without repeating a refused request.

    Attributes:
        parts: The names of the subjects to read.
        outside: The way to the host's ports from this computer, if there is a direct one.
        slowness: A factor for the timeouts of requests, for an emulated machine.
        has_python: False if the host is known to lack Python, so that the agent is not sent.
        is_brief: Omit what a drill's comparison does not use: the details of idle units, and the
            edited files and unsaved changes in any state but a baseline.
        site_names: The DNS names that the inventory declares.
        progress: Receives a line for each guest that is slow to read.
    """

    runner: CommandRunner
    host: str
    options: Comparing = field(default_factory=Comparing)
    parts: Collection[str] = RUNNING
    outside: ExternalHostConnector | None = None
    slowness: float = 1.0
    has_python: bool = True
    is_brief: bool = False
    site_names: Sequence[str] = ()
    progress: Callable[[str], None] = lambda _: None
    _refused_names: dict[str, tuple[str, ...]] = field(default_factory=dict)
    _refused: dict[str, ServiceProbeExchange] = field(default_factory=dict)
    _locked: set[str] = field(default_factory=set)
    _agent: agent_runner.RemoteAgentRunner = field(default_factory=agent_runner.RemoteAgentRunner)
    _node: KubernetesReader = field(default_factory=KubernetesReader)
    _baseline: HostState | None = None
    _latest: HostState | None = None

    def read_baseline(self, first: HostState | None = None) -> HostState:
        """Read the state twice, and mark what varies by itself. Raises ``DriverError``.

        ``first`` is the first of the two reads, if the caller has made it already.
        """
        if first is None:
            began, first = time.monotonic(), self.read()
            time.sleep(baseline_pause_s(time.monotonic() - began))
        return without_variation(first, self._read_again(first))

    def _read_again(self, first: HostState) -> HostState:
        return self._read(None, first, self._refused)

    def read(self, baseline: HostState | None = None, *, last: bool = False) -> HostState:
        """Read the state, asking what ``baseline`` asked. Raises ``DriverError``.

        A request that is refused is sent once for each baseline. If it was not refused in the
        baseline, the ``last`` read sends it once more, because its server may have been starting.
        """
        if last or baseline is not self._baseline:
            self._refused_names = _refused_names(baseline)
        if baseline is not self._baseline:
            self._baseline = baseline
            if baseline is not None:
                self._refused, self._locked = {}, set()
        earlier = _exchanges(baseline)
        held = {
            key: it
            for key, it in self._refused.items()
            if not (last and key in earlier and not earlier[key].answer.refused)
        }
        return self._read(baseline, baseline, held)

    def hold_refusals(self, earlier: HostState) -> None:
        """Do not repeat what was refused in an earlier run, until a baseline is compared."""
        self._latest = self._latest or earlier
        answers, servers = earlier.answers.value or {}, earlier.databases.value or {}
        self._refused |= {key: it for key, it in answers.items() if it.answer.refused}
        self._locked |= {key for key, it in servers.items() if it.refused}

    def _read(
        self,
        baseline: HostState | None,
        earlier: HostState | None,
        held: Mapping[str, ServiceProbeExchange],
    ) -> HostState:
        state, is_node = self._run_script(baseline, earlier)
        node = KubernetesReadResult()
        if is_node:
            node = self._node.read(self.runner, self.host, state, _questions_to_repeat(baseline))
            state = state.model_copy(update=node.parts)
        deep = [it for it in SUBJECTS if it.name in self.parts and not it.sections]
        if not deep:
            return state
        request = self._request(state, baseline, earlier, held)
        request = {**request, **node.request}
        if "clients" in self.parts:
            request["clients"] = self._request_for_clients(state, baseline, earlier)
        report = self._agent.run(self.runner, self.host, request) if self.has_python else NO_PYTHON
        parts = _parse(deep, HostScriptOutput({}, report))
        if (answers := parts.get("answers")) is not None and answers.known:
            found = dict(answers.value)
            found |= self._ask_from_outside(state, answers.value, baseline, earlier, held)
            found |= {key: it for key, it in held.items() if key in found} | node.unsent
            # A proxy answers 404 while it is still finding its routes, so a new 404 is asked again.
            worked = {key for key, it in _exchanges(baseline).items() if it.answer.final != 404}
            self._refused |= {
                key: it
                for key, it in found.items()
                if it.answer.refused or (it.answer.final == 404 and key not in worked)
            }
            parts["answers"] = answers.model_copy(update={"value": found})
        if (servers := parts.get("databases")) is not None and servers.known:
            self._locked |= {key for key, it in servers.value.items() if it.refused}
        if not isinstance(report, StateReadError):
            parts |= {"gaps": report["gaps"], "failures": report["failures"]}
            parts["maas_records"] = report.get("maas_records", ())
            parts["lost_volumes"] = report.get("lost_volumes", {})
            parts["pool_branches"] = report.get("pool_branches", {})
            parts["stray_files"] = report.get("stray_files", {})
            parts["boot_jobs"] = report.get("boot_jobs", {}).get("jobs")
            parts["unsaved_changes"] = parse_unsaved_changes(report)
        is_second_read = _is_second_read(baseline, earlier)
        previous = earlier if is_second_read else self._latest or baseline
        state = HostState(**{**dict(state), **parts})
        self._refused_names |= _refused_names(state)
        self._latest = with_history(
            state, previous, is_second_read=is_second_read, has_watched_writes=earlier is None
        )
        return self._latest

    def _run_script(
        self, baseline: HostState | None, earlier: HostState | None
    ) -> tuple[HostState, bool]:
        """Return what the shell script has read, and whether the host is a Kubernetes node."""
        custom = {
            name: custom_subject(name, script)
            for name, script in load_custom_scripts(self.options).items()
        }
        subjects = [it for it in SUBJECTS if it.name in self.parts and it.sections]
        if self.is_brief and not _is_second_read(baseline, earlier):
            subjects = [subject for subject in subjects if subject.sections != EDITED.sections]
        wanted = [_CLOCK, *(it for own in (*subjects, *custom.values()) for it in own.sections)]
        wanted = [*{section.name: section for section in wanted}.values()]
        kinds = known_kinds(baseline) if baseline else ()
        adapted = {section.name: section for section in cluster_sections(kinds, self.options)}
        if baseline is not None and baseline.taken_at:
            adapted["killed"] = killed_section(baseline.taken_at)
        if self.is_brief:
            adapted["units"] = section_without_idle_units(earlier.units.value if earlier else None)
        wanted = [adapted.get(section.name, section) for section in wanted]
        output = _run(self.runner, self.host, wanted)
        state = HostState(
            **_parse(subjects, output),
            custom={name: _parse_subject(it, output) for name, it in custom.items()},
            runs_systemd=not lacks_systemd(output),
            taken_at=_leading_time(output, "clock"),
            containers_read_at=_leading_time(output, "containers"),
        )
        if state.routes.known:
            entries = parse_routing_entries(output.lines("routes"))
            state = state.model_copy(update={"routing_entries": entries})
        return state, needs_probe(output)

    @property
    def _request_s(self) -> float:
        """Return the timeout of one request, from which the agent derives those of its jobs."""
        return REQUEST_S * max(self.slowness, timeout_factor(self.host))

    def _request(
        self,
        state: HostState,
        baseline: HostState | None,
        earlier: HostState | None,
        held: Mapping[str, ServiceProbeExchange],
    ) -> AgentRequest:
        units = state.units.value.units if state.units.value else {}
        sockets = [it.listens for it in units.values() if it.is_up and it.listens]
        repeated = _questions_to_repeat(baseline)
        questions = {question.id: question.as_question() for question in repeated or ()}
        paths: dict[str, dict[str, str]] = {}
        volumes: dict[str, list[str]] = {}
        for directory in (baseline.directories.value or {}).values() if baseline else ():
            if directory.kind != "missing":
                paths.setdefault(directory.owner, {})[directory.role] = directory.path
            if directory.source:
                volumes.setdefault(directory.owner, []).append(directory.source)
        containers = (state.containers.value or {}).items()
        return {
            "requests": self.options.requests,
            "exclude_ports": self.options.exclude_ports,
            "exclude_paths": self.options.exclude_paths,
            "timeout_s": self._request_s,
            "containers": {it.name: key for key, it in containers if it.status == "running"},
            "addresses": [it.partition("/")[0] for it in state.addresses.value or ()],
            "uplinks": state.uplink_addresses,
            "side_addresses": side_addresses(state),
            "indirect": not self._reaches_directly(state),
            "activated": [
                it if it.startswith("/") else f":{it.rpartition(':')[2]}" for it in sockets
            ],
            "triggered": state.units.value.triggered if state.units.value else {},
            "questions": None if repeated is None else questions,
            "hold": [*held, *self._locked],
            "refused": [key for key, it in held.items() if it.answer.refused],
            "answered": _answered(earlier),
            "paths": paths,
            "volumes": volumes,
            "mount_points": [*(baseline.mounts.value or ())] if baseline else [],
            "baseline_at": baseline.taken_at if baseline else 0,
            "watch_writes": earlier is None,
            "groups": groups_by_owner(baseline),
            "omit_unsaved": self.is_brief and not _is_second_read(baseline, earlier),
        }

    def _request_for_clients(
        self, state: HostState, baseline: HostState | None, earlier: HostState | None
    ) -> ClientsRequest:
        clients = baseline.clients.value if baseline else None
        return {
            "earlier": clients.model_dump(exclude={"bindings", "links"}) if clients else None,
            "without_dns": _clients_without_dns(earlier),
            "names": self.site_names[:1],
            "networks": [*(state.addresses.value or ())],
            "routes": routed_networks(state),
            "refused": self._refused_names,
        }

    def _reaches_directly(self, state: HostState) -> bool:
        """Return whether this computer reaches the host's ports, without a jump host or NAT."""
        own = {it.partition("/")[0] for it in state.addresses.value or ()}
        return self.outside is not None and self.outside.address in own

    def _ask_from_outside(
        self,
        state: HostState,
        inside: Mapping[str, ServiceProbeExchange],
        baseline: HostState | None,
        earlier: HostState | None,
        held: Collection[str],
    ) -> dict[str, ServiceProbeExchange]:
        """Repeat questions from this computer, except those that are known not to arrive."""
        if self.outside is None or not self._reaches_directly(baseline or state):
            return {}
        known = _exchanges(earlier)
        if baseline is None:
            questions = self.outside.choose(inside, blocked_ports(state))
        else:
            questions = self.outside.follow(known, inside)
        timed_out = {key for key, exchange in known.items() if exchange.answer.error == TIMED_OUT}
        lost = {request.id: known[request.id] for request in questions if request.id in timed_out}
        questions = [it for it in questions if it.id not in lost]
        return lost | self.outside.send(questions, held, self._request_s, _answered(earlier))


def _leading_time(output: HostScriptOutput, section: str) -> int:
    """Return the Unix time that a section prints first, or 0."""
    answer = output.sections.get(section)
    return int(answer.lines[0]) if answer and answer.lines and answer.lines[0].isdecimal() else 0


def _refused_names(state: HostState | None) -> dict[str, tuple[str, ...]]:
    return dict(state.clients.value.refused) if state and state.clients.value else {}


def _clients_without_dns(state: HostState | None) -> list[str]:
    """Return the clients whose queries all timed out."""
    clients = state.clients.value.clients if state and state.clients.value else {}
    return [
        key
        for key, client in clients.items()
        if {result for own in client.replies.values() for result in own.values()} == {TIMED_OUT}
    ]


def _exchanges(state: HostState | None) -> Mapping[str, ServiceProbeExchange]:
    return (state.answers.value or {}) if state else {}


def _questions_to_repeat(baseline: HostState | None) -> list[ServiceProbeRequest] | None:
    """Return what the host itself sent and had answered; ``None`` if there is no such record."""
    if baseline is None or baseline.answers.value is None:
        return None
    answered = (own for own in baseline.answers.value.values() if is_comparable(own.answer))
    return [exchange.question for exchange in answered if not exchange.question.outside]


def _answered(state: HostState | None) -> list[str]:
    """Return the ids of the questions that got an answer which was no refusal."""
    return [
        key
        for key, it in _exchanges(state).items()
        if is_comparable(it.answer) and not it.answer.refused
    ]
