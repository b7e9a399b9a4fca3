"""The result of comparing two states of a host."""

from collections.abc import Iterable
from dataclasses import dataclass
from enum import Enum, auto
from fnmatch import fnmatchcase
from itertools import starmap
from typing import Literal, NamedTuple

from pydantic import Field

from blackstart.model.repairs.catalogue import kinds_of
from blackstart.model.results.coverage import count_items
from blackstart.model.results.fix_record import RecordWithFix
from blackstart.model.results.fixes import Fix, is_repair
from blackstart.model.results.verdict import Verdict
from blackstart.model.values.observed import Record
from blackstart.model.values.text import join_first, join_with_and
lazy from blackstart.model.repairs.display import append_fix

NAMED = 8
"""The maximum number of names in one line of the summary."""
OFFERED = (".dpkg-dist", ".dpkg-new", ".ucf-dist", ".ucf-new", ".rpmnew")
SET_ASIDE = (".dpkg-old", ".dpkg-bak", ".ucf-old", ".rpmsave", ".rpmorig")
PROCESS_PARTS = ("units", "user_units", "containers", "podman")
SERVED_PARTS = ("ports", "answers", "shares", "sockets", "daemons")
SERVICE_PARTS = (*PROCESS_PARTS, *SERVED_PARTS)
ANY_CONTAINER = "a container"
"""The owner of a published port whose container is not known."""
STOPPED = "stopped"
"""The kind of a warning about something that its owner has stopped; the fix starts it."""
LONGEST_DUE_S = 300.0
"""The longest that a problem's own timer can extend the deadline."""


class RecoveryPendingReason(Enum):
    """Why an item is not back, which determines how long it is awaited."""

    STARTING = auto()
    """The host is working on it, so it has until the deadline."""
    RECOVERING = auto()
    """It is catching up. It has until the deadline, and is only unproven if it needs longer."""
    MISSING = auto()
    """It may return by itself, so it has the warm-up time, within the deadline."""
    FINAL = auto()
    """Nothing will bring it back, so it has only the settle time."""
    UNREAD = auto()
    """It could not be read this time. It is awaited like a missing item."""
    DOUBTFUL = auto()
    """It shows a sign of a loss that waiting cannot confirm, so it has only the settle time."""

    def verdict(self, still_starting: Verdict) -> Verdict:
        """Return the verdict for an item that has this status when the wait ends."""
        if self is RecoveryPendingReason.STARTING:
            return still_starting
        is_lost = self in (RecoveryPendingReason.MISSING, RecoveryPendingReason.FINAL)
        return Verdict.FAIL if is_lost else Verdict.UNPROVEN


@dataclass(frozen=True, slots=True)
class UncomparedItem:
    """An ``item`` that was not compared. ``owner`` is a unit, ``container KEY``, or empty.

    ``is_secondary`` marks a port of an owner that has answered on another one.
    """

    owner: str
    item: str
    reason: str
    is_secondary: bool = False


class LostNeed(NamedTuple):
    """A lost mount, volume or service that another item needs, and the text of that loss."""

    name: str
    text: str


class StateRegression(RecordWithFix):
    """Something that worked before and does not now, or that could not be compared.

    Attributes:
        part: The part of the state, such as ``units``.
        fix: A command to run on the host itself.
        subject: The affected item, such as a unit, a port (``53/udp``) or a container's key.
        owner: The unit, or ``container KEY``, that it belongs to and whose log may explain it.
        program: The program that it is about, among the processes of that owner.
        needs: Other units, containers or ports whose loss would explain it.
        lost_needs: What it needs, and must not be started without.
        explains: Patterns of the problems that follow from it; see ``matches``.
        port: The listener that it is about.
        kind: What is wrong with it, where the part alone does not tell a caller enough.
        fix_is_preventive: Whether the fix also applies to a host that has lost nothing yet.
        final: Whether waiting cannot bring it back.
        looping: Whether it is in a restart loop, which may still end.
        is_recovering: Whether it is catching up, so that a timeout does not prove a loss.
        is_unconfirmed: Whether it may have worked all along, which only a later read can show.
        is_doubt: Whether it is an observed sign of a loss that no read can confirm.
        due_s: Within how many seconds its present or next attempt will have ended, if known.
        ended_s: How many seconds ago it stopped, if the host has recorded that.
        began_at: The Unix time at which the kernel recorded it.
        external: Whether it depends on another machine.
        guest_names: The id of the guest that it is about, and its name in the inventory, if any.
        node: The node to which that guest has moved, if any.
        inner: The problem as that guest has it, if it lies inside the guest.
    """

    part: str
    text: str
    fix: str = ""
    subject: str = Field(default="", exclude=True)
    before: str = Field(default="", exclude=True)
    after: str = Field(default="", exclude=True)
    owner: str = Field(default="", exclude=True)
    program: str = Field(default="", exclude=True)
    needs: tuple[str, ...] = Field(default=(), exclude=True)
    lost_needs: tuple[LostNeed, ...] = Field(default=(), exclude=True)
    explains: tuple[str, ...] = Field(default=(), exclude=True)
    port: str = Field(default="", exclude=True)
    kind: str = Field(default="", exclude=True)
    fix_is_preventive: bool = Field(default=False, exclude=True)
    final: bool = Field(default=False, exclude=True)
    looping: bool = Field(default=False, exclude=True)
    is_recovering: bool = Field(default=False, exclude=True)
    is_unconfirmed: bool = Field(default=False, exclude=True)
    is_doubt: bool = Field(default=False, exclude=True)
    due_s: float = Field(default=0.0, exclude=True)
    ended_s: float | None = Field(default=None, exclude=True)
    began_at: float | None = Field(default=None, exclude=True)
    external: bool = Field(default=False, exclude=True)
    guest_names: tuple[str, ...] = Field(default=(), exclude=True)
    node: str = Field(default="", exclude=True)
    inner: StateRegression | None = Field(default=None, exclude=True)

    @property
    def key(self) -> str:
        """Return its identity across comparisons."""
        return f"{self.part}/{self.subject}".rstrip("/")

    @property
    def has_remedy(self) -> bool:
        """Return whether a command removes its cause, even one that is conditional or withheld."""
        has_command = bool(kinds_of(self.fix) or self.lost_needs)
        return is_repair(self.fix) or (self.fix_is_preventive and has_command)

    @property
    def text_with_fix(self) -> str:
        """Return the text and the fix on one line, as a warning is printed."""
        return append_fix(self.text, self.fix)

    def fix_on(self, host: str) -> str:
        """Return the fix with the machine on which to run it: ``host``, unless it names one."""
        return Fix.parse(self.fix).on(host)

    def matches(self, patterns: Iterable[str]) -> bool:
        """Return whether a glob pattern matches its key, ``KEY#KIND`` or ``PART/of/OWNER``."""
        names = (self.key, f"{self.key}#{self.kind}", f"{self.part}/of/{self.owner}")
        return any(fnmatchcase(name, pattern) for pattern in patterns for name in names)


