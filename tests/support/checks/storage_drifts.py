"""Drifts of what lies below a healthy host's file systems, and of how it starts."""

from collections.abc import Callable

from blackstart.model.hosts.boot import HostBootFacts
from tests.support.checks.host_boots import rewritten, saying

Drift = Callable[[], HostBootFacts]
ZFS = "tank/vault /tank/vault zfs rw 0 0\n/dev/fuse"


def zfs(*units: str) -> HostBootFacts:
    """The healthy host with a mounted dataset and these units enabled."""
    mounted = rewritten("mounted", "/dev/fuse", ZFS)
    files = dict(mounted.unit_file_states.value or {}) | dict.fromkeys(units, "enabled")
    return mounted.model_copy(
        update={"unit_file_states": mounted.unit_file_states.model_copy(update={"value": files})}
    )


SDN = "file /etc/network/interfaces.d/sdn\n1:auto vnet1|\n2:iface vnet1|\nfile /usr"


def sdn(included: bool) -> HostBootFacts:
    """The healthy host with a generated network."""
    line = "14:source /etc/network/interfaces.d/*|\nfile /usr"
    kept = "14:source /etc/network/interfaces.d/*|" if included else "14:|"
    return rewritten("files", line, f"{kept}\n{SDN}")


STORAGE_RED: list[tuple[str, Drift, str]] = [
    (
        "no_mount_hangs",
        lambda: rewritten("content", ". /mnt/pve/iso", "lost /mnt/pve/iso"),
        "no response from /mnt/pve/iso (192.0.2.20:/export/iso)",
    ),
    (
        "arrays_are_whole",
        lambda: rewritten("arrays", "[2/2] [UU]", "[2/1] [U_]"),
        "md0 has 1 of 2 disks (ssh a1: /proc/mdstat)",
    ),
    (
        "arrays_are_whole",
        lambda: rewritten("arrays", "sdd1[0]", "sdd1[0](F)"),
        "md0 has a failed disk",
    ),
    (
        "arrays_are_whole",
        lambda: rewritten("arrays", "md0 : active", "md0 : inactive"),
        "md0 is inactive",
    ),
    (
        "pools_have_their_disks",
        lambda: saying("pools", "btrfs DEGRADED 6f1c0c4e-53a2-4a6e-8a3b-0d3f1c2b4a5d"),
        "btrfs at /srv/local is DEGRADED (ssh a1: zpool list, /sys/fs/btrfs, dmsetup)",
    ),
    (
        "pools_have_their_disks",
        lambda: saying("pools", "lvm DEGRADED vg-data", "lvm ONLINE vg-old"),
        "degraded but still working: volume vg-data is DEGRADED",
    ),
    (
        "arrays_are_declared",
        lambda: rewritten("files", "UUID=1f2e3d4c:", "UUID=99999999:"),
        "1f2e3d4c:00000001:00000002:00000003 is running but is not in mdadm.conf; array 99999999:",
    ),
    (
        "thin_pools_start_after_an_unclean_stop",
        lambda: rewritten("lvm", ', "--clear-needs-check-flag"', ""),
        '/etc/lvm/lvm.conf:12: thin_check_options = [ "-q" ]',
    ),
    (
        "no_encrypted_dataset_waits_for_a_person",
        lambda: saying("datasets", "asked prompt tank/my vault"),
        "tank/my vault stays locked at boot: it waits for its key (prompt) (ssh a1: zfs get "
        "keylocation, canmount)",
    ),
    (
        "no_encrypted_dataset_waits_for_a_person",
        lambda: rewritten("datasets", "there", "gone"),
        "tank/vault stays locked at boot: it waits for its key (file:///etc/zfs/key)",
    ),
    (
        "zfs_pools_are_imported_at_boot",
        lambda: zfs("zfs-mount.service"),
        "tank/vault will not be mounted at boot because a unit is not enabled: "
        "zfs-import-cache.service or",
    ),
    (
        "zfs_pools_are_imported_at_boot",
        lambda: zfs("zfs-import-scan.service"),
        "is not enabled: zfs-mount.service",
    ),
    (
        "exports_survive_a_reboot",
        lambda: rewritten("files", "2:/srv/local", "2:#/srv/local"),
        "NFS shares exported by hand, and lost at the next boot: /srv/local",
    ),
    (
        "exports_survive_a_reboot",
        lambda: rewritten("files", "1:/srv/local\t192.0.2.0/24(rw,sync,no_subtree_check)", "1:"),
        "NFS shares configured but not exported now: /srv/local",
    ),
    ("generated_network_is_read", lambda: sdn(included=False), "SDN networks are not created"),
    (
        "grub_does_not_wait_for_a_person",
        lambda: rewritten("menus", "timeout=30", "timeout=-1"),
        "GRUB waits for a key press at boot: set timeout=-1 (ssh a1: /boot/grub/grub.cfg:58)",
    ),
    (
        "grub_does_not_wait_for_a_person",
        lambda: saying("menus", "/boot/grub2/grub.cfg:9:set timeout=-1"),
        "GRUB waits for a key press at boot: set timeout=-1 (ssh a1: /boot/grub2/grub.cfg:9)",
    ),
    (
        "corosync_starts_with_the_clusters_file",
        lambda: saying("cluster_file", "differs"),
        "the local corosync.conf differs from the cluster's",
    ),
]
