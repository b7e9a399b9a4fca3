"""Definitions of virtual machines, as libvirt and Proxmox VE save them."""

from blackstart.copies.twin.guests import libvirt, proxmox

MAC = "52:54:00:aa:bb:01"
BRIDGE = f"""<interface type='bridge'><mac address='{MAC}'/><source bridge='br0'/>
<model type='virtio'/></interface>"""


def disk(source="/srv/web.raw", image_format="raw", target="vda", bus="virtio", more=""):
    return f"""<disk type='file' device='disk'><driver name='qemu' type='{image_format}'/>
<source file='{source}'/><target dev='{target}' bus='{bus}'/>{more}</disk>"""


def domain(devices=None, machine="pc", firmware="", more=""):
    return f"""<domain type='kvm'><name>web</name><uuid>3f2b1c9e-0d4a-4b7e-9c55-6a1e2d3c4b5a</uuid>
<memory unit='KiB'>65536</memory><vcpu placement='static' cpuset='4-7'>2</vcpu>{more}
<os><type arch='x86_64' machine='{machine}'>hvm</type>{firmware}</os>
<devices>{disk() + BRIDGE if devices is None else devices}</devices></domain>"""


def libvirt_vm(*args, **kwargs):
    return libvirt.parse("web", domain(*args, **kwargs), "<domstatus/>")


def config(**changes):
    settings = {
        "name": "web",
        "boot": "order=scsi0;net0",
        "memory": "64",
        "net0": f"virtio={MAC.upper()},bridge=vmbr0",
        "scsi0": "local-lvm:vm-100-disk-0,size=8G",
        "scsihw": "virtio-scsi-single",
    }
    return "".join(f"{key}: {it}\n" for key, it in (settings | changes).items() if it is not None)


def proxmox_vm(**changes):
    return proxmox.parse("100", config(**changes))
