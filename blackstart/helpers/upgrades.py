"""Public helpers for pending upgrades and package versions."""

from blackstart.model.values.versions import (
    is_version_at_least,
    version_series,
    version_sort_key,
    without_epoch,
)
from blackstart.predict.upgrades.pending import NO_PACKAGE_MANAGER_REASON
from blackstart.predict.upgrades.releases import release_skipped_by_upgrade

__all__ = [
    "NO_PACKAGE_MANAGER_REASON",
    "is_version_at_least",
    "release_skipped_by_upgrade",
    "version_series",
    "version_sort_key",
    "without_epoch",
]
