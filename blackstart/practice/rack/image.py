"""The image of all machines and guests of a topology: Debian 13, built once, cached by content.

Beside it lies the emulator that runs it, of the same release.

mmdebstrap(1) makes the root directory from Debian packages, mke2fs(8) ``-d``
turns it into an ext4 file system without mounting anything. The build happens
in a directory of its own that is renamed when complete, so that an interrupted
build never leaves a half image.
"""

import hashlib
import shlex
import shutil
import uuid
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass
from functools import partial
from multiprocessing.pool import ThreadPool
from pathlib import Path

from blackstart.practice.rack.command import run, stream
from blackstart.practice.rack.errors import RackError
from blackstart.practice.rack.phases import Say
from blackstart.runtime.files import locked

# --- QEMU of the image's own Debian release, unpacked beside the image and run from there. So is
# OpenIPMI's emulator of a management controller.
#
# The release before starts a process in an emulated machine five times as slowly (QEMU 7.2 beside
# 10.0), and a rack on emulated processors is as fast as it starts processes. So
# the host's own QEMU is not asked for, and every host runs the same one.

PACKAGES = ("qemu-system-x86", "openipmi")
PROGRAM = "qemu-system-x86_64"
IPMI = "ipmi_sim"
LIBRARIES = "usr/lib/x86_64-linux-gnu"
# Of /usr/share, QEMU reads its own firmware and SeaBIOS; the rest is documentation and sounds.
FIRMWARE = ("qemu", "seabios")
# Through the release's own loader, because the host's C library may be an older one.
LAUNCHER = f"""\
#!/bin/sh
tree=${{{{0%/*}}}}
exec "$tree/usr/lib64/ld-linux-x86-64.so.2" \\
    --library-path "$tree/{LIBRARIES}:$tree/{LIBRARIES}/pulseaudio" \\
    "$tree/usr/bin/{{program}}"{{words}} "$@"
"""
WORDS = {PROGRAM: ' -L "$tree/usr/share/qemu" -L "$tree/usr/share/seabios"', IPMI: ""}


def unpack(directory: Path, extract: Callable[[Path, str], None]) -> None:
    """Unpack QEMU, the IPMI emulator and their libraries into a directory, and write launchers.

    ``extract`` unpacks Debian packages, and its exceptions pass through.
    """
    extract(directory, ",".join(PACKAGES))
    shared = directory / "usr/share"
    for path in shared.iterdir() if shared.is_dir() else ():
        if path.name not in FIRMWARE:
            shutil.rmtree(path)
    for program, words in WORDS.items():
        launcher = directory / program
        launcher.write_text(LAUNCHER.format(program=program, words=words))
        launcher.chmod(0o755)


# --- The image of all machines and guests of a topology: Debian 13, built once, cached by content.

SUITE = "trixie"
SIZE_GIB = 4
BUILD_TIMEOUT_S = 3600
EPOCH = "1735689600"  # 2025-01-01: file times and the file system's own are clamped to it
HERE = Path(__file__).parent
RECIPE = HERE / "recipe"
APT = ('--aptopt=Apt::Install-Recommends "false"', '--aptopt=Acquire::Retries "3"')
NOT_NEEDED = ("doc", "man", "locale", "info", "lintian", "bug")


@dataclass(frozen=True, slots=True)
class RackImage:
    """A complete image: the raw ext4 file system, its kernel and initramfs, and its emulators."""

    directory: Path

    @property
    def disk(self) -> Path:
        """Raw ext4 file system, sparse."""
        return self.directory / "base.raw"

    @property
    def kernel(self) -> Path:
        """Linux kernel for QEMU's direct boot."""
        return self.directory / "vmlinuz"

    @property
    def initramfs(self) -> Path:
        """The initramfs, which unpacks a machine's own files over the image."""
        return self.directory / "initrd"

    @property
    def qemu(self) -> Path:
        """The launcher of the QEMU that runs the machines."""
        return self.directory / "emulator" / PROGRAM

    @property
    def ipmi(self) -> Path:
        """The launcher of the program that emulates a machine's IPMI controller."""
        return self.directory / "emulator" / IPMI

    @property
    def build(self) -> str:
        """The unique id of this build; overlay disks of another build would be corrupt on it."""
        return (self.directory / "build").read_text()


