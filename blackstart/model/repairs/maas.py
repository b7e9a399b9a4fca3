"""Fixes for the settings of MAAS."""

from __future__ import annotations

from blackstart.model.repairs.kind import FixKind, Proof
from blackstart.model.results.fixes import Fix, FixEffect

DISABLE_IMAGE_SYNC = FixKind(
    "disable-image-sync",
    Proof.VENDOR_SOURCE,
    FixEffect.ADVICE,
    source="canonical/maas: src/maasserver/api/maas.py",
)


def disable_maas_image_sync() -> Fix:
    """Return the command that stops MAAS from importing images on its own schedule."""
    return DISABLE_IMAGE_SYNC.fix(
        "maas ADMIN maas set-config name=boot_images_auto_import value=false",
        note="ADMIN is your CLI profile; import the images from your own timer at night",
        needs_root=False,
    )
