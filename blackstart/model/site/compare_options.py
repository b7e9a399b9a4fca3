"""The inventory's ``compare:`` section: limits on reading a host's state."""

from blackstart.model.site.sections import FileReference, InventorySection, Label, Path, Port


class Comparing(InventorySection):
    """What blackstart reads to compare a host before and after a fault or a boot."""

    requests: bool = True
    """Whether to send read-only requests to the services and databases that it has identified."""
    enter_guests: bool = True
    """Whether to read guests without ``ssh: true`` through their hypervisor, where possible."""
    exclude_ports: tuple[Port, ...] = ()
    """The ports that never get a request or a connection."""
    exclude_paths: tuple[Path, ...] = ()
    """The directories that are never read, with everything below them."""
    subjects: dict[Label, FileReference] = {}  # noqa: RUF012 - pydantic copies defaults
    """Your own subjects: shell scripts that run on each host and print ``KEY VALUE`` lines."""
