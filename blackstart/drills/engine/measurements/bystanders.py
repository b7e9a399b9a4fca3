"""Keep the probe timeouts of a host that stayed up out of a drill's times and timeline."""

from collections.abc import Iterator

from blackstart.drills.engine.context import FaultEnding
from blackstart.drills.engine.measurements.base import Measurement
from blackstart.drills.invariants.base import DrillEvidence
from blackstart.drills.invariants.blast_radius import HICCUP_S, is_in_blast_radius, longest_outage
from blackstart.model.outages.samples import ProbeSeries
from blackstart.model.results.reasons import OF_TEST
from blackstart.model.results.verdict import Judgement, Verdict

STEP = "probes.discarded"


class BystanderTimeoutFilter(Measurement):
    """Moves those samples to the journal. The invariants have judged all samples by then."""

    judged_endings = (FaultEnding.COMPLETED, FaultEnding.ASSERTION_FAILED)

    def judge(self, evidence: DrillEvidence) -> tuple[Judgement, ...]:
        """Save the samples again, if any were discarded."""
        probes = self.drill.probes
        series = tuple(self._filter(evidence))
        if series != probes.series:
            probes.series = series
            probes.save()
        return ()

    def _filter(self, evidence: DrillEvidence) -> Iterator[ProbeSeries]:
        for series in self.drill.probes.series:
            failed = [sample for sample in series.samples if not sample.ok]
            if not (failed and self._has_only_timed_out(series, evidence)):
                yield series
                continue
            self.log.write(STEP, probe=series.probe, at=[sample.at for sample in failed])
            update = {
                "samples": tuple(sample for sample in series.samples if sample.ok),
                "skipped": series.skipped + len(failed),
                "asked": series.asked and series.asked - len(failed),
            }
            yield series.model_copy(update=update)

    def _has_only_timed_out(self, series: ProbeSeries, evidence: DrillEvidence) -> bool:
        kind, _, host = series.subject.partition("/")
        if kind not in ("node", "guest") or is_in_blast_radius(evidence, series.subject):
            return False
        failed = [sample for sample in series.samples if not sample.ok]
        if any(sample.latency_s < evidence.inventory.probing.timeout for sample in failed):
            return False  # an error, such as a refused connection
        # A busy computer can delay a login for long, but not a ping.
        outage = longest_outage(series, evidence)
        is_long = series.kind == "icmp" and outage is not None and outage.lower_s > HICCUP_S
        return not is_long and self._has_stayed_up(host, series.subject)

    def _has_stayed_up(self, host: str, subject: str) -> bool:
        """Return whether a host has kept its boot ID, and no judgement can rest on its outage."""
        record = self.drill.hosts.records.get(host)
        states = (record.before, record.after) if record else (None,)
        boot_ids = {state and state.system.value and state.system.value.boot_id for state in states}
        groups = self.site.inventory.never_down
        blamed = {
            judgement.target
            for judgement in self.log.verdicts
            if judgement.verdict is not Verdict.PASS and judgement.name not in OF_TEST
        }
        is_blamed = not blamed.isdisjoint({host, subject, *groups})
        return len(boot_ids) == 1 and all(boot_ids) and not is_blamed
