"""Compare a host's facts by the rules of ``hoststate``, where its whole state was not read.

A simulated host has only facts: its failed units, its mounts and its addresses.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any

from blackstart.model.snapshots import facts
from blackstart.model.snapshots.differences import NOTHING, FactDifference
from blackstart.model.values.observed import Observed
from blackstart.observe.hoststate.comparing.compare import compare
from blackstart.observe.hoststate.model import (
    AddressInterfaceInfo,
    HostState,
    MountedFilesystemState,
    SystemdState,
    SystemdUnit,
)
from blackstart.observe.hoststate.subjects.mounts import KERNEL_NAME, is_lasting_mount


def host_differences(
    host: str, before: facts.HostFacts, after: facts.HostFacts
) -> Iterator[FactDifference]:
    """Yield what a host has lost, under the paths of its facts."""
    for problem in compare(_as_state(before), _as_state(after)).lost:
        is_unit = problem.part == "units"
        yield FactDifference(
            path=f"hosts/{host}/{'failed_units' if is_unit else problem.part}/{problem.subject}",
            before=NOTHING if is_unit else problem.before,
            after="present" if is_unit else problem.after or NOTHING,
            klass="set",
        )


def _as_state(host: facts.HostFacts) -> HostState:
    def convert(fact: Observed[Any], to_part: Callable[[Any], Any]) -> dict[str, Any]:
        value = to_part(fact.value) if fact.known else None
        return {"source": fact.source, "value": value, "error": fact.error}

    return HostState.model_validate(
        {
            "units": convert(host.failed_units, _units),
            "mounts": convert(host.mounts, _mounts),
            "addresses": convert(host.addresses, _addresses),
        }
    )


def _units(failed: Iterable[str]) -> SystemdState:
    return SystemdState(
        state="running", units=dict.fromkeys(failed, SystemdUnit(active="failed", sub="failed"))
    )


def _mounts(mounts: Iterable[facts.Mount]) -> dict[str, MountedFilesystemState]:
    return {
        it.target: MountedFilesystemState(
            source=it.source,
            type=it.fstype,
            identity="" if KERNEL_NAME.fullmatch(it.source) else it.source,
        )
        for it in mounts
        if is_lasting_mount(it.target, it.fstype)
    }


def _addresses(interfaces: Mapping[str, Iterable[str]]) -> dict[str, AddressInterfaceInfo]:
    """Return the IPv4 addresses; the facts do not say which IPv6 addresses are temporary."""
    return {
        address: AddressInterfaceInfo(name=name)
        for name, addresses in interfaces.items()
        for address in addresses
        if ":" not in address and name != "lo"
    }