class HostStateChanges(Record):
    """The differences between a system's state before and after an upgrade or reboot.

    - ``lost``: what worked before and does not now.
    - ``unread``: what could not be compared.
    - ``pending``: what is still starting or in doubt, so that only a later comparison can decide.
    - ``changed``: the old and new versions of packages.
    - ``questions``: new versions of configuration files that packages left next to the old ones.
    - ``warnings``: differences that may be intended. One without a fix is only a change to name.
    - ``compared``: how many units, answers and so on were compared; ``uncompared`` lists the rest.
    - ``ages``: for how many seconds each compared service has been running, by its key.
    - ``moves``: the addresses, roles and guests that another member of a cluster has taken over.
    - ``unjudged_guests``: the guests that run, but whose boot was not compared.
    - ``redundancy``: a sentence about each compared cluster, by its title.
    - ``notes``: all other differences.
    - ``waiting_kernel``: a kernel that was installed but is not running yet.
    """

    added: dict[str, str] = Field(default_factory=dict)
    removed: dict[str, str] = Field(default_factory=dict)
    changed: dict[str, tuple[str, str]] = Field(default_factory=dict)
    kernel: tuple[str, str] | None = None
    waiting_kernel: str = ""
    wants_reboot: bool = False
    rebooted: bool = False
    images: dict[str, tuple[str, str]] = Field(default_factory=dict)
    files: dict[str, Literal["changed", "new", "removed"]] = Field(default_factory=dict)
    questions: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()
    lost: tuple[StateRegression, ...] = ()
    unread: tuple[StateRegression, ...] = ()
    pending: tuple[StateRegression, ...] = ()
    warnings: tuple[StateRegression, ...] = ()
    compared: dict[str, int] = Field(default_factory=dict)
    uncompared: tuple[str, ...] = ()
    unjudged_guests: tuple[str, ...] = Field(default=(), exclude=True)
    redundancy: dict[str, str] = Field(default_factory=dict, exclude=True)
    moves: tuple[str, ...] = Field(default=(), exclude=True)
    ages: dict[str, float] = Field(default_factory=dict, exclude=True)

    @property
    def doubts(self) -> tuple[StateRegression, ...]:
        """Return the observed signs of a loss that no read can confirm."""
        return tuple(problem for problem in self.pending if problem.is_doubt)

    @property
    def describe_compared(self) -> str:
        """Return what was compared, as in "41 units, 14 answers and 3 databases"."""
        return join_with_and(starmap(count_items, self.compared.items())) or "nothing"

    @property
    def has_version_changes(self) -> bool:
        """Return whether any package, the kernel or an image has changed."""
        return bool(self.added or self.removed or self.changed or self.kernel or self.images)

    def summary_lines(self, most: int | None = NAMED) -> tuple[str, ...]:
        """Summarise the changes, except losses and unknowns, with up to ``most`` names a line."""
        listed = {
            "packages upgraded": [f"{name} {a} → {b}" for name, (a, b) in self.changed.items()],
            "packages added": [f"{name} {version}" for name, version in self.added.items()],
            "packages removed": [f"{name} {version}" for name, version in self.removed.items()],
            "images": [f"{name} {a} → {b}" for name, (a, b) in self.images.items()],
        }
        for kind in ("changed", "new", "removed"):
            listed[f"files {kind}"] = [path for path, how in self.files.items() if how == kind]
        lines = [f"kernel: {self.kernel[0]} → {self.kernel[1]}"] if self.kernel else []
        if self.waiting_kernel:
            lines.append(f"kernel {self.waiting_kernel} is installed but not booted yet")
        elif self.wants_reboot:
            lines.append("a package requires a reboot")
        lines += [
            f"{what} ({len(it)}): {join_first_names(it, most)}" for what, it in listed.items() if it
        ]
        lines += [_describe_leftover_config(path) for path in self.questions[:most]]
        if rest := len(self.questions) - len(self.questions[:most]):
            lines.append(
                f"{rest} more configuration files have an old or new version saved beside them"
            )
        return (*lines, *self.notes, *self.moves, *(it.text for it in self.warnings))


def join_first_names(names: Iterable[str], most: int | None = NAMED) -> str:
    """Join the first ``most`` names, followed by "and N more" if there are others."""
    return join_first(names, most)


def _describe_leftover_config(path: str) -> str:
    file = path.rpartition(".")[0]
    if path.endswith(OFFERED):
        return f"your {file} was kept; the package's new version is {path}"
    return f"{file} was replaced or removed; your version is {path}"
