"""Ensure that this computer can run a rack: install packages, and become root through sudo."""

import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path

from blackstart.drivers.operating_system import require_linux
from blackstart.practice.rack.command import SYSTEM_PATH, stream
from blackstart.practice.rack.errors import RackError, RackPrerequisiteError
from blackstart.practice.rack.phases import Say
from blackstart.runtime.directories import SITE_VARIABLE
from blackstart.runtime.location import caller_environment, caller_prefix, give_to_caller
from blackstart.runtime.redaction import mask_and_shorten

# Debian package -> a file or command that it brings.
NEEDED = {
    "qemu-utils": "qemu-img",
    "mmdebstrap": "mmdebstrap",
    "zstd": "zstd",
    "e2fsprogs": "mkfs.ext4",
    "iproute2": "ip",
    "util-linux": "setpriv",
    "openssh-client": "ssh",
    "debian-archive-keyring": "/usr/share/keyrings/debian-archive-keyring.gpg",
}
APT_TIMEOUT_S = 600
LOCKED = ("Could not get lock", "Unable to lock directory")
"""The messages that apt-get prints while another program holds its lock."""
LOCK_LIMIT_S = 900.0
LOCK_POLL_S = 3.0
SUDO_S = 30.0
PROCESS = Path("/proc/self/status")
RIGHTS = {"CAP_SYS_ADMIN": 21, "CAP_NET_ADMIN": 12}
"""The capabilities that the rack's network and disks need, with their bit numbers."""
# Set for a child that came through sudo: the file that holds the caller's environment.
ENVIRONMENT_FILE = "BLACKSTART_ENVIRONMENT_FILE"


def missing_packages() -> list[str]:
    """Return the required Debian packages that are not installed on this computer."""
    return [
        package
        for package, proof in NEEDED.items()
        if not (Path(proof).exists() if "/" in proof else shutil.which(proof, path=SYSTEM_PATH))
    ]


def require_installable_packages() -> None:
    """Raise ``RackPrerequisiteError`` if packages are missing and apt-get is not installed."""
    if shutil.which("apt-get") is None and (lacking := missing_packages()):
        raise RackPrerequisiteError(
            f"this computer lacks these packages (Debian's names): {' '.join(lacking)}",
            "install them with this system's package tool, then run this again",
        )


def ensure_packages(say: Say) -> None:
    """Install the missing packages, on Debian and Ubuntu. This needs root.

    Waits up to 15 minutes if another program is installing packages. Raises
    ``RackPrerequisiteError`` if apt-get fails, and on other systems, where the error lists the
    packages to install.
    """
    lacking = missing_packages()
    if not lacking:
        return
    listing = " ".join(lacking)
    require_installable_packages()
    say(f"installing {listing}")
    log = Path(tempfile.gettempdir()) / f"blackstart-apt-{os.getpid()}.log"
    quiet = {"DEBIAN_FRONTEND": "noninteractive"}
    install = ["apt-get", "install", "-y", "--no-install-recommends", *lacking]
    try:
        for words in (["apt-get", "update"], install):
            _run_apt_get(words, log, quiet, say)
    except RackError as error:
        raise RackPrerequisiteError(
            f"apt-get could not install: {listing}",
            f"read {log}, then: sudo apt-get install {listing}",
        ) from error
    log.unlink(missing_ok=True)


def _run_apt_get(words: Sequence[str], log: Path, environment: Mapping[str, str], say: Say) -> None:
    """Run apt-get, retrying while another program holds its lock. Raises ``RackError``."""
    deadline = time.monotonic() + LOCK_LIMIT_S
    while True:
        try:
            stream(
                words,
                timeout=APT_TIMEOUT_S,
                log=log,
                env=environment,
                line=lambda text: say(mask_and_shorten(text, 60)),
            )
        except RackError:
            told = log.read_text(errors="replace")
            if time.monotonic() > deadline or not any(sign in told for sign in LOCKED):
                raise
        else:
            return
        say("waiting for another program that installs packages")
        time.sleep(LOCK_POLL_S)


def find_obstacle() -> str | None:
    """Return why this computer can never run a rack, with the remedy; ``None`` if it can.

    In a container root lacks some capabilities, and sudo cannot restore them.
    """
    if not PROCESS.exists():
        return "this needs Linux; run it in a Debian virtual machine"
    bounding = re.search(r"^CapBnd:\s*(\w+)$", PROCESS.read_text(), re.MULTILINE)
    rights = int(bounding[1], 16) if bounding else -1
    lacking = [name for name, bit in RIGHTS.items() if not rights >> bit & 1]
    if lacking:
        return (
            f"root lacks {' and '.join(lacking)} here, as it does in a container; "
            "start the container with --privileged, or run this outside a container"
        )
    if os.geteuid() != 0 and shutil.which("sudo") is None:
        return "this needs root, and there is no sudo; run it as root"
    return None


