"""MAAS imports its boot images: does its node have enough memory for that?

In a real outage it did not. The kernel killed the MAAS guest, and with it DHCP for every client,
and after a manual start nothing showed what had happened.
"""

from __future__ import annotations

import pytest

from blackstart import (
    Drill,
    ImportEnd,
    everything_well,
    nobody_killed,
    sync_images,
    sync_images_pressed,
)

IMPORT_S = 600.0
"""Seconds after which the drill stops an import; MAAS resumes it with its next import."""


@pytest.mark.drill(fault="image-sync", serving="maas", budget="18m")
def test_image_sync(drill: Drill, willing_host: str) -> None:
    """No node's OOM killer acts while MAAS imports images, and the site is healthy afterwards."""
    with drill.fault(sync_images(willing_host)) as plan:
        drill.recovers(*everything_well(drill.inventory), nobody_killed())
        drill.hold_until(ImportEnd(drill.site, plan), IMPORT_S)


@pytest.mark.drill(fault="image-sync", serving="maas", budget="18m")
def test_image_sync_under_pressure(drill: Drill, willing_host: str) -> None:
    """An image import is also harmless with 75% of the node's memory in use.

    At 90% and without swap, a hypervisor stops responding for minutes without killing a process.
    Its dead-man timer then undoes the fault, and the drill is unproven.
    """
    with drill.fault(sync_images_pressed(willing_host, "75%")) as plan:
        drill.recovers(*everything_well(drill.inventory), nobody_killed())
        drill.hold_until(ImportEnd(drill.site, plan), IMPORT_S)
