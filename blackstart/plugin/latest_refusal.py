"""Find the refusals of a scenario's latest run that an outlook has not checked again."""

from collections.abc import Collection

from blackstart.drills.safety.guards.practised import journals_of_scenario
from blackstart.drills.safety.journal import read
from blackstart.drills.safety.options import DrillOptions
from blackstart.errors import JournalError


def read_latest_refusals(site: str, options: DrillOptions, skipped: Collection[str]) -> list[str]:
    """Return why the latest run of a scenario was refused, without the ``skipped`` guards.

    The reasons may also come from planning the fault, or from the wait for a steady state.
    """
    journals = journals_of_scenario(options.drills, site, options.scenario, options.test_id)
    latest = next(journals, None)
    if latest is None:
        return []
    try:
        journal = read(latest[0])
    except JournalError:  # the guard nothing-open reports a damaged journal
        return []
    results = (entry.data for entry in journal.of("guard.answer"))
    if refusals := [result for result in results if result["refusal"] and not result["waived"]]:
        return [
            f"{result['guard']}: {result['refusal']}"
            for result in refusals
            if result["guard"] not in skipped
        ]
    ends = journal.of("drill.end")
    return [reason for entry in ends for reason in entry.data.get("refused", ()) if reason]
