"""Unpack Debian's packages into the user's cache. Nothing is installed, and root is not needed."""

import os
import re
import shutil
import subprocess
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path

from blackstart.pace import paced
from blackstart.runtime.failures import describe_failure
from blackstart.runtime.files import locked

SUITE = "trixie"
FETCH_TIMEOUT_S = paced(900.0)


class PackageDownloadError(Exception):
    """The packages could not be fetched; the message gives the reason."""


class MmdebstrapMissingError(PackageDownloadError):
    """The packages could not be fetched because mmdebstrap is not installed."""


def cache_directory() -> Path:
    """Return the directory for fetched packages. It holds nothing of any host."""
    base = os.environ.get("XDG_CACHE_HOME")
    return (Path(base) if base else Path.home() / ".cache") / "blackstart" / "twin"


def unpack(
    name: str,
    packages: Sequence[str],
    report: Callable[[str], None],
    architecture: str = "amd64",
    finish: Callable[[Path], None] = lambda _tree: None,
) -> Path:
    """Return the directory with these packages and their dependencies, fetching them only once.

    ``finish`` gets a new directory before it is put in place. Raises ``PackageDownloadError``.
    """
    tree = cache_directory() / f"{name}-{SUITE}"
    if tree.is_dir():
        return tree
    if shutil.which("mmdebstrap") is None:
        raise MmdebstrapMissingError(
            "to download it, install mmdebstrap (Debian, Ubuntu: sudo apt install mmdebstrap)"
        )
    report(f"fetching {', '.join(packages)} from Debian into {tree} (once)")
    partial = tree.with_suffix(".partial")
    try:
        tree.parent.mkdir(parents=True, exist_ok=True)
        with locked(tree.parent / "lock"):
            if not tree.is_dir():
                shutil.rmtree(partial, ignore_errors=True)
                _extract(partial, packages, architecture)
                finish(partial)
                partial.rename(tree)
    except (OSError, subprocess.SubprocessError) as error:
        raise PackageDownloadError(f"the download from Debian failed ({error})") from None
    return tree


def _extract(directory: Path, packages: Sequence[str], architecture: str) -> None:
    # The extract variant runs no maintainer script, so it needs no chroot and no root.
    mode = "root" if os.geteuid() == 0 else "chrootless"
    arguments = ["mmdebstrap", f"--mode={mode}", "--format=directory", "--variant=extract"]
    arguments += [f"--architectures={architecture}", "--skip=check/qemu"]
    arguments += [f"--include={','.join(packages)}", '--aptopt=Acquire::Retries "3"']
    done = subprocess.run(
        [*arguments, SUITE, str(directory), *debian_mirror()],
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=FETCH_TIMEOUT_S,
        check=False,
    )
    if done.returncode:
        errors = [line for line in done.stderr.splitlines() if line.startswith("E: ")]
        reason = errors[0] if errors else describe_failure(done.returncode, done.stderr)
        raise OSError(f"mmdebstrap: {reason}")


def debian_mirror() -> list[str]:
    """Return the Debian mirror that this computer's apt uses, as zero or one argument."""
    fields = "$(ORIGIN)|$(LABEL)|$(REPO_URI)"
    command = ["apt-get", "indextargets", "--format", fields, "Created-By: Packages"]
    with suppress(OSError, subprocess.TimeoutExpired):
        done = subprocess.run(
            command, capture_output=True, text=True, timeout=paced(30), check=False
        )
        return re.findall(r"^Debian\|Debian\|(http\S+?)/?$", done.stdout, re.MULTILINE)[:1]
    return []
