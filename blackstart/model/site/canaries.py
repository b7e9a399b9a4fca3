"""The ``canaries:`` section of the inventory."""

from typing import Annotated

from pydantic import AfterValidator

from blackstart.model.site.sections import InventorySection, Path
from blackstart.model.values.durations import duration_range_validator
from blackstart.model.values.observed import Record

MAX_DATA_LOSS = "10m"
"""The longest permitted loss. A drill writes for that long before its fault."""


def _reject_configuration(path: str) -> str:
    if f"{path}/".startswith("/etc/"):
        raise ValueError(
            "a canary's files would be taken for configuration in /etc; name a data directory"
        )
    return path


class Canary(InventorySection):
    """Your consent to write small files below a path, to measure the data that a fault loses.

    It applies to each drill that affects the host or the path's storage.
    """

    host: str
    """The node or guest (with ``ssh: true``) that writes the files. It needs Python 3."""
    path: Annotated[Path, AfterValidator(_reject_configuration)]
    """An existing directory on a share or a local disk. The drill creates a directory in it, writes
    at most 20 MiB there, and removes that directory."""
    max_data_loss: Annotated[float, duration_range_validator("0s", MAX_DATA_LOSS)] = 0.0
    """The last seconds before the fault whose writes may be lost."""


class CanaryLocation(Record):
    """A canary's ``directory`` in ``path``, on the ``file_system`` "MOUNT_POINT TYPE"."""

    name: str
    host: str
    path: str
    directory: str
    file_system: str = ""

    def __str__(self) -> str:
        return f"{self.path}/{self.directory} on {self.host}"
