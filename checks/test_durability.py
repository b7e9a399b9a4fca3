"""Check that writes survive a crash once their fsync has succeeded.

Reads /var/lib/nfs/etab, ``zfs list``, the mount table, and the definitions of the host's guests.
"""

import pytest

from blackstart.checking import BootFactsByHost, boot_facts, expect, value_of

pytestmark = pytest.mark.check


@pytest.mark.claim(severity="warning", breaks="data")
def test_storage_honours_flushes(host: str, host_boot_facts: BootFactsByHost) -> None:
    """No export, ZFS dataset, guest disk or mount acknowledges a flush without performing it.

    With an ``async`` NFS export, ZFS's ``sync=disabled``, a guest disk with ``cache=unsafe`` or a
    mount without barriers, a crash or power cut can lose writes whose fsync had succeeded.

    Notes: Covers the guests of Proxmox VE, Incus and libvirt's system instance. Exempt are
    read-only storage, installation images, templates, disks whose changes are discarded, RAM disks,
    and file systems at /tmp, /var/tmp and /var/cache. Not checked: Samba, user-space NFS servers,
    and the caches of disks and RAID controllers.
    """
    facts = boot_facts(host_boot_facts, host)
    sources = (
        facts.async_exports,
        facts.datasets_without_sync,
        facts.disks_with_unsafe_cache,
        facts.mounts_without_barriers,
    )
    settings = [setting for fact in sources for setting in fact.value or ()]
    descriptions = dict.fromkeys(setting.description for setting in settings)
    expect(
        not settings,
        f"a crash can lose acknowledged writes: {'; '.join(descriptions)}",
        evidence=tuple(fact.source for fact in sources if fact.value),
        fix="; ".join(
            dict.fromkeys(setting.advice[0].lower() + setting.advice[1:-1] for setting in settings)
        ),
        items=(setting.name for setting in settings),
    )
    for fact in sources:
        value_of(fact)
