"""Describe each DHCP server's outage beside its lease time, and whether a client renewed."""

from collections.abc import Iterator
from datetime import UTC, datetime

from blackstart.model.outages.service_outages import format_range
from blackstart.model.outages.subjects import subject
from blackstart.model.results.dhcp_results import DhcpServerResult, LeaseExpiry
from blackstart.model.results.verdict import Verdict
from blackstart.model.values.durations import format_duration
from blackstart.reports.drill.summary import DrillSummary

_INFINITE_LEASE_S = 0xFFFF_FFFF


def describe_dhcp_servers(summary: DrillSummary) -> Iterator[str]:
    """Yield a line for each DHCP server that the drill has interrupted."""
    for result in summary.dhcp:
        if outage := _describe_outage(summary, result):
            parts = (outage, _describe_leases(result), _describe_renewals(summary, result))
            yield "; ".join(filter(None, parts))


def _describe_outage(summary: DrillSummary, result: DhcpServerResult) -> str:
    if result.expiry is not None:
        return f"{result.server} still makes no offer"
    probes = (probe for probe in summary.probes if probe.subject == subject("dhcp", result.server))
    probe = next(probes, None)
    if probe is None or probe.distrusted is not None or summary.twin:
        return f"the outage of {result.server} was not measured" if result.was_restarted else ""
    if probe.outage is None:
        missed = f"the outage of {result.server} was too short for the probes to measure"
        return missed if result.was_restarted else ""
    if probe.outage.upper_s is None:
        return f"{result.server} was away for at least {format_duration(probe.outage.lower_s)}"
    return (
        f"{result.server} was away for {format_range(probe.outage.lower_s, probe.outage.upper_s)}"
    )


def _describe_leases(result: DhcpServerResult) -> str:
    if result.lease_s is None:
        return ""
    if result.lease_s == _INFINITE_LEASE_S:
        return "leases never end"
    text = f"leases last {format_duration(result.lease_s)}"
    return f"{text}, {_describe_expiry(result.expiry)}" if result.expiry else text


def _describe_expiry(expiry: LeaseExpiry) -> str:
    first, last = (
        f"{datetime.fromtimestamp(wall, UTC):%Y-%m-%d %H:%M:%S} UTC"
        for wall in (expiry.first_at, expiry.last_at)
    )
    if expiry.client:
        return f"the first known one ({expiry.client}) ends at {first}, and all end by {last}"
    return f"so the first may end at {first}, and all end by {last}"


def _describe_renewals(summary: DrillSummary, result: DhcpServerResult) -> str:
    if result.renewed:
        text = f"renewed afterwards: {', '.join(result.renewed)}"
        if not all(_has_kept_address(summary, client) for client in result.renewed):
            return text
        return f"{text} ({'addresses' if result.renewed[1:] else 'address'} kept)"
    if not result.was_restarted or result.expiry is not None:
        return ""
    text = "no client renewed its lease as part of this drill"
    return f"{text} ({result.renewal_hint})" if result.renewal_hint else text


def _has_kept_address(summary: DrillSummary, client: str) -> bool:
    """Return whether a client that renewed kept its address. A node is listed only if it did."""
    passes = summary.judgements_with(Verdict.PASS)
    is_stable = any((entry.name, entry.target) == ("addresses-stable", client) for entry in passes)
    return is_stable or all(recovery.guest != client for recovery in summary.guests)
