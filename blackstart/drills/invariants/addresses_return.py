"""The ``addresses-return`` invariant: a host that loses its lease gets the same address back.

Losing an address is the expected effect of a long DHCP outage, so it is reported and passes. It
must have been observed: in the host's log, by its hypervisor, or as a silence that began when its
lease expired. Any other silence is reported as such, with its cause "not observed".
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import cached_property

from blackstart.drills.invariants.base import DrillEvidence
from blackstart.model.network.dhcp_clients import DhcpClientRecord, NicAddress
from blackstart.model.outages.samples import (
    ProbeOutage,
    ProbeSeries,
    longest_silence_s,
    outages,
    why_samples_are_unreliable,
)
from blackstart.model.outages.subjects import subject
from blackstart.model.results.invariant_names import ADDRESSES_RETURN
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.model.values.durations import format_duration
from blackstart.pace import paced

NAME = ADDRESSES_RETURN
TOLERANCE_S = paced(5.0)
"""The seconds by which a lease's expiry, its log message and a failed probe may differ."""
MIN_SILENCE_S = 2.0
"""A shorter run of failed probes is ordinary packet loss."""


def judge_clients(
    evidence: DrillEvidence, records: Mapping[str, DhcpClientRecord]
) -> tuple[Judgement, ...]:
    """Judge each host that lost an address or went silent, and then the others together."""
    judgements: list[Judgement] = []
    unaffected: list[str] = []
    for host, record in records.items():
        nics = _nics_to_judge(evidence, host, record)
        results = [
            result
            for nic in nics
            if (result := _DhcpClientEvidence(evidence, host, record, nic).evaluate())
        ]
        judgements += (
            Judgement(name=NAME, target=host, verdict=verdict, reason=f"{host} {reason}")
            for verdict, reason in results
        )
        if not results:
            unaffected.append(host)
    if unaffected:
        reason = f"no loss of an address was seen on {', '.join(unaffected)}"
        site = evidence.inventory.site
        judgements.append(Judgement(name=NAME, target=site, verdict=Verdict.PASS, reason=reason))
    return tuple(judgements)


def _declared_address(evidence: DrillEvidence, host: str) -> str:
    inventory = evidence.inventory
    return str((inventory.nodes.get(host) or inventory.guests[host]).address)


def _nics_to_judge(
    evidence: DrillEvidence, host: str, record: DhcpClientRecord
) -> Iterator[NicAddress]:
    """Yield a host's declared address, followed by its other leased ones."""
    declared, guest = _declared_address(evidence, host), evidence.inventory.guests.get(host)
    known = record.at_start.addresses if record.at_start else ()
    unread = NicAddress("", guest.mac if guest else "", declared)
    yield next((nic for nic in known if nic.address == declared), unread)
    yield from (nic for nic in known if nic.is_leased and nic.address != declared)