def packages(listing: Path = HERE / "packages.txt") -> list[str]:
    """Read the sorted names of the image's Debian packages; ``#`` starts a comment."""
    lines = (line.split("#")[0].strip() for line in listing.read_text().splitlines())
    return sorted({line for line in lines if line})


def content_hash(more: Sequence[str] = ()) -> str:
    """Hash everything that determines the image: its packages, its recipe and this module."""
    digest = hashlib.sha256("\n".join([SUITE, *packages(), *more]).encode())
    sources = [Path(__file__)]
    for path in [*sources, *sorted(p for p in RECIPE.rglob("*") if p.is_file())]:
        digest.update(str(path.relative_to(HERE)).encode() + b"\0" + path.read_bytes())
    return digest.hexdigest()[:16]


def mirror() -> list[str]:
    """Return the Debian mirror that this computer's apt uses, or nothing for
    mmdebstrap's default.
    """
    if shutil.which("apt-get") is None:
        return []
    listing = run(
        [
            "apt-get",
            "indextargets",
            "--format",
            "$(ORIGIN)|$(LABEL)|$(REPO_URI)",
            "Created-By: Packages",
        ],
        timeout=300,
    )
    for line in listing.splitlines():
        origin, label, uri = [*line.split("|", 2), "", ""][:3]
        if origin == label == "Debian" and uri.startswith("http"):
            return [uri.rstrip("/")]
    return []


def exclusive(images: Path) -> AbstractContextManager[int]:
    """Hold the build lock, so that only one image is built and leftovers can be deleted safely."""
    images.mkdir(parents=True, exist_ok=True)
    remedy = "wait for that build to finish, then run this again"
    return locked(images / "lock", RackError("another process is building the image", remedy))


def is_built(cache: Path, more: Sequence[str] = ()) -> bool:
    """Return whether the image for the current recipe is in the cache."""
    return (cache / "images" / content_hash(more)).exists()


def ensure(
    cache: Path, say: Say, more: Sequence[str] = (), *, with_emulator: bool = True
) -> RackImage:
    """Return the image for the current recipe, building it if it is not cached.

    ``more`` has the packages that only this topology needs. A container needs no emulator, which a
    later call can add. Raises `RackError` with the log's path if the build fails.
    """
    images = cache / "images"
    image = RackImage(images / content_hash(more))
    emulator = image.qemu.parent
    if (emulator if with_emulator else image.directory).exists():
        return image
    # Unlike an executor, this pool does not wait for its thread after Ctrl-C.
    with exclusive(images), ThreadPool(1) as pool:
        for leftover in images.glob("*.partial"):
            discard(leftover)
        unpacked, unpacking = images / "emulator.partial", None
        if with_emulator and not emulator.exists():
            extract = partial(_extract, images / "emulator.log")
            unpacking = pool.apply_async(unpack, (unpacked, extract))
        if not image.directory.exists():
            unfinished = images / f"{image.directory.name}.partial"
            unfinished.mkdir()
            _build(RackImage(unfinished), images / "build.log", say, more)
            unfinished.rename(image.directory)
        if unpacking is not None:
            if not unpacking.ready():
                say("unpacking QEMU")
            unpacking.get()
            unpacked.rename(emulator)
    return image


def discard(unfinished: Path) -> None:
    """Delete an interrupted build, but refuse while anything is mounted inside it."""
    mounts = Path("/proc/self/mountinfo").read_text()
    if f" {unfinished}/" in mounts:
        raise RackError(
            f"an interrupted image build left mounts below {unfinished}",
            f"findmnt | grep {unfinished}, umount what it shows, then run this again",
        )
    shutil.rmtree(unfinished)


