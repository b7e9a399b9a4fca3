"""Generate each machine's seed: the files that are laid over the shared image, and its
data disk.
"""

from collections.abc import Callable
from pathlib import Path

from blackstart.practice.rack.seed import base, corosync, files, hypervisor, libvirt, nas, nut
from blackstart.practice.rack.topology import RackMachine, RackTopology, Role

# Not needed by a server without screen, TPM, encrypted disks or user sessions;
# under emulation each costs up to seconds of every boot.
UNUSED = (
    "ldconfig.service",
    "systemd-binfmt.service",
    "systemd-hwdb-update.service",
    "systemd-journal-catalog-update.service",
    "systemd-firstboot.service",
    "systemd-network-generator.service",
    "systemd-pstore.service",
    "systemd-udev-load-credentials.service",
    "systemd-update-done.service",
    "modprobe@configfs.service",
    "modprobe@drm.service",
    "modprobe@fuse.service",
    "proc-sys-fs-binfmt_misc.automount",
    "sys-fs-fuse-connections.mount",
    "sys-kernel-config.mount",
    "systemd-creds.socket",
    "systemd-importd.socket",
    "systemd-pcrextend.socket",
    "systemd-pcrlock.socket",
    "systemd-sysext.socket",
    "systemd-hibernate-clear.service",
    "systemd-ask-password-console.path",
    "systemd-ask-password-wall.path",
    "getty.target",
)
GENERATORS = (
    "nfs-server-generator",
    "systemd-debug-generator",
    "systemd-getty-generator",
    "systemd-gpt-auto-generator",
    "systemd-hibernate-resume-generator",
    "systemd-import-generator",
    "systemd-rc-local-generator",
    "systemd-ssh-generator",
    "systemd-system-update-generator",
    "systemd-sysv-generator",
    "systemd-tpm2-generator",
)
ROLES: dict[Role, Callable[[RackTopology, RackMachine, Path, Path], None]] = {
    "hypervisor": hypervisor.write_hypervisor_files,
    "libvirt": libvirt.write_libvirt_host_files,
    "nas": nas.write_nas_files,
}


def compose(topology: RackTopology, machine: RackMachine, secrets: Path, dest: Path) -> None:
    """Write the files that make one rack machine differ from the shared base image.

    ``dest/root/`` is later copied over the machine's ``/``, and ``dest/data/`` becomes its data
    disk, with owners and modes as they are on disk. ``secrets`` is the directory that
    ``blackstart.practice.rack.pki.generate_secrets`` created.
    """
    (dest / "root").mkdir(parents=True)
    (dest / "data").mkdir()
    base.write_common_files(topology, machine, secrets, dest / "root")
    files.copy_packaged_tree("machine", dest / "root")
    files.mask_units(dest / "root", UNUSED)
    files.mask_units(dest / "root", GENERATORS, "etc/systemd/system-generators")
    base.write(
        dest / "root/etc/blackstart-rack/site",
        f"role={machine.role}\naddress={machine.address}\ndomain={topology.domain}\n"
        f"votes={corosync.total_votes(topology)}\ndata={base.DATA_MOUNT[machine.role]}\n"
        f"shares='{' '.join(hypervisor.nas_mount_points(topology))}'\n",
    )
    nut.configure_nut(topology, machine, secrets, dest / "root")
    ROLES[machine.role](topology, machine, secrets, dest)
