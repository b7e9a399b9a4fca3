"""Keep a drill from passing only because an earlier one has left its damage in the baseline."""

from collections.abc import Iterator

from blackstart.drills.engine.measurements.base import Measurement
from blackstart.drills.invariants.base import DrillEvidence
from blackstart.model.results.verdict import Judgement


class EarlierLossReporter(Measurement):
    """Reports the open losses of earlier drills that this one affects."""

    def judge(self, evidence: DrillEvidence) -> Iterator[Judgement]:
        """Yield each that does not work, unless this drill has reported the same item."""
        reported = {judgement.path for judgement in self.log.verdicts}
        judge = self.drill.options.judge_earlier_losses
        for judgement in judge(self.site, self.drill.plans, evidence.after):
            if judgement.path not in reported:
                reported.add(judgement.path)
                yield judgement
