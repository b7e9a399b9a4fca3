"""The fixes for guests, and for Proxmox VE's HA manager."""

import shlex
import subprocess

import pytest

from blackstart.model.repairs.guests import GuestCommands
from blackstart.model.repairs.proxmox import clear_ha_error, create_vm_drive, run_replication
from blackstart.model.results.fixes import label_of
from blackstart.model.snapshots.cluster import ClusterDefect
from blackstart.observe.clusters.rules import label_fix_with_machine


@pytest.mark.parametrize(
    ("state", "requests"), [("error", ["disabled", "started"]), ("started", [])]
)
def test_clearing_an_ha_error_never_stops_a_guest_that_has_recovered(state, requests):
    script = f"""
        sleep() {{ :; }}
        ha-manager() {{
            if [ "$1" = set ]; then echo "$4" >&2; return; fi
            echo 'service vm:100 (pve1, {state})'
            echo 'service vm:1000 (pve1, error)'
        }}
        {clear_ha_error("vm:100")}
    """
    result = subprocess.run(
        ["bash", "-c", script], capture_output=True, text=True, timeout=30, check=False
    )
    assert result.stderr.split() == requests


@pytest.mark.parametrize("manager", ["libvirt", "incus"])
@pytest.mark.parametrize("name", ["it", "promote", "edit"])
def test_name_of_a_guest_does_not_change_the_label(manager, name):
    assert label_of(GuestCommands(manager, name).enable_autostart()) == "fix"


def test_property_string_stays_one_argument():
    value = "local:subvol-101-disk-1,mp=/srv/ann's files,mountoptions=noatime;nosuid,backup=1"
    fix = GuestCommands("proxmox", 101, is_vm=False).set_option("mp0", value)
    assert shlex.split(fix) == ["pct", "set", "101", "--mp0", value]


def test_fix_of_a_cluster_defect_keeps_its_kind_in_json():
    defect = ClusterDefect(key="replication", text="has failed", fix=run_replication("100-0"))
    loaded = ClusterDefect.model_validate_json(defect.model_dump_json())
    data = label_fix_with_machine("pve1", loaded.fix).data
    assert (data.kinds, data.host) == (("run-replication",), "pve1")


@pytest.mark.parametrize(
    ("listing", "changes"),
    [("echo local:vm-100-disk-1", 0), ("false", 0), ("echo local:vm-100-disk-10", 2)],
    ids=["present", "storage offline", "missing"],
)
def test_drive_is_replaced_only_if_its_volume_is_missing(listing, changes):
    fix = create_vm_drive(100, "efidisk0", "local:0", replace=True)
    script = f"""
        qm() {{ [ "$1" = set ] && echo set >&2 || echo efidisk0: local:vm-100-disk-1,size=4M; }}
        pvesm() {{ [ "$2" = local ] && {listing}; }}
        {fix.data.command_line}
    """
    result = subprocess.run(
        ["bash", "-c", script], capture_output=True, text=True, timeout=30, check=False
    )
    assert result.stderr.split() == ["set"] * changes
