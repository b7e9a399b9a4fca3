"""What the boot graph could not read is reported once for each cause."""

from blackstart.model.results.cause import FindingRootCause
from blackstart.model.values.observed import Observed
from blackstart.predict.graph.outlook import analyse_boot_graph
from tests.support.sites import graph_sites


def test_boot_analysis_reports_one_ssh_error_once_even_if_it_hides_several_inputs() -> None:
    cause = FindingRootCause("pve1", "the host key of pve1 is unknown", "add pve1 to known_hosts")
    refused = Observed(source="ssh pve1", error="no login", because=cause)
    given = graph_sites.with_fstab(graph_sites.inputs(), pve1=refused, pve2=graph_sites.lost())
    given = graph_sites.with_guest(given, "maas", config=refused)
    result = analyse_boot_graph(graph_sites.graph(given), given.inventory)
    others = [str(gap) for gap in result.graph.unknown if gap.because is None]
    assert others
    assert sum(gap.because == cause for gap in result.graph.unknown) > 1
    assert [it.problem for it in result.unreadable_reasons if it != cause] == others
    assert result.unreadable_reasons.count(cause) == 1
