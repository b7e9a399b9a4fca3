"""Forecasts and the census treat a NAS guest as a file server on its hypervisor."""

from types import SimpleNamespace

from blackstart.model.site.census import (
    UndeclaredHostWorkloads,
    UndeclaredMount,
    UndeclaredSiteWorkloads,
    with_census_additions,
)
from blackstart.predict.power.setup import _file_servers_of
from blackstart.predict.upgrades.order import _count_storage_dependents
from tests.support.sites.nas_guest import nas_guest_site


def test_power_forecast_makes_a_client_depend_on_the_hypervisor_of_its_nas():
    site = SimpleNamespace(inventory=nas_guest_site(), hosts={})
    assert _file_servers_of(site, "desk") == ("pve",)


def test_upgrade_order_counts_the_hypervisor_of_a_nas_as_storage():
    site = nas_guest_site().model_copy(update={"mounts": {}})
    assert _count_storage_dependents(site, "pve") > _count_storage_dependents(site, "desk")


def test_census_adds_an_undeclared_mount_from_a_guest():
    mount = UndeclaredMount(
        path="/mnt/iso",
        source="192.0.2.120:/iso",
        fstype="nfs4",
        server="192.0.2.120",
        required=True,
    )
    census = UndeclaredSiteWorkloads(hosts={"desk": UndeclaredHostWorkloads(mounts=(mount,))})
    assert with_census_additions(nas_guest_site(), census).mounts["desk-iso"].server == "nas"