def require_root() -> None:
    """Restart the current command through sudo, unless it already runs as root.

    The caller's environment is passed in a file that only the caller can read, never on the command
    line. Raises ``RackPrerequisiteError`` if sudo is not installed.
    """
    require_linux("the rack")
    if os.geteuid() == 0:
        adopt_caller_environment()
        return
    sudo = _authenticated_sudo()  # before the environment is written
    descriptor, name = tempfile.mkstemp(
        prefix="blackstart-environment-", dir=os.environ.get("XDG_RUNTIME_DIR")
    )
    with os.fdopen(descriptor, "w") as file:
        json.dump(dict(os.environ), file)
    sys.stdout.flush()
    sys.stderr.flush()
    # What Python needs to find this package again, without writing root's files into it.
    kept = [
        f"{key}={os.environ[key]}" for key in ("PYTHONPATH", SITE_VARIABLE) if key in os.environ
    ]
    kept += ["PYTHONDONTWRITEBYTECODE=1", f"{ENVIRONMENT_FILE}={name}"]
    words = [sudo, "--", "env", *kept, sys.executable]
    # The arguments as given to the interpreter, "-m" included.
    os.execv(sudo, [*words, *sys.orig_argv[1:]])  # noqa: S606 - replaces this process


def drop_root() -> None:
    """Restart the current command as the user who ran sudo; do nothing without sudo."""
    if prefix := caller_prefix():
        sys.stdout.flush()
        os.execvpe(prefix[0], [*prefix, sys.executable, *sys.orig_argv[1:]], caller_environment())  # noqa: S606


def ask_for_root() -> None:
    """Have sudo prompt for its password now, because a later background process cannot.

    Raises ``RackPrerequisiteError`` if sudo is not installed or refuses.
    """
    if os.geteuid() != 0:
        _authenticated_sudo()


def renew_sudo() -> None:
    """Renew sudo's timestamp; call it more often than that expires.

    It expires after 15 minutes, on some systems after 5 (sudoers(5), timestamp_timeout). This never
    prompts and never raises: a later command that needs root gets sudo's own error.
    """
    sudo = shutil.which("sudo")
    if os.geteuid() == 0 or sudo is None:
        return
    with suppress(subprocess.TimeoutExpired):
        subprocess.run(
            [sudo, "-n", "--", "true"],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            timeout=SUDO_S,
            check=False,
        )


def _authenticated_sudo() -> str:
    """Return the path of sudo, after letting it prompt for a password if necessary."""
    sudo = shutil.which("sudo")
    if sudo is None:
        raise RackPrerequisiteError(
            "the rack needs root to create its network, and sudo is not installed",
            "run this command as root",
        )
    if subprocess.run([sudo, "--", "true"], check=False).returncode != 0:
        raise RackPrerequisiteError(
            "sudo refused", "run this command as root, or as a user with sudo rights"
        )
    return sudo


def adopt_caller_environment() -> None:
    """Load the caller's environment from its file, after this command was restarted through sudo.

    Raises `RackPrerequisiteError` if the file cannot be read or does not belong to the caller of
    sudo.
    """
    name = os.environ.pop(ENVIRONMENT_FILE, None)
    if name is None:
        return
    path = Path(name)
    try:
        owner = path.stat().st_uid
        if owner != int(os.environ.get("SUDO_UID", "-1")):
            raise RackPrerequisiteError(f"{path} does not belong to the caller of sudo")
        kept = json.loads(path.read_text())
        path.unlink()
    except (OSError, ValueError) as error:
        raise RackPrerequisiteError(f"cannot read the caller's environment: {error}") from error
    identity = {key: os.environ[key] for key in ("SUDO_UID", "SUDO_GID", "SUDO_USER")}
    os.environ.clear()
    os.environ.update({**kept, **identity})


def make_directory_for_caller(path: Path) -> None:
    """Create a directory and its missing parents, owned by the user who called sudo."""
    for directory in [*reversed(path.parents), path]:
        if not directory.exists():
            directory.mkdir()
            give_to_caller(directory)
