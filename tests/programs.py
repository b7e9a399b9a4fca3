"""Programs that tests use and a computer may lack.

``python -m tests.programs`` unpacks their Debian packages into the cache, where tests find them.
Nothing is installed and no service starts, so it needs no root. What is large comes only where
``CI`` is set, as build servers do. With ``--require``, a program that stays missing is an error.
"""

import argparse
import os
import platform
import shlex
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterable, Mapping
from pathlib import Path

import pytest

# Program -> the Debian package that has it, and what else its launcher needs.
PACKAGES = {
    "bridge": "iproute2",
    "curl": "curl",
    "dash": "dash",
    "dbus-daemon": "dbus-daemon",
    "debugfs": "e2fsprogs",
    "ip": "iproute2",
    "ipmi_sim": "openipmi",
    "mkfs.ext4": "e2fsprogs",
    "nft": "nftables",
    "pgrep": "procps",
    "ping": "iputils-ping",
    "qemu-img": "qemu-utils",
    "ssh": "openssh-client",
    "ssh-add": "openssh-client",
    "ssh-agent": "openssh-client",
    "ssh-keygen": "openssh-client",
    "sshd": "openssh-server libnss-wrapper",
    "tc": "iproute2",
    "zstd": "zstd",
}
LARGE = {
    "busybox": "busybox-static",
    "chromedriver": "chromium-driver",
    "chromium": "chromium",
    # docker and podman get no launcher: other tests must not find a client without an engine.
    "conmon": "podman",
    "debootstrap": "debootstrap wget",
    "dockerd": "docker.io docker-compose ?exact-name(docker-cli)",
    "firewalld": "firewalld netbase",
    "incus": "incus-base",
    "keepalived": "keepalived",
    "prometheus": "prometheus",
    "prometheus-alertmanager": "prometheus-alertmanager",
    "qemu-system-x86_64": "qemu-system-x86",
    "redis-cli": "redis-tools",
    "redis-server": "redis-server",
    "systemd-nspawn": "systemd-container",
}
BOUND_S = 900.0
"""For one call of apt-get; a browser on a slow line takes longest."""
# When root starts sshd, it asks for a user of its own.
SSHD = """\
if [ "$(id -u)" = 0 ] && ! grep -q ^sshd: /etc/passwd; then
    export LD_PRELOAD=libnss_wrapper.so
    export NSS_WRAPPER_PASSWD={tree}/passwd NSS_WRAPPER_GROUP=/etc/group
fi
"""
QEMU = """\
export QEMU_MODULE_DIR={tree}/usr/lib/$(uname -m)-linux-gnu/qemu
set -- -L {tree}/usr/share/qemu -L {tree}/usr/share/seabios -L {tree}/usr/lib/ipxe/qemu "$@"
"""
DEBOOTSTRAP = 'export DEBOOTSTRAP_DIR={tree}/usr/share/debootstrap PATH="$PATH":{tree}/usr/bin\n'
PREPARED = {
    "sshd": SSHD,
    "chromium": "export FONTCONFIG_FILE={tree}/fonts.conf\n",
    "debootstrap": DEBOOTSTRAP,
    "qemu-system-x86_64": QEMU,
}
FONTS = """\
<fontconfig>
  <dir>{0}/usr/share/fonts</dir> <dir>/usr/share/fonts</dir> <cachedir>{0}/fonts</cachedir>
</fontconfig>
"""
PLACES = ("usr/bin", "usr/sbin", "bin", "sbin")
BEYOND = "/usr/local/sbin:/usr/sbin:/sbin"
"""Where programs are that an ordinary user's PATH does not name."""


def cache() -> Path:
    """Where the programs for this release of this system are."""
    base = os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache"
    system = platform.freedesktop_os_release()
    name = f"{system['ID']}{system.get('VERSION_ID', '')}-{platform.machine()}"
    return Path(base, "blackstart", "tests", name)


def to_path() -> None:
    """Have this process, and all that it starts, find the programs; those installed come first."""
    path = os.environ.get("PATH", os.defpath).split(os.pathsep)
    more = [*BEYOND.split(os.pathsep), str(cache() / "bin")]
    os.environ["PATH"] = os.pathsep.join([*path, *(it for it in more if it not in path)])


def without(*programs: str) -> str:
    """Why a test that needs these cannot run; empty when they are here."""
    lacking = [it for it in programs if shutil.which(it) is None]
    if not lacking:
        return ""
    packages = " ".join((PACKAGES | LARGE)[it].split()[0] for it in lacking)
    setting = "CI=true " if set(lacking) & set(LARGE) else ""
    return f"no {', '.join(lacking)}: {setting}tox -e test fetches it, or apt install {packages}"


def needs(*programs: str) -> pytest.MarkDecorator:
    """Skip a test where these are missing, and say what brings them."""
    return pytest.mark.skipif(bool(without(*programs)), reason=without(*programs))


def tree_of(program: str) -> Path | None:
    """Where the package of a program was unpacked; ``None`` for one that is installed."""
    launcher = cache() / "bin" / program
    if shutil.which(program) != str(launcher):
        return None
    started = Path(shlex.split(launcher.read_text().splitlines()[-1])[1])
    return cache() / started.relative_to(cache()).parts[0]


