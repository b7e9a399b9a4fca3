"""Twelve upgrades that go wrong, each beside a neighbour that goes well. Both begin alike."""

import random
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from typing import Literal

from tests.rack.repository import Deb, Files

Side = Literal["bad", "good"]
UNITS = "usr/lib/systemd/system"
NEW_KERNEL = "99.1.0-1-cloud-amd64"
BULK = random.Random(0).randbytes(2_500_000)
"""More than a guest agent takes at once."""


@dataclass(frozen=True)
class Offer:
    """What is due. ``told`` are expressions that the finding, or the account of a good one, has.

    ``image`` is the program of the new image of ``notes``, and ``boot_mib`` the size of /boot. A
    ``kernel`` has all modules of the running one but these.
    """

    name: str
    told: tuple[str, ...]
    packages: tuple[Deb, ...] = ()
    image: str = ""
    kernel: tuple[str, ...] | None = None
    boot_mib: int = 0


@dataclass(frozen=True)
class Case:
    """``old`` is installed and ``edited`` by the owner. A container has no kernel of its own, so a
    case with a ``check`` is shown by ``verify`` on a node."""

    bad: Offer
    good: Offer
    old: tuple[Deb, ...] = ()
    edited: str = ""
    check: str = ""

    def offer(self, side: Side) -> Offer:
        """One of the two."""
        return self.bad if side == "bad" else self.good


def serve(port: int) -> str:
    """Shell text: a web server in the foreground."""
    return f"busybox httpd -f -p {port} -h /usr/share"


@dataclass(frozen=True)
class Daemon:
    """A package with one service, which it restarts as debhelper's scripts do."""

    name: str
    port: int
    first: str = ""
    """What its program does before it serves."""
    options: str = ""
    """Of its unit's [Service]."""
    configure: str = ""
    """What its postinst does before the restart."""
    files: Files = field(default_factory=dict)
    control: Files = field(default_factory=dict)
    fields: Mapping[str, str] = field(default_factory=dict)

    def deb(self, version: str = "2", **changed: object) -> Deb:
        """Its package, with these fields changed."""
        it = replace(self, **changed)  # type: ignore[arg-type]
        unit = f"{it.name}.service"
        files = {
            f"usr/bin/{it.name}": f"#!/bin/sh -e\n# {version}\n{it.first}\nexec {serve(it.port)}\n",
            f"{UNITS}/{unit}": "[Unit]\nStartLimitIntervalSec=0\n"
            f"[Service]\nExecStart=/usr/bin/{it.name}\n{it.options}\n"
            "[Install]\nWantedBy=multi-user.target\n",
        }
        control = {
            "postinst": f"#!/bin/sh -e\n{it.configure}\n"
            f"ln -sf /{UNITS}/{unit} /etc/systemd/system/multi-user.target.wants/\n"
            f'[ "$(systemctl show -P NeedDaemonReload {unit})" = no ] || systemctl daemon-reload\n'
            f"systemctl restart {unit} || true\n",
            "prerm": f'#!/bin/sh -e\n[ "$1" != remove ] || systemctl stop {unit}\n',
        }
        return Deb(it.name, version, files | {**it.files}, control | {**it.control}, it.fields)


LEDGER = Daemon("ledger", 8001)
QUEUE = Daemon("queue", 8002)
SCANNER = Daemon("scanner", 8003)
WIKI = Daemon("wiki", 8004)
CATALOG = Daemon("catalog", 8005)
MAILER = Daemon("mailer", 8009, files={"usr/share/mailer/templates": BULK})
PROXY = Daemon("proxy", 8007, files={"etc/proxy.conf": "workers 1\n"})
METRICS = Daemon("metrics", 8008, options="Restart=always\nRestartSec=1")

TAX = Deb("libtax", "1", {"usr/lib/libtax/rates": "rate=19\n"})
"""Every suite has it, and no host has installed it."""
USES_TAX = ". /usr/lib/libtax/rates"
WRITES_PID = "echo $$ >/run/queue/pid"
SPOOLER = Deb("spooler", "1", fields={"Priority": "important"})
SCANNER_NG = replace(
    SCANNER.deb(fields=dict.fromkeys(("Conflicts", "Replaces", "Provides"), "scanner")),
    name="scanner-ng",
)
ASKS = {
    "templates": "Template: catalog/convert\nType: boolean\nDefault: true\n"
    "Description: Convert the catalog now?\n",
    "config": "#!/bin/sh -e\n. /usr/share/debconf/confmodule\n"
    "db_input high catalog/convert || true\ndb_go\n",
}
ASKS_AT_A_TERMINAL = "#!/bin/sh -e\nprintf 'Convert the catalog now? [y/N] '\nread -r answer\n"
NEW_PROXY = {"etc/proxy.conf": "workers auto\n"}
SSL_IS = "if grep -q '^ssl on' /etc/proxy.conf; then echo 'the directive ssl is {}; fi"
CARD = f"{UNITS}/guest-network.service.d/names.conf"
NOTES = """\
#!/bin/busybox sh
read -r format </data/format
{}
exec /bin/busybox httpd -f -p 80 -h /data
"""
"""The program of an image, around what it does with its data."""


