"""DaemonSets follow the number of nodes, and Proxmox VE runs its containers in the foreground."""

from blackstart.observe.hoststate.comparing.compare import compare
from blackstart.observe.hoststate.subjects.guests import GUESTS
from tests.support.states.host_states import state
from tests.support.states.subject_cases import parse


def test_daemonset_with_fewer_desired_pods_is_reported_as_having_lost_a_node():
    before, after = (state(workloads={"a/daemonset/b": (pods, pods)}) for pods in (3, 2))
    (problem,) = compare(before, after).lost
    assert problem.fix == "kubectl get nodes"
    assert problem.external


def test_lxc_container_started_in_the_foreground_is_listed_as_a_guest():
    assert parse(GUESTS, "lxc-start -F -n 200") == ("container 200",)
