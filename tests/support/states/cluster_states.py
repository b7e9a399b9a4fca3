"""Build and compare the states of a cluster's hosts."""

from types import SimpleNamespace

from blackstart.observe.hoststate.diagnosing.assessment import assess
from blackstart.observe.hoststate.model import (
    AddressInterfaceInfo,
    OsVersion,
    SystemdState,
    SystemdUnit,
)
from blackstart.observe.hoststate.reading.cluster_states import (
    survey_clusters,
    with_present_clusters,
)
from tests.support.states.cluster_views import FLOATING, INVENTORY
from tests.support.states.host_states import state


def host(view, *, boot="first", units=(), failed=(), is_booting=False):
    """Return a host's state; it has the floating address if its view says so."""
    holds = any(each.holds for own in view.clusters for each in own.members if each.is_local)
    running = {name: SystemdUnit(active="active", sub="running", file="enabled") for name in units}
    running |= {name: SystemdUnit(active="failed", sub="failed", file="enabled") for name in failed}
    return state(
        system=OsVersion(kernel="6.1", boot_id=boot),
        units=SystemdState(
            state="starting" if is_booting else "running",
            units=running,
            installed=("dhcp.service", "guests.service"),
        ),
        addresses={f"{FLOATING}/24": AddressInterfaceInfo(name="eth0")} if holds else {},
        cluster_view=view,
    )


def compare_site(before, after):
    """Return the assessment of each host, after reading the clusters as a real run does."""
    views = {
        name: own.cluster_view.value.model_copy(update={"boot_id": own.system.value.boot_id})
        for name, own in after.items()
    }
    reader = SimpleNamespace(
        inventory=INVENTORY, survey=lambda own, _: (own, []), read_members=lambda _: views
    )
    baselines = survey_clusters(reader, before).states
    return {
        name: assess(name, baselines[name], with_present_clusters(reader, own, baselines[name]))
        for name, own in after.items()
    }
