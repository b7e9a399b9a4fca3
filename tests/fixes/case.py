"""The rows of the tables. Scripts run in ``bash -e``, with the functions of ``runner.sh``."""

from collections.abc import Sequence
from dataclasses import dataclass

from blackstart.model.repairs.kind import FixKind

CONTAINER_PACKAGES = ("docker.io", "?exact-name(docker-cli)", "docker-compose", "podman", "uidmap")
"""One list for all groups with containers, because each distinct list needs an image."""


@dataclass(frozen=True)
class Check:
    """A failed check of ``verify --before reboot``, whose problem matches a regular expression."""

    name: str
    pattern: str = ""


@dataclass(frozen=True)
class Loss:
    """A loss of ``verify --after reboot``, whose path or problem matches a regular expression."""

    pattern: str


@dataclass(frozen=True, kw_only=True)
class Case:
    """One way to break a host, and the suggestion that blackstart must print for it.

    Attributes:
        kinds: Exactly the kinds of the printed fix.
        advice: Instead of ``kinds``: text in a suggestion that must not be labelled ``fix:``.
        condition: With ``kinds``: the last words before the commands, unless the kinds have some.
        setup: Makes the host healthy. A reboot follows.
        breaks: Runs before ``verify --before``, so it should leave the running service intact.
        breaks_later: Runs after ``verify --before`` has stored the healthy state.
        request: Runs on the client. It must fail after a loss, and succeed in the end.
        manual_repair: Follows the advice, or the note of a fix. Without it, the finding may remain.
        absent: A finding that would be a second report of the same cause, or a false alarm.
    """

    name: str
    finding: Check | Loss
    kinds: Sequence[FixKind] = ()
    advice: str = ""
    condition: str = ""
    setup: str = ""
    breaks: str = ""
    breaks_later: str = ""
    request: str = ""
    manual_repair: str = ""
    absent: Check | Loss | None = None

    def __post_init__(self) -> None:
        if not (self.advice or self.request):
            raise ValueError(f"{self.name}: a fix needs a request that proves it")
        if self.advice and self.kinds:
            raise ValueError(f"{self.name}: advice is not pasted, so it proves no kind")


@dataclass(frozen=True, kw_only=True)
class Group:
    """Cases that share one host and its boots, so none may repair another.

    Attributes:
        network: Whether it covers the network, a firewall or sysctls. CI runs these groups.
        packages: Debian packages beyond the base image.
        setup: Runs on the host before the setup of the cases.
        client_setup: Runs first, on the client. It may leave servers running.
        has_baseline: Whether ``verify`` also runs before the cases break the host.
        sudo: Whether blackstart and the pastes log in as ``admin`` instead of root.
        expected_losses: Regular expressions for the differences that the fixes intend.
        inventory: Further top-level YAML for the inventory.
        boot_budget_s: How long after a boot blackstart waits for what is missing.
    """

    name: str
    cases: Sequence[Case]
    network: bool = False
    packages: Sequence[str] = ()
    setup: str = ""
    client_setup: str = ""
    has_baseline: bool = False
    sudo: bool = False
    expected_losses: Sequence[str] = ()
    inventory: str = ""
    boot_budget_s: int = 5

    @property
    def user(self) -> str:
        return "admin" if self.sudo else "root"
