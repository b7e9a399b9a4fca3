"""What a host's active services need in order to restart, and what changed since they started."""

from typing import Literal

from blackstart.model.values.observed import Record

NEEDS_ROOT_REASON = "needs root"
"""The reason that the scripts give for what an unprivileged login cannot examine."""
SANDBOX_REASON = "the sandbox stopped its test"
"""The start of the reason for a configuration test that needs more than a read may do."""

NeedKind = Literal[
    "user",
    "group",
    "account",
    "program",
    "mode",
    "interpreter",
    "library",
    "module",
    "file",
    "directory",
    "access",
    "syntax",
    "job",
    "unchecked",
]


class MissingServiceDependency(Record):
    """Something that a service would lack if it were started now, such as a user or a file.

    ``name`` is the user, group, path, library or module. What ``detail`` holds depends on ``kind``:

    - ``access``: the user who lacks access.
    - ``syntax``: the error message.
    - ``unchecked``: why the path could not be examined.
    - Any other kind: the setting or file that needs it.
    """

    unit: str
    kind: NeedKind
    name: str
    detail: str = ""


class InvalidSystemdUnit(Record):
    """A unit that systemd would refuse to start after reloading the unit files.

    ``culprit`` is the unit that has the problem: this one, or one that it requires. For the reason
    ``target``, it is the default target, at which a boot stops before reaching this unit.
    ``detail`` is systemd's message.
    """

    unit: str
    reason: Literal["masked", "missing", "invalid", "cycle", "target"]
    culprit: str
    detail: str = ""


class ServiceWithChangedFiles(Record):
    """A running service, and its configuration and program files that changed after it started."""

    unit: str
    files: tuple[str, ...]


class ContainerConfigTests(Record):
    """The results of the configuration tests in Docker and Podman containers, by container name.

    Attributes:
        accepted: The containers whose daemons accept their configuration.
        errors: Why a daemon rejects its configuration.
        gaps: Why a test could not run or decide; ``*`` stands for containers of unknown names.
    """

    accepted: tuple[str, ...]
    errors: dict[str, str]
    gaps: dict[str, str]
