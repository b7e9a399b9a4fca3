"""Find the pages that a browser cannot show without the internet.

The drill cuts off the server and not the browser, so such a page is only a doubt.
"""

from collections.abc import Iterable, Iterator

from blackstart.drills.engine.measurements.offline.names import MAX_NAMES, HostNames, linked_hosts
from blackstart.model.results.fixes import Fix
from blackstart.observe.hoststate.changes import StateRegression, join_first_names
from blackstart.observe.hoststate.changes_builder import display_name


def page_doubts(
    names: HostNames, differences: Iterable[StateRegression]
) -> Iterator[StateRegression]:
    """Yield a doubt for each page that needs a public server, or whose status or redirect changed.

    Other changes of content are ignored, because a page may show the time, or a weather report.
    """
    for problem in differences:
        if problem.part == "answers" and problem.fix and not problem.subject.endswith("#page"):
            yield problem.model_copy(update={"text": f"during the cut, {problem.text}"})
    seen = set()
    for key, exchange in (names.baseline.answers.value or {}).items():
        question, reply = exchange.question, exchange.answer
        servers = tuple(filter(names.is_public, linked_hosts(exchange)))
        # The same page is also requested through its proxy, and at the LAN address.
        if not servers or (reply.digest, servers) in seen:
            continue
        seen.add((reply.digest, servers))
        page = f"{question.name}{question.path}" if question.name else question.path
        need = "needs a script or style sheet from" if reply.resource_hosts else "redirects to"
        yield StateRegression(
            part="answers",
            subject=f"{key}#public",
            owner=question.owner,
            text=f"{display_name(question.owner)}: the page {page} on port {question.port} {need} "
            f"{join_first_names(servers, MAX_NAMES)}, which is on the internet",
            fix=Fix.advice("host what it needs on a local server"),
            before="works",
            after="needs the internet",
        )