def _build(image: RackImage, log: Path, say: Say, more: Sequence[str]) -> None:
    root = image.directory / "root"
    environment = {"INITRD": "No", "SOURCE_DATE_EPOCH": EPOCH, "E2FSPROGS_FAKE_TIME": EPOCH}
    program, *words = mmdebstrap_command(root, [*packages(), *more], RECIPE / "customize.sh")
    prepare = f'--essential-hook=sh {shlex.quote(str(RECIPE / "prepare.sh"))} "$1"'
    stream(
        [program, prepare, *words],
        timeout=BUILD_TIMEOUT_S,
        log=log,
        line=step_reporter(say),
        env=environment,
        isolated=True,
    )
    say("making the file system")
    shutil.copyfile(next((root / "boot").glob("vmlinuz-*")), image.kernel)
    shutil.copyfile(next((root / "boot").glob("initrd.img-*")), image.initramfs)
    shutil.rmtree(root / "boot")
    (root / "boot").mkdir()
    identity = str(uuid.uuid5(uuid.NAMESPACE_DNS, f"{image.directory.name}.blackstart"))
    run(
        [
            "mkfs.ext4",
            "-q",
            "-F",
            "-L",
            "blackstart",
            "-U",
            identity,
            "-m",
            "0",
            "-J",
            "size=32",
            "-E",
            f"lazy_itable_init=0,lazy_journal_init=0,hash_seed={identity}",
            "-d",
            root,
            image.disk,
            f"{SIZE_GIB}G",
        ],
        timeout=300,
        env=environment,
    )
    shutil.rmtree(root)
    (image.directory / "build").write_text(str(uuid.uuid4()))


def _extract(log: Path, directory: Path, packages: str) -> None:
    words = _extract_command(directory, packages)
    stream(words, timeout=BUILD_TIMEOUT_S, log=log, line=_ignore_line, isolated=True)


def _ignore_line(_line: str) -> None:
    """Discard a line of output, because the image build shows enough progress."""


def _extract_command(directory: Path, packages: str) -> list[str | Path]:
    """Return the command that unpacks packages and their dependencies without installing them."""
    return [
        "mmdebstrap",
        "--mode=root",
        "--format=directory",
        "--variant=extract",
        f"--include={packages}",
        *APT,
        SUITE,
        directory,
        *mirror(),
    ]


def step_reporter(say: Say) -> Callable[[str], None]:
    """Return a function that takes each line of mmdebstrap's output, and reports its steps."""

    def report(line: str) -> None:
        if line.startswith("I: "):
            say("setting it up" if "-hook" in line else line[3:].rstrip("."))

    return report


def mmdebstrap_command(root: Path, included: Sequence[str], hook: Path) -> list[str | Path]:
    """Return the command that installs Debian into ``root`` and then runs ``hook`` on it."""
    # With --dpkgopt=path-exclude, mmdebstrap would start Python to filter each essential package.
    exclude = (
        f'for name in {" ".join(NOT_NEEDED)}; do rm -rf "$1/usr/share/$name"/*; '
        'echo "path-exclude=/usr/share/$name/*"; done >"$1"/etc/dpkg/dpkg.cfg.d/excludes'
    )
    return [
        "mmdebstrap",
        "--mode=root",
        "--format=directory",
        "--variant=apt",
        f"--include={','.join(included)}",
        *APT,
        f"--extract-hook={exclude}",
        # An interrupted build is discarded, so dpkg need not sync each file during it.
        "--dpkgopt=force-unsafe-io",
        '--customize-hook=sed -i /force-unsafe-io/d "$1"/etc/dpkg/dpkg.cfg.d/99mmdebstrap',
        f'--customize-hook={shlex.quote(str(hook))} "$1"',
        SUITE,
        root,
        *mirror(),
    ]
