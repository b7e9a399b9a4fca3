"""Runs the cases of ``upgrade_cases.py`` on a site, by the commands that a person types."""

import base64
import json
import os
import re
import shlex
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from blackstart.loader.inventory import load
from blackstart.model.site.inventory import Inventory
from blackstart.practice.replay.rack_control import inventory_with_changes
from tests.rack.repository import Deb, Repository, serving
from tests.support.paths import ROOT
from tests.support.rack import kill_at
from tests.support.rack.command import slowness
from tests.support.rack.drills import COLOURING
from tests.support.rack.fingerprints import difference
from tests.support.rack.kill_sweep import TRACES, survivors
from tests.support.rack.upgrade_cases import CASES, NOTES, TAX, Offer, Side, kernel

SETUP_S, COMMAND_S, HEALED_S = 900.0, 3600.0, 300.0
REPLICATED_S = 20.0
"""Until the other node of the rack knows that a copy is gone."""
Due = Mapping[str, Sequence[str]]
"""Names of cases by guest."""

STEPS: Mapping[str, tuple[str, ...]] = {
    "fetching": (),
    "restoring": ("systemd-run .*(qm create|pct restore) ",),
    "handing in": ("base64 -d.*blackstart-upgrade",),
    "installing": ("mkfifo",),
    "rebooting": ("systemd-run .*(qm|pct) shutdown ",),
    "judging": ("systemd-run .*(qm|pct) shutdown ", "/proc/net/tcp"),
}
"""The commands after which the harness is killed; without any, when it asks for a package."""
COMPOSE = """\
services:
  notes:
    image: {registry}/notes:stable
    restart: unless-stopped
    stop_grace_period: 1s
    ports: ["8081:80"]
    volumes: ["/opt/notes/data:/data"]
"""
PROJECT = {
    "directory": "/opt/notes",
    "services": ["notes"],
    "sentinel": "/opt/notes/data/index.html",
}
ROOMY_MIB = 256
BOOT = """\
mount -t tmpfs -o size={size_mib}m boot /boot && cd /boot &&
fallocate -l 8M vmlinuz-"$(uname -r)" && fallocate -l 16M initrd.img-"$(uname -r)"
"""
"""The rack's machines get their kernel from QEMU; this gives one a /boot as others have."""
FILES = r"""
cd /run/blackstart-rack/guests/{vmid}/disk || exit
find . -path ./work -prune -o -printf '%y %m %U:%G %T@ %p %l\n' -type f -exec sha256sum {{}} + &&
cd /proc/"$(/usr/lib/blackstart-rack/guest first {vmid})"/root && find tmp -mindepth 1
"""
"""On its host: every entry of a guest's disk with mode, owner, time and SHA-256, and what it has in
/tmp. Below the disk lies the image, which is read-only; ``work`` is the overlay's own."""
LEFT = rf"""
ls /sys/class/net | grep -E '^(bsr|(tap|veth)9[0-9]{{3}}|vb-guest-9[0-9]{{3}})'
ls -d /var/lib/blackstart-copies /srv/local/vz/images/9* /mnt/nas/vms/images/9* \
    /etc/pve/nodes/*/*/9* 2>/dev/null
losetup -n -O BACK-FILE | grep -E '^/(srv|mnt)/.*/vm-9'
grep -o '[g]uests/9[^ ]*' /proc/mounts
systemctl list-units --all --plain --no-legend 'blackstart-copy-*'
find /tmp /var/tmp -mindepth 1 -maxdepth 1 ! -name 'systemd-private-*' ! -name '.*-unix'
{TRACES}"""
"""What a rehearsal may have left on a host."""


def side_by_side[T](work: Callable[[str], T], names: Iterable[str]) -> dict[str, T]:
    """The result for each name."""
    names = list(names)
    with ThreadPoolExecutor(len(names)) as pool:
        return dict(zip(names, pool.map(work, names), strict=True))


def unnamed(offer: Offer, text: str) -> list[str]:
    """What should be said of it, and is not."""
    return [f"{offer.name}: {it}" for it in offer.told if not re.search(it, text)]