@dataclass(frozen=True)
class _DhcpClientEvidence:
    """The evidence about one address of one host."""

    evidence: DrillEvidence
    host: str
    record: DhcpClientRecord
    nic: NicAddress

    def evaluate(self) -> tuple[Verdict, str] | None:
        """Return the verdict and its reason, or ``None`` if nothing happened to the address."""
        address, loss = self.nic.address, self._describe_loss()
        replacement = self._find_replacement() if loss or self._is_declared else ""
        if loss is None and self._silence is None and not replacement:
            return self._report_missing_samples()
        course = loss or self._describe_silence()
        if replacement:
            advice = f"reserve {address} for {self.nic.mac or 'it'} on the DHCP server"
            change = f"now has {replacement} instead of {address}; {advice}"
            return Verdict.FAIL, f"{course}; it {change}" if course else change
        if not self._has_address_again():
            if loss is None:
                return Verdict.UNPROVEN, f"{course}; it did not answer again"
            return Verdict.FAIL, f"{course}, and did not get it back"
        returned = ", and got the same address back" if loss else "; it answered there again"
        return Verdict.PASS, f"{course}{returned}{self._describe_return_time()}"

    @property
    def _is_declared(self) -> bool:
        return self.nic.address == _declared_address(self.evidence, self.host)

    @property
    def _undone_at(self) -> float:
        return self.evidence.began_at + self.evidence.fault_duration_s

    @cached_property
    def _series(self) -> ProbeSeries | None:
        """The samples of the probe of this address, if there is a reliable one."""
        evidence = self.evidence
        name = subject("node" if self.host in evidence.inventory.nodes else "guest", self.host)
        reliable = (
            series
            for series in evidence.probe_series
            if series.subject == name
            and why_samples_are_unreliable(
                series, evidence.began_at, evidence.recovery_wait_ended_at
            )
            is None
        )
        return next(reliable, None) if self._is_declared else None

    @cached_property
    def _silence(self) -> ProbeOutage | None:
        """The longest time for which the address did not answer, from the injection on."""
        if self._series is None:
            return None
        found = (
            outage
            for outage in outages(self._series.samples, longest_silence_s(self._series.period_s))
            if outage.lower_s >= MIN_SILENCE_S
            and (outage.ended_at is None or outage.ended_at > self.evidence.began_at)
        )
        return max(found, key=lambda outage: outage.lower_s, default=None)

    @property
    def _has_rebooted(self) -> bool:
        first, last = self.record.at_start, self.record.after
        if first is None or last is None:
            return False
        return last.uptime_s < max(first.uptime_s, last.read_at - first.read_at)

    def _describe_loss(self) -> str | None:
        """Say when the address was lost and what shows that; ``None`` if nothing does."""
        if self._has_rebooted or (self._series is not None and self._silence is None):
            return None
        lost_at, source = self._logged_loss() or self._silent_expiry() or (None, "")
        if lost_at is None and self._is_declared and self.record.without_address:
            source = self.record.without_address
            lost_at = self._silence.began_at if self._silence else None
        if not source:
            return None
        when = "at a time that was not observed" if lost_at is None else self._offset(lost_at)
        return f"lost {self.nic.address} {when} ({source})"

    def _logged_loss(self) -> tuple[float, str] | None:
        """Return the client's message about the expiry; a lost carrier is logged the same way."""
        nic, silence = self.nic, self._silence
        expected_at = nic.expires_at or (silence.began_at if silence else None)
        if expected_at is None or not self._was_silent_at(expected_at):
            return None
        for loss in self.record.losses:
            is_own = loss.device == nic.device or not (loss.device and nic.device)
            is_expiry = nic.is_leased or "expire" in loss.message or "DISCOVER" in loss.message
            if is_own and is_expiry and abs(loss.at - expected_at) <= TOLERANCE_S:
                return loss.at, loss.message
        return None

    def _was_silent_at(self, at: float) -> bool:
        """Return whether the probe's samples, if there are any, allow a loss at this time."""
        silence = self._silence
        if silence is None:
            return self._series is None
        return silence.began_at - TOLERANCE_S <= at <= (silence.ended_at or at)

    def _silent_expiry(self) -> tuple[float, str] | None:
        """Return the lease's expiry if the host was silent from then until DHCP came back."""
        expires_at, silence = self.nic.expires_at, self._silence
        if (
            expires_at is None
            or silence is None
            or abs(silence.began_at - expires_at) > TOLERANCE_S
        ):
            return None
        if silence.ended_at is not None and silence.ended_at < self._undone_at:
            return None
        return expires_at, "it stopped answering when its lease expired"

    def _describe_silence(self) -> str:
        if self._silence is None:
            return ""
        cause = "it rebooted" if self._has_rebooted else "a loss of its lease was not observed"
        when = self._offset(self._silence.began_at)
        return f"stopped answering at {self.nic.address} {when} ({cause})"

    def _offset(self, at: float) -> str:
        if at > self._undone_at:
            return f"{format_duration(at - self._undone_at)} after the undo"
        return f"{format_duration(max(at - self.evidence.began_at, 0.0))} into the outage"

    def _describe_return_time(self) -> str:
        ended_at = self._silence.ended_at if self._silence else None
        return "" if ended_at is None else f" {self._offset(ended_at)}"

    def _report_missing_samples(self) -> tuple[Verdict, str] | None:
        is_static = bool(self.nic.device) and not self.nic.is_leased
        if self._series is not None or is_static or not self._is_declared:
            return None
        reason = f"was not probed reliably, so a loss of {self.nic.address} was not observed"
        return Verdict.UNPROVEN, reason

    @cached_property
    def _addresses_after(self) -> tuple[str, ...] | None:
        """The NIC's IPv4 addresses after the recovery, from the host or from its hypervisor."""
        if self.record.after is not None and self.nic.device:
            after = self.record.after.addresses
            return tuple(nic.address for nic in after if nic.device == self.nic.device)
        guest = self.evidence.after.guests.get(self.host)
        nics = guest.interfaces.value if guest is not None else None
        for mac, addresses in (nics or {}).items():
            if mac.lower() == self.nic.mac and ":" not in self.nic.address:
                return tuple(item.partition("/")[0] for item in addresses if ":" not in item)
        return None

    def _has_address_again(self) -> bool:
        if self._addresses_after is not None:
            return self.nic.address in self._addresses_after
        return self._silence is not None and self._silence.ended_at is not None

    def _find_replacement(self) -> str:
        """Return the addresses that the NIC has instead of this one, or an empty string.

        A node that has moved cannot be read at its declared address, but the server has its lease.
        """
        if self._has_address_again():
            return ""
        if self._addresses_after is not None:
            earlier = self.record.at_start.addresses if self.record.at_start else ()
            others = {*self._addresses_after} - {nic.address for nic in earlier}
        elif self._silence is not None and self.nic.mac:
            others = set(self._assigned_by_servers()) - {self.nic.address}
        else:
            return ""
        return ", ".join(sorted(item for item in others if not item.startswith("169.254.")))

    def _assigned_by_servers(self) -> Iterator[str]:
        after = self.evidence.after
        for server in after.dhcp.values():
            for lease in server.leases.value or ():
                if lease.mac == self.nic.mac and lease.held_at(after.taken_at):
                    yield lease.address
