"""A stand-in for a twin: this computer's apt and dpkg below a private root."""

import hashlib
import lzma
import shutil
import subprocess
from contextlib import contextmanager
from urllib.parse import unquote

from blackstart.copies.twin.upgrade.session import TwinSshSession
from tests.support.copies.twin_host import LocalStreams
from tests.support.hosts.local_runner import LocalRunner
from tests.support.servers.tls_server import Reply

DIRECTORIES = """etc/apt/apt.conf.d etc/apt/preferences.d etc/apt/sources.list.d var/log/apt run
var/lib/apt/lists/partial var/cache/apt/archives/partial var/lib/dpkg/info var/lib/dpkg/updates"""
PATHS = ("/run/blackstart", "/run/systemd", "/var/cache/", "/etc/os-release")


class System:
    """Runs a session's commands here, with their absolute paths moved below ``root``."""

    def __init__(self, directory, server):
        self.root, self._directory, self.server = directory / "root", directory, server
        self.requested = []
        for name in DIRECTORIES.split():
            (self.root / name).mkdir(parents=True)
        self.write("var/lib/dpkg/status", "")
        self.write("etc/os-release", "VERSION_CODENAME=old\n")
        self.write("etc/apt/sources.list", f"deb [trusted=yes] {server.url}/debian old main\n")
        self._dpkg = [f"--root={self.root}", f"--log={self.root}/dpkg.log", "--force-not-root"]
        self._dpkg += ["--force-script-chrootless", "--force-unsafe-io"]
        options = "".join(f'"{it}"; ' for it in self._dpkg)
        self.write(
            "apt.conf",
            f'Dir "{self.root}/"; Dir::State::status "{self.root}/var/lib/dpkg/status";\n'
            'APT::Architecture "amd64"; APT::Architectures { "amd64"; };\n'
            'APT::Sandbox::User "root"; Acquire::Languages "none";\n'
            f"DPkg::Options {{ {options}}};\n",
        )
        self._runner = LocalRunner(
            None,
            {"APT_CONFIG": f"{self.root}/apt.conf", "DPKG_ADMINDIR": f"{self.root}/var/lib/dpkg"},
        )
        server.otherwise = self._serve

    def _serve(self, request):
        self.requested.append(request.path)
        file = self._directory / unquote(request.path).lstrip("/")
        return Reply(body=file.read_bytes()) if file.is_file() else Reply(404)

    def _relocate(self, command):
        for path in PATHS:
            command = command.replace(path, f"{self.root}{path}")
        return f"PATH=$PATH:/usr/sbin:/sbin\n{command}"

    def run(self, host, command, *, timeout_s, stdin=None):
        return self._runner.run(host, self._relocate(command), timeout_s=timeout_s, stdin=stdin)

    @contextmanager
    def stream(self, host, command, *, timeout_s):
        with LocalStreams()(self._relocate(command)) as stream:
            stream.settimeout(timeout_s)
            yield stream

    def session(self, has_stopped=lambda: False):
        return TwinSshSession(self, "nas", "127.0.0.1", lambda _stage: None, has_stopped)

    def shell(self, command):
        result = self.run("nas", command, timeout_s=300)
        assert result.ok, result.stderr
        return result.stdout

    def write(self, path, text):
        (self.root / path).write_text(text)

    def package(self, name, version, *fields, postinst="", files=None):
        """Build a package in the repository's pool; its ``files`` are configuration files."""
        tree, files = self._directory / "tree", files or {}
        control = [f"Package: {name}", f"Version: {version}", "Architecture: all", *fields]
        content = {
            "DEBIAN/control": "\n".join([*control, "Maintainer: none", "Description: none", ""]),
            "DEBIAN/postinst": f"#!/bin/sh\n{postinst}\n",
            "DEBIAN/conffiles": "".join(f"/{it}\n" for it in files),
            **files,
        }
        for path, text in content.items():
            (tree / path).parent.mkdir(parents=True, exist_ok=True)
            (tree / path).write_text(text)
        for path in tree.rglob("*"):
            path.chmod(0o755)
        file = self._directory / f"debian/pool/{name}-{version.replace(':', '')}.deb"
        file.parent.mkdir(parents=True, exist_ok=True)
        build = ["dpkg-deb", "-Znone", "--build", tree, file]
        subprocess.run(build, check=True, capture_output=True, timeout=300)
        shutil.rmtree(tree)
        return file, content["DEBIAN/control"]

    def install(self, *packages):
        self.shell(" ".join(["dpkg", *self._dpkg, "-i", *(str(file) for file, _ in packages)]))

    def publish(self, suite, *packages):
        """Publish packages as a suite, and return its directory."""
        index = "\n".join(
            f"{control}Filename: pool/{file.name}\nSize: {file.stat().st_size}\n"
            f"SHA256: {hashlib.sha256(file.read_bytes()).hexdigest()}\n"
            for file, control in packages
        ).encode()
        directory = self._directory / f"debian/dists/{suite}"
        (directory / "main/binary-amd64").mkdir(parents=True)
        (directory / "main/binary-amd64/Packages.xz").write_bytes(packed := lzma.compress(index))
        release = f"Suite: {suite}\nDate: Thu, 01 Jan 2015 00:00:00 UTC\nArchitectures: amd64\n"
        release += "Components: main\nSHA256:\n"
        for name, data in (("Packages", index), ("Packages.xz", packed)):
            digest = hashlib.sha256(data).hexdigest()
            release += f" {digest} {len(data)} main/binary-amd64/{name}\n"
        (directory / "Release").write_text(release)
        return directory

    def offer(self, *packages):
        """Make packages pending in the present release."""
        self.publish("old", *packages)
        self.shell("apt-get -qq update")

    @property
    def versions(self):
        return self.shell("dpkg-query -W -f '${Package}=${Version} '").split()
