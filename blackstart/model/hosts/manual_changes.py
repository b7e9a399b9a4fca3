"""State that was set up manually on a running host, and that a reboot may lose."""

from typing import Literal

from blackstart.model.values.observed import Record

Routing = Literal["off", "written", "by hand"]

SETTINGS = ("sysctl", "address", "route", "nat", "card", "rule", "selinux")
"""The possible values of ``UnsavedSetting.kind``. ``nat`` repeats a part of ``unsaved_rules``."""


class IscsiSession(Record):
    """A session with an iSCSI target (iscsiadm(8)).

    ``startup`` is its ``node.startup`` setting; with ``manual``, a boot does not log in. ``disks``
    are its block devices and those built on them, such as /dev/sdb and /dev/mapper/san-data.
    """

    target: str
    startup: str
    disks: tuple[str, ...]


class ManuallyStartedProcess(Record):
    """A listening program that was started manually, from a login or with systemd-run(1).

    ``address`` is where it listens, such as ``*:25565``.
    """

    name: str
    address: str
    pid: int = 0

    @property
    def port(self) -> str:
        """Return its port, such as ``25565/tcp``."""
        return f"{self.address.rpartition(':')[2]}/tcp"


class ManuallyStartedProcesses(Record):
    """The programs that were started manually and ``left`` running on a host.

    ``restarters`` are files that may start some of them at boot (cron(8), ``@reboot``).
    """

    left: tuple[ManuallyStartedProcess, ...] = ()
    restarters: tuple[str, ...] = ()


class UnsavedSetting(Record):
    """A runtime setting of a host that is in no configuration file, so that a reboot loses it.

    ``text`` is a kernel setting with its value, a route, an iptables rule or an interface. For
    a ``route`` with ``is_policy``, it is the command that adds the policy rule or route. For a
    ``card`` with an ``option`` (``mtu`` or ``resolver``), it describes that option.
    """

    kind: str
    text: str
    is_policy: bool = False
    option: str = ""
