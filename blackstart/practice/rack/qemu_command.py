"""QEMU's command line for a machine."""

from dataclasses import dataclass
from pathlib import Path

from blackstart.practice.rack.directories import RUNTIME, RackDirectory, RackMachineFiles
from blackstart.practice.rack.image import RackImage
from blackstart.practice.rack.network import tap_name
from blackstart.practice.rack.topology import RackMachine

# The defaults, with which the larger topologies fit into 6 GiB.
TRANSLATION_CACHE_MIB = {"hypervisor": 256, "libvirt": 256, "nas": 128}
TICKING = "nohz=off highres=off"
"""Kernel arguments for a periodic timer under emulation. A one-shot timer stops forever when QEMU
10.0 loses an interrupt, which happens once in dozens of boots.
"""
TRUSTED_TIMERS = "no_timer_check tsc=reliable"
"""Kernel arguments that skip two timer tests, which fail on a busy computer. The first failure is a
panic, and the second selects a clock source that is slow to emulate.
"""
ALONE = "maxcpus=1 noreplace-smp"
"""Kernel arguments that boot an emulated machine on one CPU; the initramfs starts the others. QEMU
10.0 crashes or loses a device access when one CPU uses a device while another changes the PCI
address map (docs/development/pitfalls.md).
"""
# QEMU's emulation of CMPXCHG16B leaves a stale condition code (7.2 and 10.0; RFLAGS gets pointer
# bits: random kernel oopses, because SLUB uses it). A model without AVX, because glibc would use
# that, and its emulation is slow.
EMULATED = ("-accel", "tcg,thread=multi", "-cpu", "Nehalem,cx16=off")
NIC_SLOT = "0x12"


@dataclass(frozen=True, slots=True)
class QemuBootFiles:
    """The files from which a machine boots, besides its own disks."""

    image: RackImage
    home: RackDirectory
    seed_hash: str
    kvm: bool


def kernel_arguments(seed_hash: str) -> str:
    """Return the kernel command line of a machine.

    It disables features that only cost time under emulation: hardening, auditing, security
    modules (Docker would load AppArmor profiles) and systemd's seccomp filters.
    """
    return (
        "root=/dev/vda rw console=ttyS0 quiet loglevel=4 mitigations=off nowatchdog audit=0 "
        "lsm=capability 8250.nr_uarts=1 systemd.show_status=0 systemd.getty_auto=0 "
        "init_on_alloc=0 randomize_kstack_offset=off hardened_usercopy=off cryptomgr.notests "
        f"nokaslr norandmaps udev.children_max=2 SYSTEMD_SECCOMP=0 blackstart.seed={seed_hash}"
    )


def command_line(machine: RackMachine, boot: QemuBootFiles) -> list[str]:
    """Return QEMU's arguments for a machine, with its disks in the order root, base, data, seed.

    The disks use ``no-flush``, so a flush in the machine reaches only the host's page cache. That
    is enough to survive a drill's power cut, which kills QEMU, but not a power cut of the host.
    """
    files = boot.home.machine_files(machine.name)
    words = [
        str(boot.image.qemu),
        "-name",
        f"{machine.name},process=blackstart-{machine.name}",
        "-machine",
        "q35,usb=off,smbus=off,sata=off,vmport=off",
        *_accelerator_arguments(machine, boot),
        "-m",
        f"{machine.memory_mib}M",
        "-smp",
        str(1 if boot.home.single_cpu_marker.exists() else machine.cpus),
        "-nodefaults",
        "-no-user-config",
        "-display",
        "none",
        "-rtc",
        "base=utc",
        "-kernel",
        str(boot.image.kernel),
        "-initrd",
        str(boot.image.initramfs),
        "-append",
        " ".join(
            [
                kernel_arguments(boot.seed_hash),
                *([] if boot.kvm else [TICKING, TRUSTED_TIMERS, ALONE]),
            ]
        ),
        "-chardev",
        f"file,id=console,path={files.serial_log},append=on",
        "-serial",
        "chardev:console",
        "-qmp",
        f"unix:{qmp_socket(machine.name)},server=on,wait=off",
        "-object",
        "rng-random,id=entropy,filename=/dev/urandom",
        "-device",
        "virtio-rng-pci,rng=entropy,addr=0x10",
        "-netdev",
        f"tap,id=lan,ifname={tap_name(machine.name)},script=no,downscript=no",
        "-device",
        f"virtio-net-pci,netdev=lan,mac={machine.mac},addr={NIC_SLOT},romfile=",
    ]
    return [*words, *_disk_arguments(files, boot.image)]


def translation_cache_mib(machine: RackMachine) -> int:
    """Return the size of QEMU's cache of translated code, which QEMU empties when it is full."""
    return machine.translation_cache_mib or TRANSLATION_CACHE_MIB[machine.role]


def _accelerator_arguments(machine: RackMachine, boot: QemuBootFiles) -> list[str]:
    if boot.kvm:
        return ["-accel", "kvm", "-cpu", "host"]
    size = translation_cache_mib(machine)
    return [word.replace("multi", f"multi,tb-size={size}") for word in EMULATED]


def _disk_arguments(files: RackMachineFiles, image: RackImage) -> list[str]:
    words: list[str] = []
    disks: list[tuple[str, str, Path, bool]] = [
        ("root", "qcow2", files.root_disk, False),
        ("base", "raw", image.disk, True),
        ("data", "qcow2", files.data_disk, False),
        ("seed", "raw", files.seed_archive, True),
    ]
    for slot, (serial, form, path, read_only) in enumerate(disks, start=4):
        flag = "on" if read_only else "off"
        discard = "ignore" if read_only else "unmap"
        words += [
            "-blockdev",
            f"driver={form},node-name={serial},read-only={flag},discard={discard},"
            f"cache.no-flush=on,file.driver=file,file.filename={path},"
            f"file.cache.no-flush=on,file.read-only={flag},file.discard={discard}",
            "-device",
            f"virtio-blk-pci,drive={serial},serial={serial},addr={slot:#x}",
        ]
    return words


def qmp_socket(name: str) -> Path:
    """Return the path of a machine's QMP control socket."""
    return RUNTIME / f"{name}.qmp"
