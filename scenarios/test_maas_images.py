"""MAAS imports its boot images: does its node have enough memory for that?

In a real outage it did not. The kernel killed the MAAS guest, and with it DHCP for every client,
and after a manual start nothing showed what had happened.
"""

import pytest

from blackstart import (
    Drill,
    MaasImageImportFinished,
    default_invariants,
    no_oom_kills,
    sync_maas_images,
    sync_maas_images_under_memory_pressure,
)

IMPORT_S = 600.0
"""Seconds after which the drill stops an import; MAAS resumes it with its next import."""


@pytest.mark.drill(fault="image-sync", serving="maas", budget="18m")
def test_image_sync(drill: Drill, target_host: str) -> None:
    """No node's OOM killer acts while MAAS imports images, and the site is healthy afterwards."""
    with drill.fault(sync_maas_images(target_host)) as plan:
        drill.recovers(*default_invariants(drill.inventory), no_oom_kills())
        drill.hold_until(MaasImageImportFinished(drill.site, plan), IMPORT_S)


@pytest.mark.drill(fault="image-sync", serving="maas", budget="18m")
def test_image_sync_under_pressure(drill: Drill, target_host: str) -> None:
    """An image import is also harmless with 75% of the node's memory in use.

    At 90% and without swap, a hypervisor stops responding for minutes without killing a process.
    Its dead-man timer then undoes the fault, and the drill is unproven.
    """
    with drill.fault(sync_maas_images_under_memory_pressure(target_host, "75%")) as plan:
        drill.recovers(*default_invariants(drill.inventory), no_oom_kills())
        drill.hold_until(MaasImageImportFinished(drill.site, plan), IMPORT_S)
