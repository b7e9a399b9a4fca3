"""Whether a host can still be reached after a reboot: its ssh login and its firewall."""

from typing import Literal

from blackstart.model.values.observed import Record


class SshLoginObstacle(Record):
    """One reason why sshd would refuse the login, and the setting or file to correct."""

    problem: str
    setting: str


class SshLoginAfterReboot(Record):
    """Whether sshd's configuration on disk would still accept the login that blackstart used.

    On the host itself, that is a recent login of one of its users. ``state`` is ``absent`` if the
    login is not served by an sshd under systemd, and ``invalid`` if sshd rejects its configuration.
    """

    state: Literal["checked", "absent", "invalid", "unprivileged"]
    user: str = ""
    source: str = ""
    obstacles: tuple[SshLoginObstacle, ...] = ()


class FirewallRulesFile(Record):
    """A file of firewall rules that a boot loads.

    ``blocked`` describes the connections that the live rules accept and the file does not.
    ``scripts`` add rules of their own, possibly at boot. ``unchecked`` is the reason why the two
    sets of rules could not be compared.
    """

    file: str
    blocked: tuple[str, ...] = ()
    scripts: tuple[str, ...] = ()
    unchecked: str = ""


class FirewallBootProblem(Record):
    """A reason why the firewall would not load at boot, or would block the ssh login in use.

    ``place`` is a file, with its line if that is known. ``doubt`` is the reason why the boot may
    succeed nevertheless; it is empty if the problem is certain.
    """

    kind: Literal["load", "lockout"]
    unit: str
    place: str
    problem: str
    advice: str
    doubt: str = ""