def fetch(programs: Iterable[str]) -> None:
    """Unpack the packages of these programs, and what they need and this computer lacks.

    Raises ``OSError`` or ``subprocess.SubprocessError`` where that is not possible.
    """
    home = cache()
    (home / "bin").mkdir(parents=True, exist_ok=True)
    tree = Path(tempfile.mkdtemp(dir=home, prefix="tree-"))
    try:
        unpack(" ".join((PACKAGES | LARGE)[it] for it in programs).split(), tree)
        (tree / "passwd").write_text(
            Path("/etc/passwd").read_text() + "sshd:x:64998:65534::/run/sshd:/usr/sbin/nologin\n"
        )
        (tree / "fonts.conf").write_text(FONTS.format(tree))
        for program in programs:
            _launcher(program, tree, home / "bin" / program)
    except BaseException:
        shutil.rmtree(tree)
        raise


def unpack(packages: Iterable[str], tree: Path) -> None:
    """Have apt-get choose and download as if it installed them.

    By the lists of packages that this computer has; by new ones where these are missing or old.
    """
    with tempfile.TemporaryDirectory(dir=tree.parent, prefix="apt-") as scratch:
        for name in ("lists/partial", "cache/archives/partial"):
            Path(scratch, name).mkdir(parents=True)
        options = {
            "APT::Sandbox::User": "root",
            "Acquire::Languages": "none",
            "Acquire::Retries": "2",
            "Debug::NoLocking": "true",
            "Dir::Cache": f"{scratch}/cache",
        }
        apt = ["apt-get", "-qq", *(f"-o{key}={value}" for key, value in options.items())]
        install = ["-y", "--no-install-recommends", "--download-only", "install", *packages]
        try:
            _run([*apt, *install])
        except subprocess.CalledProcessError:
            apt.append(f"-oDir::State::lists={scratch}/lists")
            _run([*apt, "update"])
            try:
                _run([*apt, *install])
            except subprocess.CalledProcessError:
                if not _add_backports(apt, Path(scratch)):
                    raise
                _run([*apt, *install])
        for archive in Path(scratch, "cache/archives").glob("*.deb"):
            _run(["dpkg-deb", "--extract", str(archive), str(tree)])


def _add_backports(apt: list[str], scratch: Path) -> bool:
    """Extend the command by the backports of this release, from the mirror that it uses.

    Debian 12 has Incus only there. apt-get takes from them only what the release itself lacks.
    """
    release = platform.freedesktop_os_release().get("VERSION_CODENAME")
    asked = ["indextargets", "--format", "$(REPO_URI)", "Origin: Debian", f"Codename: {release}"]
    mirrors = _run([*apt, *asked]).split()
    if not mirrors:
        return False
    own, sources = Path("/etc/apt/sources.list"), scratch / "sources.list"
    lines = own.read_text() if own.exists() else ""
    sources.write_text(f"{lines}\ndeb {mirrors[0]} {release}-backports main\n")
    apt.append(f"-oDir::Etc::sourcelist={sources}")
    _run([*apt, "update"])
    return True


def _run(words: list[str]) -> str:
    environment = {**os.environ, "LC_ALL": "C.UTF-8", "DEBIAN_FRONTEND": "noninteractive"}
    return subprocess.run(
        words,
        check=True,
        timeout=BOUND_S,
        env=environment,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
    ).stdout


def _launcher(program: str, tree: Path, place: Path) -> None:
    """Write a script that starts it with the libraries that were unpacked beside it."""
    found = [file for it in PLACES if os.path.lexists(file := tree / it / program)]
    if not found:
        raise FileNotFoundError(f"its package has no {program}")
    words = [str(found[0])]
    if program == "chromium":  # that one is a script for the installed one
        words = [str(tree / "usr/lib/chromium/chromium")]
    if program == "sshd":  # of version 9.8 and later
        for part in ("Session", "Auth"):
            if (file := tree / f"usr/lib/openssh/sshd-{part.lower()}").exists():
                words += ["-o", f"Sshd{part}Path={file}"]
    shared = (it for name in ("*.so", "*.so.*") for it in tree.glob(f"**/lib/**/{name}"))
    libraries = ":".join(sorted({str(it.parent) for it in shared}))
    lines = [
        "#!/bin/sh",
        f"export LD_LIBRARY_PATH={shlex.quote(libraries)}",
        PREPARED.get(program, "").format(tree=shlex.quote(str(tree))),
        f'exec {shlex.join(words)} "$@"\n',
    ]
    fresh = tree / f"{program}.sh"
    fresh.write_text("\n".join(lines))
    fresh.chmod(0o755)
    fresh.replace(place)


def main(
    environment: Mapping[str, str], *, require: bool = False, also: Iterable[str] = ()
) -> None:
    """Fetch the missing programs, and report those that are unavailable.

    Their tests are skipped, unless ``require`` is set: then this raises ``SystemExit``.
    """
    to_path()
    wanted = [*PACKAGES, *(LARGE if environment.get("CI") else also)]
    lacking = [it for it in wanted if shutil.which(it) is None]
    if lacking:
        print("fetching programs for tests:", ", ".join(lacking), flush=True)
    # All at once; one by one where something among them is not to be had.
    for group in [lacking, *([it] for it in lacking)]:
        if not any(shutil.which(it) is None for it in group):
            continue
        try:
            fetch(group)
        except (OSError, subprocess.SubprocessError) as error:
            if len(group) == 1:
                said = (getattr(error, "stderr", None) or str(error)).strip().splitlines()
                print(f"{group[0]} is not to be had: {said[-1]}", file=sys.stderr)
    if require and (missing := [it for it in wanted if shutil.which(it) is None]):
        sys.exit(f"required programs are missing: {', '.join(missing)}")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description="Fetch the programs that tests use.")
    parser.add_argument("--require", action="store_true", help="fail if one is unavailable")
    parser.add_argument("--also", action="append", choices=LARGE, default=[], help="a large one")
    options = parser.parse_args()
    main(os.environ, require=options.require, also=options.also)
