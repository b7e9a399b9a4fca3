"""Readable titles for scenarios, faults and operations."""

from collections.abc import Mapping, Sequence

SCENARIOS: Mapping[str, str] = {
    "test_clean_power_cycle": "Clean power cycle of {}",
    "test_clock_goes_back": "Clock set back on {}",
    "test_cold_start": "Cold start of {}",
    "test_containers_lost": "Loss of the containers on {}",
    "test_corosync_restart": "Restart of Corosync on {}",
    "test_dhcp_away_for_longer_than_a_lease": "DHCP outage longer than a lease on {}",
    "test_dhcp_restart": "Restart of DHCP on {}",
    "test_dns_restart": "Restart of DNS on {}",
    "test_docker_is_killed": "Crash of Docker on {}",
    "test_docker_restart": "Restart of Docker on {}",
    "test_full_disk_of_a_guest": "Full disk on {}",
    "test_guest_boots_without_internet": "Boot of {} without the internet",
    "test_guest_loses_its_shares": "Loss of the network shares on {}",
    "test_guest_reboot": "Reboot of {}",
    "test_guest_stop": "Shutdown of {}",
    "test_hard_reset": "Hard reset of {}",
    "test_image_sync": "MAAS image sync on {}",
    "test_image_sync_under_pressure": "MAAS image sync under memory pressure on {}",
    "test_internet_outage": "Internet outage on {}",
    "test_lease_renewal": "DHCP lease renewal on {}",
    "test_libvirt_restart": "Restart of libvirt on {}",
    "test_maas_away_for_longer_than_a_lease": "MAAS outage longer than a lease on {}",
    "test_maas_guest_reboot": "Reboot of the MAAS guest {}",
    "test_maas_restart": "Restart of MAAS on {}",
    "test_mains_fail_again": "Second power failure during the shutdown of {}",
    "test_mains_return_too_early": "Power returning during the shutdown of {}",
    "test_memory_share_of_a_guest": "Memory pressure on {}",
    "test_memory_share_of_a_node": "Memory pressure on {}",
    "test_memory_until_oom": "Out of memory on {}",
    "test_name_server_away": "DNS outage on {}",
    "test_nas_handles_go_stale": "Stale NFS handles from {}",
    "test_nas_is_away_while_a_client_boots": "NAS outage during a client's boot ({})",
    "test_nas_is_cut_off": "Network outage of the NAS {}",
    "test_nas_stops": "File server outage on {}",
    "test_node_is_busy": "CPU load on {}",
    "test_node_loses_its_shares": "Loss of the network shares on {}",
    "test_node_lost": "Rehearsal of a lost node ({})",
    "test_node_reboot": "Reboot of {}",
    "test_own_restore": "Restore of {}",
    "test_oom_kill": "OOM kill of the service {}",
    "test_power_cut": "Power cut of {}",
    "test_restart_without_internet": "Restart of {} without the internet",
    "test_restore": "Restore rehearsal ({})",
    "test_short_outage": "Short power failure of {}",
    "test_unit_kill": "Crash of the service {}",
    "test_unit_restart": "Restart of the service {}",
    "test_unit_stop": "Outage of the service {}",
    "test_upgrade": "Upgrade rehearsal ({})",
    "test_uplink_is_slow": "Slow uplink on {}",
    "test_uplink_loses_packets": "Packet loss on {}",
    "test_ups_shutdown": "UPS shutdown of {}",
}
"""The titles of the shipped scenarios; ``{}`` is the target."""
FAULTS: Mapping[str, str] = {
    "clock-step": "Wrong clock",
    "cpu-load": "CPU load",
    "disk-fill": "Full disk",
    "internet-cut-off": "No internet",
    "memory": "Memory filled",
    "nas-block": "NAS unreachable",
    "nas-cut-off": "Shares cut off",
    "nas-stale": "Stale NFS handles",
    "nas-stop": "NAS stopped",
    "oom-kill": "OOM kill",
    "ups-shutdown": "UPS shutdown",
}
"""The titles of the faults whose names do not read well as they are."""


def fault_title(fault: str) -> str:
    """Return "Power cut" for ``power-cut``."""
    return FAULTS.get(fault) or fault.replace("-", " ").capitalize()


def drill_title(scenario: str, targets: Sequence[str]) -> str:
    """Return "Reboot of pve1" for ``test_node_reboot[pve1]``.

    A user's own scenario gets its title from the name of its function. One that is recorded under
    its node ID also gets its class, or else its file.
    """
    function, _, parameters = scenario.partition("[")
    subject = parameters.removesuffix("]") or ", ".join(targets)
    if function in SCENARIOS:
        return SCENARIOS[function].format(subject)
    *places, function = function.split("::")
    subject = ", ".join(filter(None, (*places[-1:], subject)))
    words = function.removeprefix("test_").replace("_", " ").strip() or function
    return words[:1].upper() + words[1:] + (f" ({subject})" if subject else "")


def operation_title(act: str) -> str:
    """Return "a reboot of pve1" for ``reboot:pve1``."""
    kind, _, node = act.partition(":")
    if node:
        return f"a {kind} of {node}"
    return {"cold-start": "a cold start", "upgrade": "an upgrade"}.get(kind, kind)