def _finding(document: Mapping[str, Any], check: str, host: str) -> tuple[str, str]:
    """Verdict and problem. A check that had nothing to look at has not passed."""
    found = [it for it in document["findings"] if (it["check"], it["target"]) == (check, host)]
    verdicts = {"not applicable" if it.get("not_applicable") else it["verdict"] for it in found}
    return ", ".join(sorted(verdicts)), "; ".join(it.get("problem") or "" for it in found)


@dataclass
class Bench:
    """A site and its repository. ``on`` runs a script on a node or guest, within some seconds."""

    on: Callable[[str, str, float], str]
    network: Path
    file: Path
    directory: Path
    repository: Repository
    _installed: dict[str, list[Deb]] = field(default_factory=dict)
    _busybox: bytes = b""
    _there_before: frozenset[str] = frozenset()

    @property
    def inventory(self) -> Inventory:
        """What ``file`` says."""
        return load(self.file)

    # --- What a host has, and what is due on it.

    def install(self, cases: Due) -> None:
        """Give guests the old side of their cases, and back all guests up."""
        side_by_side(lambda guest: self._install_cases(guest, cases[guest]), cases)
        backup = "/usr/lib/blackstart-rack/backup-guests"
        side_by_side(lambda node: self.on(node, backup, SETUP_S), self._hypervisors)
        self._there_before = frozenset(self.left())

    def _install_cases(self, guest: str, names: Sequence[str]) -> None:
        self._install_on(guest, [it for name in names for it in CASES[name].old])
        if edits := [CASES[name].edited for name in names if CASES[name].edited]:
            self.on(guest, " && ".join(edits), SETUP_S)
        if any(CASES[name].bad.image for name in names):
            self._deploy(guest)

    def prepare_node(self, node: str) -> None:
        """Give a node the old side of the case ``port``, and every host lists with nothing due."""

        def prepare(host: str) -> None:
            if host in self._installed:
                self.offer(host, ())
            else:
                self._install_on(host, CASES["port"].old if host == node else ())

        side_by_side(prepare, [*self.inventory.nodes, *self.inventory.guests])

    def _install_on(self, host: str, packages: Sequence[Deb]) -> None:
        """Make the repository its only source, and install these."""
        self._installed[host] = [*packages]
        self.on(host, f"echo '{self.repository.source(host)}' >/etc/apt/sources.list", SETUP_S)
        self.offer(host, ())
        if packages:
            self.apt(host, "install", *(it.name for it in packages))

    def apt(self, host: str, *words: str) -> None:
        """Run apt-get there, for real."""
        line = f"DEBIAN_FRONTEND=noninteractive apt-get -q -y {' '.join(words)} </dev/null 2>&1"
        self.on(host, line, SETUP_S)

    def offer(self, host: str, packages: Iterable[Deb]) -> None:
        """These are due from now on, and its lists say so."""
        self.repository.offer(host, [*self._installed[host], *packages, TAX])
        self.apt(host, "update", "--error-on=any")

    def _deploy(self, guest: str) -> None:
        registry, trusted = self.repository.registry, self.repository.ca.read_text()
        self._busybox = base64.b64decode(self.on(guest, "base64 /usr/bin/busybox", SETUP_S))
        self._push("")
        script = f"""set -e; mkdir -p /etc/docker/certs.d/{registry} /opt/notes/data; cd /opt/notes
        printf %s {shlex.quote(trusted)} >/etc/docker/certs.d/{registry}/ca.crt
        printf %s {shlex.quote(COMPOSE.format(registry=registry))} >compose.yaml
        echo 1 >data/format; echo notes >data/index.html; docker compose up --detach 2>&1"""
        self.on(guest, script, SETUP_S)
        self.declare({"compose/notes": {"guest": guest, **PROJECT}})

    def _push(self, program: str) -> None:
        layers = ({"bin/busybox": self._busybox}, {"bin/notes": program or NOTES.format("")})
        self.repository.push("notes", "stable", layers, ["/bin/notes"])

    def declare(self, values: Mapping[str, Any]) -> None:
        """Change the inventory; the keys are paths."""
        self.file = inventory_with_changes(self.file, values, self.directory)

    def make_due(self, due: Due, side: Side) -> None:
        """One side of these cases, and nothing else."""

        def on_one(guest: str) -> None:
            offers = [CASES[name].offer(side) for name in due[guest]]
            self.offer(guest, [it for offer in offers for it in offer.packages])

        side_by_side(on_one, due)
        images = (CASES[name].offer(side).image for names in due.values() for name in names)
        self._push("".join(images))

    # --- Commands.

    @contextmanager
    def _started(
        self, words: Sequence[str], place: Path, **variables: str
    ) -> Iterator[subprocess.Popen[bytes]]:
        """``blackstart WORDS`` in a session of its own; its temporary files go to ``place``/tmp."""
        (place / "tmp").mkdir(exist_ok=True)
        environment = {name: text for name, text in os.environ.items() if name not in COLOURING}
        environment |= {"PYTHONPATH": str(ROOT), "COLUMNS": "200", "TMPDIR": str(place / "tmp")}
        environment |= {"SSL_CERT_FILE": str(self.repository.ca), **variables}
        # With the rack's inventory it enters the rack's network by itself, and learns its speed.
        enter = [] if self.inventory.rack else ["nsenter", f"--net={self.network}"]
        began = time.monotonic()
        with (place / "terminal").open("wb") as terminal:
            harness = subprocess.Popen(
                [*enter, sys.executable, "-m", "blackstart", *words, "--inventory", self.file],
                cwd=place,
                env=environment,
                stdin=subprocess.DEVNULL,
                stdout=terminal,
                stderr=subprocess.STDOUT,
                start_new_session=True,
            )
        try:
            yield harness
        finally:
            if harness.poll() is None:
                os.killpg(harness.pid, signal.SIGKILL)
            code, took_s = harness.wait(10), time.monotonic() - began
            print(f"$ blackstart {' '.join(words)}\n{(place / 'terminal').read_text()}", end="")
            print(f"exit {code} after {took_s:.0f} s")

    def place(self) -> Path:
        """A new directory to run commands in."""
        return Path(tempfile.mkdtemp(prefix="run-", dir=self.directory))

    def typed(self, *words: str, place: Path | None = None) -> tuple[int, dict[str, Any]]:
        """The exit code of a command, and what it wrote for ``--json``."""
        place = place or self.place()
        answer = place / "answer.json"
        answer.unlink(missing_ok=True)
        with self._started([*words, "--json", answer.name], place) as harness:
            code = harness.wait(COMMAND_S)
        return code, json.loads(answer.read_text())

    def _rehearsing(self, guests: Iterable[str]) -> list[str]:
        return ["rehearse", *guests, "--upgrade", "--arm", self.inventory.site]

    # --- What is proven.

    def rehearse(self, due: Due, side: Side) -> None:
        """A bad upgrade fails and each case is named; a good one passes, and says what changed."""
        self.make_due(due, side)
        with self._without_a_trace(due) as place:
            code, document = self.typed(*self._rehearsing(due), place=place)
            wrong = []
            for guest, names in due.items():
                outcome = document["upgrades"][guest]
                if outcome["verdict"] != {"bad": "fail", "good": "pass"}[side]:
                    wrong.append(f"{guest} is {outcome['verdict']}: {outcome['reason']}")
                parts = ("failed",) if side == "bad" else ("changed", "asked")
                text = "\n".join(line for part in parts for line in outcome[part])
                wrong += [it for name in names for it in unnamed(CASES[name].offer(side), text)]
            assert not wrong, wrong
            assert code == {"bad": 1, "good": 0}[side]

    def kill(self, due: Due, step: str) -> None:
        """The harness dies at a step of a good upgrade, and the host tidies up by itself."""
        self.make_due(due, "good")
        variables = {
            "PYTEST_ADDOPTS": "-p tests.support.rack.kill_at",
            kill_at.AFTER: "\n".join(STEPS[step]),
        }
        with self._without_a_trace(due) as place:
            with self._started(self._rehearsing(due), place, **variables) as harness:

                def kill_at_a_package(path: str) -> None:
                    if not STEPS[step] and path.endswith(".deb"):
                        with suppress(ProcessLookupError):
                            os.killpg(harness.pid, signal.SIGKILL)

                self.repository.asked = kill_at_a_package
                try:
                    assert harness.wait(COMMAND_S) == -signal.SIGKILL
                finally:
                    self.repository.asked = lambda _path: None
            left = self._left_after(HEALED_S)
            with self._started(["recover"], place) as recovering:
                code = recovering.wait(COMMAND_S)
            assert not left, left
            assert not survivors(harness.pid)
            assert code == 0

    def foresee(self, node: str, names: Sequence[str], side: Side) -> None:
        """Assert that ``verify --before upgrade`` names each bad kernel and passes each good one.

        The exit code is ignored, because a node in a container has other, unproven findings.
        """
        offers = {name: CASES[name].offer(side) for name in names}
        lacking = {it for offer in offers.values() for it in offer.kernel or ()}
        modules = self.on(node, "cut -d: -f1 /lib/modules/*/modules.dep", SETUP_S).split()
        kept = [it for it in modules if Path(it).name.partition(".")[0] not in lacking]
        size_mib = max(offer.boot_mib for offer in offers.values()) or ROOMY_MIB
        self.offer(node, kernel(kept))
        self.apt(node, "--download-only", "dist-upgrade")
        self.on(node, BOOT.format(size_mib=size_mib), SETUP_S)
        try:
            _, document = self.typed("verify", "--before", "upgrade")
        finally:
            self.on(node, "umount /boot; apt-get clean", SETUP_S)
        wrong = []
        for name, offer in offers.items():
            verdict, text = _finding(document, CASES[name].check, node)
            if verdict != {"bad": "fail", "good": "pass"}[side]:
                wrong.append(f"{offer.name} is {verdict}: {text}")
            wrong += unnamed(offer, text)
        assert not wrong, wrong

    def compare(self, node: str, side: Side) -> None:
        """Upgrade the case ``port`` on a node, and assert what ``verify --after`` finds."""
        case, place = CASES["port"], self.place()
        self.offer(node, ())
        self.apt(node, "--allow-downgrades", "install", *(f"{it.name}=1" for it in case.old))
        self.offer(node, case.offer(side).packages)
        self.typed("verify", "--before", "upgrade", place=place)
        self.apt(node, "dist-upgrade")
        _, document = self.typed("verify", "--after", "upgrade", place=place)
        verdict, text = _finding(document, "ports_survive_the_upgrade", node)
        if side == "good":
            text = json.dumps(document["upgrade"]["hosts"][node])
        assert verdict == {"bad": "fail", "good": "pass"}[side], text
        assert unnamed(case.offer(side), text) == [], text

    @contextmanager
    def _without_a_trace(self, guests: Iterable[str]) -> Iterator[Path]:
        """A place for a rehearsal, after which the originals are the same and nothing is left."""
        before, place = side_by_side(self.files_of, guests), self.place()
        yield place
        after = side_by_side(self.files_of, before)
        traces = [f"{name}: {it}" for name in after for it in difference(before[name], after[name])]
        traces += self._left_after(REPLICATED_S)
        files = (str(it.relative_to(place)) for it in place.rglob("*") if it.is_file())
        traces += [it for it in files if re.search(r"^tmp/|^reports/rehearsal-|\.deb$", it)]
        assert not traces, "\n".join(traces)

    def files_of(self, guest: str) -> list[str]:
        """All of its file system, a line for each entry and for each content."""
        declared = self.inventory.guests[guest]
        return self.on(declared.node, FILES.format(vmid=declared.vmid), SETUP_S).splitlines()

    @property
    def _hypervisors(self) -> set[str]:
        return {guest.node for guest in self.inventory.guests.values()}

    def left(self) -> list[str]:
        """What the hypervisors have of a rehearsal."""
        said = side_by_side(lambda node: self.on(node, LEFT, SETUP_S), self._hypervisors)
        found = (f"{node}: {line}" for node, text in said.items() for line in text.splitlines())
        return [it for it in found if it not in self._there_before]

    def _left_after(self, seconds: float) -> list[str]:
        """The same, as soon as it is nothing, or after that time."""
        deadline = time.monotonic() + seconds * slowness()
        while (left := self.left()) and time.monotonic() < deadline:
            time.sleep(2)
        return left


@contextmanager
def bench(
    on: Callable[[str, str, float], str], network: Path, inventory: Path, directory: Path
) -> Iterator[Bench]:
    """With its repository in the site's network."""
    with serving(directory / "registry", network) as repository:
        yield Bench(on, network, inventory, directory, repository)