def kernel(modules: Iterable[str]) -> tuple[Deb, ...]:
    """A new kernel with these module files, and the package that brings it. Never installed."""
    files = {f"usr/lib/modules/{NEW_KERNEL}/{it}": "" for it in (*modules, "modules.builtin")}
    image = Deb(f"linux-image-{NEW_KERNEL}", "99.1", {f"boot/vmlinuz-{NEW_KERNEL}": "", **files})
    fields = {"Architecture": "amd64", "Depends": image.name}
    return image, Deb("linux-image-cloud-amd64", image.version, fields=fields)


def _spooler(**fields: str) -> Deb:
    return replace(SPOOLER, version="2", fields={**SPOOLER.fields, **fields})


def _card(line: str) -> Deb:
    return Deb("card-names", "2", {CARD: f"[Service]\n{line}\n"})


CASES: Mapping[str, Case] = {
    "unit": Case(
        Offer("a unit no longer starts", ("ledger.service",), (LEDGER.deb(first=USES_TAX),)),
        Offer(
            "a new dependency",
            ("libtax",),
            (LEDGER.deb(first=USES_TAX, fields={"Depends": "libtax"}),),
        ),
        old=(LEDGER.deb("1"),),
    ),
    "reboot": Case(
        Offer(
            "a unit runs after the upgrade, but not after the reboot",
            ("queue.service",),
            (QUEUE.deb(first=WRITES_PID, configure="mkdir -p /run/queue"),),
        ),
        Offer(
            "a unit gets its new directory at every start",
            ("queue",),
            (QUEUE.deb(first=WRITES_PID, options="RuntimeDirectory=queue"),),
        ),
        old=(QUEUE.deb("1"),),
    ),
    "removal": Case(
        Offer("a package is removed", ("scanner.*remove",), (_spooler(Conflicts="scanner"),)),
        Offer(
            "a package is renamed", ("scanner-ng",), (_spooler(Depends="scanner-ng"), SCANNER_NG)
        ),
        old=(SPOOLER, SCANNER.deb("1")),
    ),
    "port": Case(
        Offer("a port changes", ("8004",), (WIKI.deb(port=9004),)),
        Offer("a new port beside the old one", ("9004",), (WIKI.deb(first=f"{serve(9004)} &"),)),
        old=(WIKI.deb("1"),),
    ),
    "configuration": Case(
        Offer(
            "the new version rejects the configuration that is kept",
            ("proxy.service",),
            (PROXY.deb(files=NEW_PROXY, first=SSL_IS.format("unknown' >&2; exit 1")),),
        ),
        Offer(
            "a changed configuration file is kept",
            ("/etc/proxy.conf",),
            (PROXY.deb(files=NEW_PROXY, first=SSL_IS.format("deprecated' >&2")),),
        ),
        old=(PROXY.deb("1"),),
        edited="echo 'ssl on' >>/etc/proxy.conf",
    ),
    "loop": Case(
        Offer(
            "a service crashes in a loop, and serves in between",
            ("metrics.service",),
            (METRICS.deb(first=f"timeout 4 {serve(METRICS.port)} || kill -SEGV $$"),),
        ),
        Offer("a service takes longer to start", ("metrics",), (METRICS.deb(first="sleep 8"),)),
        old=(METRICS.deb("1"),),
    ),
    "script": Case(
        Offer(
            "a maintainer script fails",
            ("failed in mailer", "no such table"),
            (MAILER.deb(configure="echo 'migration: no such table: aliases' >&2; exit 1"),),
        ),
        Offer(
            "a maintainer script warns",
            ("mailer",),
            (MAILER.deb(configure="echo 'error: no table aliases, making it' >&2"),),
        ),
        old=(MAILER.deb("1", files={}),),
    ),
    "question": Case(
        Offer(
            "a question blocks",
            ("catalog is waiting for terminal input", "Convert the catalog"),
            (CATALOG.deb(control={"preinst": ASKS_AT_A_TERMINAL}),),
        ),
        Offer(
            "a question has a default",
            ("catalog/convert|Convert the catalog",),
            (CATALOG.deb(control=ASKS, configure=". /usr/share/debconf/confmodule"),),
        ),
        old=(CATALOG.deb("1"),),
    ),
    "address": Case(
        Offer(
            "the network card gets another name, and no address",
            ("no address",),
            (_card("ExecStartPre=\nExecStartPre=ip link set dev host0 name ens18 up"),),
        ),
        Offer(
            "the network card gets a second name",
            ("card-names",),
            (_card("ExecStartPre=-ip link property add dev eth0 altname ens18"),),
        ),
        old=(Deb("card-names", "1"),),
    ),
    "image": Case(
        Offer(
            "an image refuses its old data",
            ("compose/notes", "data of format 1"),
            image=NOTES.format(
                '[ $format = 2 ] || { echo "cannot read data of format 1"; exit 1; }'
            ),
        ),
        Offer(
            "an image migrates its data",
            ("notes",),
            image=NOTES.format("[ $format = 2 ] || echo 2 >/data/format"),
        ),
    ),
    "kernel": Case(
        Offer("a kernel lacks a module in use", (NEW_KERNEL, "overlay"), kernel=("overlay",)),
        Offer("a kernel lacks a module that nothing uses", (), kernel=("btrfs",)),
        check="due_kernel_has_the_modules_in_use",
    ),
    "boot": Case(
        Offer("/boot is full", ("/boot",), kernel=(), boot_mib=32),
        Offer("/boot has room for one more kernel", (), kernel=(), boot_mib=128),
        check="upgrade_has_room",
    ),
}
