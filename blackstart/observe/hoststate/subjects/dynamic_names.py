"""The names in dynamic DNS zones, which an update may have removed on purpose."""

from collections.abc import Mapping

from blackstart.model.results.fixes import Fix
from blackstart.observe.hoststate.agent.dns_bind import MAAS
from blackstart.observe.hoststate.behaviour.supervised import describe_server
from blackstart.observe.hoststate.changes import join_first_names
from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder
from blackstart.observe.hoststate.model import ServiceProbeExchange

MIN_NAMES_FOR_LOSS = 3
"""The size from which the absence of a zone's whole sample is no coincidence."""
_ABSENT = ("NXDOMAIN", "NOERROR without a record")
Exchanges = Mapping[str, ServiceProbeExchange]


def may_be_updated(before: ServiceProbeExchange, after: ServiceProbeExchange | None) -> bool:
    """Return whether a dynamic update could account for a later answer, unlike for a failure."""
    results = {before.answer.result, after.answer.result if after else ""}
    return bool(before.question.dynamic_zone) and results <= {"NOERROR", *_ABSENT}


def compare_dynamic_names(
    comparison: HostStateChangesBuilder, old: Exchanges, new: Exchanges
) -> None:
    """Report the sampled names that each dynamic zone no longer has, or has at other addresses.

    Missing names are a loss in a drill, or if the whole sample is missing. Otherwise there was
    time for a deliberate update, so they are a warning.
    """
    zones: dict[tuple[str, str], list[str]] = {}
    for key, before in old.items():
        if before.answer.result == "NOERROR" and may_be_updated(before, new.get(key)):
            zones.setdefault((before.question.owner, before.question.dynamic_zone), []).append(key)
    for (owner, zone), keys in zones.items() if not comparison.rules.older else ():
        missing = [key for key in keys if new[key].answer.result in _ABSENT]
        moved = [key for key in keys if new[key].answer.digest not in ("", old[key].answer.digest)]
        question = old[keys[0]].question
        server = describe_server(question, comparison.before)
        fields = {"owner": owner, "port": question.host_port, "before": "NOERROR"}
        if missing:
            names = dict.fromkeys(old[key].question.name for key in missing)
            text = f"{server} no longer resolves {join_first_names(names)} in the zone {zone}"
            fix, fields["after"] = _advice(owner, old), new[missing[0]].answer.result
            is_emptied = missing == keys and len(names) >= MIN_NAMES_FOR_LOSS
            if comparison.rules.fault or is_emptied:
                comparison.add_missing("answers", text, fix, missing[0], **fields)
            else:
                comparison.add_warning("answers", text, missing[0], fix=fix, **fields)
        if moved:
            names = dict.fromkeys(old[key].question.name for key in moved)
            text = f"{server} resolves {join_first_names(names)} to other addresses"
            fix, fields["after"] = _advice(owner, old), "with other addresses"
            comparison.add_warning("answers", text, f"{moved[0]}#records", fix=fix, **fields)


def _advice(owner: str, old: Exchanges) -> Fix:
    questions = (exchange.question for exchange in old.values())
    if any((question.owner, question.manager) == (owner, MAAS) for question in questions):
        return Fix.advice("add the records in MAAS, which drops all others when it starts")
    return Fix.advice("unless an update was intended, check the zone's file and its journal")
