"""Compare the inside of a guest like a host, and add the result to that of its hypervisor."""

from collections.abc import Callable

from blackstart.model.network.address_map import ServerRole
from blackstart.model.results.fixes import Fix
from blackstart.model.values.observed import Observed
from blackstart.observe.hoststate.changes import HostStateChanges, StateRegression
from blackstart.observe.hoststate.changes_builder import StateComparisonOptions
from blackstart.observe.hoststate.guests import commands
from blackstart.observe.hoststate.guests.boot import BOOT_S
from blackstart.observe.hoststate.guests.pair import PART, GuestBeforeAfter
from blackstart.observe.hoststate.losses.grouping import group_by_cause, owner_of
from blackstart.observe.hoststate.losses.logs import explain
from blackstart.observe.hoststate.model import HostState, StateReadErrorKind, error_reason

Compare = Callable[[HostState, HostState, StateComparisonOptions], HostStateChanges]
START_S = 60
"""For how long a guest counts as starting, if no systemd in it can tell."""
_SYMPTOMS = ("ports", "answers")
"""These consequences always follow the text of their cause, which has named the guest."""
_EXPLANATORY = ("edited", "edit_times", "killed", "programs")


def compare_inside(pair: GuestBeforeAfter, compare: Compare) -> None:
    """Record what a running guest has lost, and one line for all that was not compared."""
    comparison, old, new = pair.comparison, pair.old, pair.new
    if new.has_reader:
        if new.is_vm and not new.has_login:  # without an agent, its reader cannot enter it
            _compare_ports(pair)
        return
    before = comparison.before.guest_states.get(old.key)
    after = comparison.after.guest_states.get(old.key)
    if before is not None and after is not None:
        _forward(pair, before, compare(_without_agent_gaps(before), after, comparison.rules))
        if not before.addresses.known:
            _compare_addresses(pair)
        return
    _compare_addresses(pair)
    _compare_ports(pair)
    if before is not None and new.read_failed:
        text = f"could be entered before, but not now: {new.not_entered}"
        comparison.unread.append(pair.problem(text, "inside"))
    elif (error := _earlier_error(pair)) and pair.has_restarted:
        text = f"could not be read before: {error}"
        comparison.unread.append(pair.problem(text, "inside", final=True))
    else:
        reason = old.not_entered or new.not_entered or "the earlier state does not have it"
        pair.add_gap("the inside", reason)


def _earlier_error(pair: GuestBeforeAfter) -> str:
    """Return the error that kept a guest's inside out of the earlier state."""
    before = pair.comparison.before
    if pair.old.manager:
        return pair.old.not_entered if pair.old.read_failed else ""
    errors = before.hypervisor.value.errors if before.hypervisor.value else {}
    return before.unread.get("hypervisor") or errors.get(pair.new.manager, "")


def _agent_gap(state: HostState) -> str:
    """Return why a guest cannot run the agent, such as a missing Python."""
    is_unavailable = state.answers.error_kind is StateReadErrorKind.UNAVAILABLE
    return error_reason(state.answers) if is_unavailable else ""


def _without_agent_gaps(state: HostState) -> HostState:
    """Omit the parts that need the agent, so that they are listed as one gap."""
    error, omitted = _agent_gap(state), HostState().answers
    parts = (name for name, part in state if isinstance(part, Observed) and part.error == error)
    return state.model_copy(update=dict.fromkeys(parts, omitted))


def _forward(pair: GuestBeforeAfter, before: HostState, changes: HostStateChanges) -> None:
    comparison, prefix = pair.comparison, f"{PART}/{pair.name}/"
    is_starting = not before.units.known and pair.is_younger_than(START_S)
    for cause in group_by_cause((*changes.lost, *changes.pending), before):
        root = cause.problem
        is_pending = is_starting or root in changes.pending
        text = explain(root, pair.new.logs.get(owner_of(root), ()), before)
        pair.add_missing(_qualify(pair, root, text), is_pending=is_pending)
        for problem in cause.consequences:
            qualified = _qualify(pair, problem, needs=(prefix + root.key,))
            if problem.part in _SYMPTOMS:
                qualified = qualified.model_copy(update={"text": problem.text})
            pair.add_missing(qualified, is_pending=is_starting or problem in changes.pending)
    comparison.warnings += [_qualify(pair, problem) for problem in changes.warnings]
    gaps = [*changes.uncompared]
    if error := _agent_gap(before):
        gaps.append(f"answers, data and jobs: {error}")
    for problem in changes.unread:
        if problem.part in _EXPLANATORY:
            continue
        # An appliance may lack the usual programs, so what it never provided is only listed.
        if problem.final and (not problem.subject or problem.part == "unread"):
            gaps.append(problem.text)
        else:
            comparison.unread.append(_qualify(pair, problem))
    if gaps:
        pair.add_gap("parts", f"{'; '.join(gaps)} (compared: {changes.describe_compared})")
    comparison.counts.update(changes.compared)
    comparison.ages.update({prefix + key: age_s for key, age_s in changes.ages.items()})


def _qualify(
    pair: GuestBeforeAfter, problem: StateRegression, text: str = "", needs: tuple[str, ...] = ()
) -> StateRegression:
    """Return a guest's problem as its hypervisor reports it."""
    return problem.model_copy(
        update={
            **pair.identify(problem.key),
            "text": f"in {pair.label}, {text or problem.text}",
            "fix": commands.on_its_node(pair.new, commands.run_inside(pair.new, problem.fix)),
            "inner": problem,
            "needs": needs,
            "owner": "",
            "port": "",
        }
    )


def _compare_addresses(pair: GuestBeforeAfter) -> None:
    """Compare the addresses that the hypervisor sees. Of a machine, it may see only some."""
    old, new = pair.old.activity.addresses, pair.new.activity.addresses
    if old is None or new is None:
        return
    for address in sorted({*old} - {*new} - pair.comparison.rules.floating):
        role = _role_of(address, pair.comparison.before)
        problem = pair.problem(
            f"no longer has the address {address}"
            + (f", the host's {role}" if role else "")
            + (f"; it has {', '.join(new)}" if new else ""),
            f"addresses/{address}",
            fix="give it a static address or a DHCP reservation",
            before=address,
        )
        if pair.new.is_vm and {*old} & {*new} and not role:
            pair.comparison.warnings.append(problem)
        else:
            pair.add_due(problem, START_S)


def _role_of(address: str, host: HostState) -> ServerRole | None:
    if f"default via {address}" in (host.routes.value or ()):
        return ServerRole.GATEWAY
    return ServerRole.RESOLVER if address in (host.name_servers.value or ()) else None


def _compare_ports(pair: GuestBeforeAfter) -> None:
    """Compare the ports of a guest that cannot be entered, such as a container without a shell."""
    old, new = pair.old.activity.ports, pair.new.activity.ports
    if old is None or new is None:
        return
    pair.comparison.counts["port"] += len(old)
    for port in sorted({*old} - {*new}):
        text = f"no longer listens on port {port}/tcp"
        fix = Fix.advice("", commands.for_guest(pair.new).command("console"))
        problem = pair.problem(text, f"ports/{port}/tcp", fix=fix, before="listens")
        pair.add_due(problem, BOOT_S if pair.new.is_vm else START_S)
