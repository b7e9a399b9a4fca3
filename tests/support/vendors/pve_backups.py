"""Backup archives for the Proxmox VE stand-in."""

import subprocess

from tests.support.vendors.pve_site import SiteNode

VM = """\
efidisk0: local:100/vm-100-disk-0.raw,size=528K
ide2: local:100/vm-100-cloudinit.raw,media=cdrom
memory: 256
scsi0: local:100/vm-100-disk-1.raw,size=1G
"""
CT = "hostname: dns2\nmemory: 128\nrootfs: local:103/vm-103-disk-0.raw,size=2G\n"


def archived(site: SiteNode, kind: str, vmid: int, text: str) -> str:
    """A backup as the rack makes them; its id."""
    tree = site.store / f"tree-{vmid}"
    tree.mkdir()
    (tree / "GUEST.conf").write_text(text)
    (tree / "disk").write_bytes(bytes(1 << 20))
    dump = site.store / "dump"
    dump.mkdir(exist_ok=True)
    name = f"vzdump-{kind}-{vmid}-2026_12_17-01_30_00.tar.zst"
    words = ["tar", "--create", "--zstd", "--file", str(dump / name), "--directory", str(tree)]
    subprocess.run([*words, "GUEST.conf", "disk"], check=True, timeout=20)
    return f"local:backup/{name}"
