"""What is due on a guest: a real apt with a private root, and servers on loopback."""

import hashlib
import json
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from types import SimpleNamespace
from urllib.parse import unquote

import pytest

from blackstart.drivers.base import CommandResult
from blackstart.drivers.guest_shell import GuestCommandRunner
from blackstart.errors import Rejected, TimedOut, Unproven
from blackstart.model.site.inventory import ComposeProject, Guest, Inventory, Node
from blackstart.predict.upgrades import collect_guest as due_upgrade
from blackstart.predict.upgrades.collect_guest import read_guest_upgrade
from blackstart.predict.upgrades.downloads import fetch_package
from blackstart.predict.upgrades.model import PendingGuestUpgrade
from tests.support.hosts.local_runner import LocalRunner, ScriptedRunner, tool
from tests.support.servers.repositories import Registry, Web, isolate, web
from tests.support.servers.tls_server import Reply

pytestmark = pytest.mark.integration

needs_apt = pytest.mark.skipif(shutil.which("apt-get") is None, reason="it needs apt-get")
QM = """\
import json, subprocess, sys
done = subprocess.run(sys.argv[sys.argv.index("--") + 1 :], capture_output=True, text=True)
print(json.dumps({"exited": 1, "exitcode": done.returncode, "out-data": done.stdout,
                  "err-data": done.stderr}))
"""


def stanza(package: str, *more: str) -> str:
    """From ``NAME VERSION [ARCHITECTURE]`` and further fields."""
    name, version, architecture, *_ = [*package.split(), "amd64"]
    fields = [f"Package: {name}", f"Version: {version}", f"Architecture: {architecture}", *more]
    return "\n".join([*fields, "Maintainer: none", "Description: none", ""])


@dataclass
class Machine:
    """A guest whose files are below ``root``, and the server of its repository."""

    root: Path
    tools: Path
    server: Web

    def write(self, path: str, text: str) -> Path:
        file = self.root / path
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
        return file

    def install(self, *packages: str, held: str = "") -> None:
        stanzas = [
            stanza(it, f"Status: {'hold' if it == held else 'install'} ok installed")
            for it in packages
        ]
        self.write("var/lib/dpkg/status", "\n".join(stanzas))

    def offer(self, *packages: str | tuple[str, ...], source: str = "", by: str = "SHA256") -> None:
        """Publish packages, each with its own name as content, and run ``apt-get update``."""
        stanzas = []
        for package, *more in (it if isinstance(it, tuple) else (it,) for it in packages):
            file = f"pool/{package.replace(' ', '_').replace(':', '')}.deb"
            self.write(f"srv/{file}", package)
            hashed = hashlib.new(by.lower().removesuffix("sum"), package.encode()).hexdigest()
            more += [f"Filename: {file}", f"Size: {len(package)}", f"{by}: {hashed}"]
            stanzas.append(stanza(package, *more))
        index = self.write("srv/dists/stable/main/binary-amd64/Packages", "\n".join(stanzas))
        listed = f"{hashlib.sha256(index.read_bytes()).hexdigest()} {index.stat().st_size}"
        release = "Suite: stable\nDate: Thu, 01 Jan 2015 00:00:00 UTC\nArchitectures: amd64\n"
        release += f"Components: main\nSHA256:\n {listed} main/binary-amd64/Packages\n"
        self.write("srv/dists/stable/Release", release)
        line = f"deb [trusted=yes] {source or self.server.url} stable main\n"
        self.write("etc/apt/sources.list", line)
        environment = os.environ | self.environment
        subprocess.run(["apt-get", "-qq", "update"], env=environment, check=True, timeout=120)

    @property
    def environment(self) -> dict[str, str]:
        return {
            "APT_CONFIG": f"{self.root}/apt.conf",
            "DPKG_ADMINDIR": f"{self.root}/var/lib/dpkg",
        }

    def due(
        self, *, ssh: bool = True, kind: str | None = None, **more: object
    ) -> PendingGuestUpgrade:
        guest = Guest.model_construct(node="pve", address="127.0.0.1", ssh=ssh, kind=kind, vmid=101)
        inventory = Inventory.model_construct(
            nodes={"pve": Node.model_construct()}, guests={"web": guest}, **more
        )
        runner = LocalRunner(self.tools, self.environment)
        upgrade = read_guest_upgrade(SimpleNamespace(inventory=inventory, runner=runner), "web")
        assert set(runner.ran) == {"web" if ssh else "pve"}
        assert PendingGuestUpgrade.model_validate_json(upgrade.model_dump_json()) == upgrade
        return upgrade

    def files(self) -> dict[Path, object]:
        return {
            it: (it.stat().st_mtime_ns, it.stat().st_ctime_ns, it.is_file() and it.read_bytes())
            for it in (self.root, *self.root.rglob("*"))
        }


@pytest.fixture
def machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Machine]:
    isolate(monkeypatch, tmp_path)
    root, tools = tmp_path / "root", tmp_path / "tools"
    tools.mkdir()
    for name in (
        *("etc/apt/apt.conf.d", "etc/apt/preferences.d", "etc/apt/sources.list.d", "var/log/apt"),
        *("var/lib/apt/lists/partial", "var/cache/apt/archives/partial"),
    ):
        (root / name).mkdir(parents=True)
    tool(tools, "pct", 'shift 3; exec "$@"')
    (tools / "qm.py").write_text(QM)
    tool(tools, "qm", f'exec {sys.executable} -I -S {tools}/qm.py "$@"')

    def serve(asked) -> Reply:
        file = root / "srv" / unquote(asked.path).lstrip("/")
        return Reply(body=file.read_bytes()) if file.is_file() else Reply(404)

    with web() as server:
        server.otherwise = serve
        it = Machine(root, tools, server)
        it.write(
            "apt.conf",
            f'Dir "{root}/"; Dir::State::status "{root}/var/lib/dpkg/status";\n'
            'APT::Architecture "amd64"; APT::Architectures { "amd64"; "i386"; };\n'
            'APT::Sandbox::User "root"; Acquire::Languages "none";\n',
        )
        it.install("vim 1")
        yield it


def contents(upgrade: PendingGuestUpgrade) -> list[str]:
    texts = []
    for package in upgrade.packages:
        with fetch_package(package) as file:
            texts.append(file.read().decode())
    return texts


@needs_apt
@pytest.mark.parametrize("kind", [None, "lxc", "qemu"])
def test_pending_apt_upgrade_is_read_without_changing_the_guest(
    machine: Machine, kind: str | None
) -> None:
    machine.install("vim 1:1", "g++ 1", "old 1", "held 1", "same 1", "lib 1 i386", held="held 1")
    machine.offer(
        ("vim 2:9.1~rc1+deb1", "Depends: new", "Conflicts: old"),
        *("g++ 2", "new 1 all", "held 2", "same 1", "lib 2 i386"),
    )
    machine.write("var/cache/apt/archives/g++_2_amd64.deb", "g++ 2")
    hook = f'{{ "touch {machine.root}/hooked"; }};'
    machine.write(
        "etc/apt/apt.conf.d/owner",
        f'APT::Install::Pre-Invoke {hook} AptCli::Hooks::Upgrade {hook} quiet "2";\n'
        'APT::Get::Show-Versions "true"; APT::Get::Purge "true"; APT::Get::Assume-Yes "true";\n',
    )
    before, requests = machine.files(), len(machine.server.asked)
    upgrade = machine.due(ssh=kind is None, kind=kind)
    assert (machine.files(), len(machine.server.asked)) == (before, requests)
    assert [(it.key, it.replaces, it.version, it.file) for it in upgrade.packages] == [
        ("g++:amd64", "1", "2", "g++_2_amd64.deb"),
        ("lib:i386", "1", "2", "lib_2_i386.deb"),
        ("new:all", None, "1", "new_1_all.deb"),
        ("vim:amd64", "1:1", "2:9.1~rc1+deb1", "vim_2%3a9.1~rc1+deb1_amd64.deb"),
    ]
    assert upgrade.removed == ("old",)
    assert upgrade.installed["same:amd64"] == "1"
    assert upgrade.notes[1:] == ("apt holds back: held",)
    assert contents(upgrade) == ["g++ 2", "lib 2 i386", "new 1 all", "vim 2:9.1~rc1+deb1"]


@needs_apt
def test_phased_update_is_not_pending_and_stale_package_lists_are_noted(machine: Machine) -> None:
    machine.write("etc/machine-id", "0123456789abcdef0123456789abcdef\n")
    machine.write("etc/apt/apt.conf.d/phased", 'APT::Get::Never-Include-Phased-Updates "true";\n')
    machine.offer(("vim 2", "Phased-Update-Percentage: 0"))
    for file in (machine.root / "var/lib/apt/lists").iterdir():
        os.utime(file, (0, file.stat().st_mtime - 10.5 * 86400))
    upgrade = machine.due()
    assert upgrade.is_empty
    assert "is 10 days old; run `apt-get update` there" in upgrade.notes[0]


@needs_apt
def test_apt_mirrors_are_ordered_by_priority(machine: Machine) -> None:
    url = machine.server.url
    mirrors = f"# all\n{url}/last\n{url}/lists\ttype:index\nfile:/none\n{url}/\tpriority:1\n"
    listed = machine.write("etc/apt/mirrors/debian.list", mirrors)
    machine.write("srv/mirrors.txt", mirrors.replace("file:/none\n", ""))
    for source in (f"mirror+file://{listed}", f"mirror+{url}/mirrors.txt"):
        machine.offer("vim 2", source=source)
        (package,) = machine.due().packages
        assert package.urls == (f"{url}/pool/vim_2.deb", f"{url}/last/pool/vim_2.deb")


@needs_apt
def test_apt_source_and_proxy_passwords_never_leave_the_guest(
    machine: Machine, monkeypatch: pytest.MonkeyPatch
) -> None:
    machine.offer("vim 2", source=machine.server.url.replace("//", "//me:hunter22@"))
    proxy = 'Acquire::http::Proxy "http://me:hunter22@localhost:3142";\n'
    machine.write("etc/apt/apt.conf.d/proxy", proxy)
    results, run = [], LocalRunner.run
    monkeypatch.setattr(
        LocalRunner, "run", lambda *a, **k: results.append(run(*a, **k)) or results[-1]
    )
    (package,) = machine.due().packages
    assert package.urls == (f"{machine.server.url}/pool/vim_2.deb",)
    assert package.proxy == "http://127.0.0.1:3142", "the guest's address, not our loopback"
    assert "hunter22" not in repr(results)
    machine.write("etc/apt/apt.conf.d/proxy", f'{proxy}Acquire::http::Proxy::127.0.0.1 "DIRECT";')
    assert machine.due().packages[0].proxy is None


@needs_apt
def test_package_is_verified_by_sha512_when_sha256_is_missing(machine: Machine) -> None:
    machine.offer("vim 2", by="SHA512")
    assert contents(machine.due()) == ["vim 2"]


@needs_apt
@pytest.mark.parametrize(
    ("source", "by", "message"),
    [
        ("file:{}/srv", "SHA256", "comes from a file: source .* hold the package vim"),
        ("copy:{}/srv", "SHA256", "comes from a copy: source"),
        ("", "MD5sum", "lists neither SHA-256 nor SHA-512"),
    ],
)
def test_package_that_cannot_be_downloaded_makes_the_upgrade_unproven(
    machine: Machine, source: str, by: str, message: str
) -> None:
    machine.offer("vim 2", source=source.format(machine.root), by=by)
    with pytest.raises(Unproven, match=message):
        machine.due()
    machine.install("vim 1", held="vim 1")
    assert machine.due().is_empty


@needs_apt
@pytest.mark.parametrize(
    ("path", "text", "message"),
    [
        (
            "etc/apt/sources.list.d/a.list",
            "deb http://a.test/ b c",
            "no package lists for a.test b;",
        ),
        ("etc/apt/sources.list", "", "has no package sources"),
        ("etc/apt/sources.list", "nonsense", "cannot plan an upgrade: .*E: "),
        (
            "var/lib/dpkg/status",
            stanza("vim 1", "Status: install ok installed", "Depends: gone"),
            "cannot plan an upgrade: .*Depends: gone",
        ),
    ],
)
def test_upgrade_is_unproven_when_apt_sources_are_unusable(
    machine: Machine, path: str, text: str, message: str
) -> None:
    machine.offer("vim 2")
    machine.write(path, text)
    with pytest.raises(Unproven, match=message):
        machine.due()


def test_upgrade_is_unproven_on_a_guest_without_apt(
    machine: Machine, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name in ("sh", "timeout"):
        (machine.tools / name).symlink_to(shutil.which(name))
    monkeypatch.setenv("PATH", str(machine.tools))
    with pytest.raises(Unproven, match="web has no apt"):
        machine.due()


def test_upgrade_is_unproven_without_ssh_or_a_guest_agent(machine: Machine) -> None:
    with pytest.raises(Unproven, match="no ssh login") as raised:
        machine.due(ssh=False)
    assert "`ssh: true`" in raised.value.fix
    tool(machine.tools, "qm", "echo 'QEMU guest agent is not running' >&2; exit 255")
    with pytest.raises(
        Unproven, match="agent is not running; check that the guest runs on pve with its"
    ):
        machine.due(ssh=False, kind="qemu")


# --- Commands inside a guest.


@pytest.mark.parametrize("kind", ["lxc", "qemu"])
def test_command_run_in_a_guest_via_the_hypervisor_keeps_stdin_output_and_exit_code(
    machine: Machine, kind: str
) -> None:
    inside = GuestCommandRunner(LocalRunner(machine.tools), "pve", 101, kind)
    result = inside.run("web", "cat; printf no >&2; exit 255", timeout_s=60, stdin="'$(id)' %s\n")
    assert result == CommandResult(255, "'$(id)' %s\n", "no")


@pytest.mark.parametrize(
    ("kind", "result", "error"),
    [
        ("lxc", CommandResult(255, "", "container '101' not running!"), Rejected),
        ("qemu", CommandResult(0, 'timeout reached, returning pid\n{"pid": 7}', ""), TimedOut),
        ("qemu", CommandResult(0, '{"exited": 1, "out-truncated": 1}', ""), Rejected),
        ("qemu", CommandResult(0, '{"exited": 1, "signal": 9}', ""), Rejected),
        ("qemu", CommandResult(0, "", ""), Rejected),
    ],
)
def test_command_run_in_a_guest_via_the_hypervisor_raises_when_its_result_is_unknown(
    kind: str, result: CommandResult, error: type[Exception]
) -> None:
    with pytest.raises(error):
        GuestCommandRunner(ScriptedRunner({"pve": lambda _: result}), "pve", 101, kind).run(
            "a", ":", timeout_s=1
        )


# --- Images.

DOCKER = """\
case "$*" in
info*) cat {0}/engine ;;
version*) echo platform linux/amd64 ;;
ps*) echo c0ffee ;;
*'container ['*) cat {0}/containers ;;
*'image ['*) cat {0}/images ;;
*config_files*) echo '{0}/compose.yaml|' ;;
inspect*) echo sha256:0 ;;
*--help) echo 'Usage:  docker compose config [OPTIONS]' ;;
'compose -f {0}/compose.yaml '*) cat {0}/compose.yaml ;;
*) exit 1 ;;
esac
"""


@dataclass
class Shop:
    """A Compose project whose service ``web`` runs ``app:1``, and the registry of that image."""

    machine: Machine
    registry: Registry
    host: str
    insecure: bool = True

    def due(
        self, keys: str, *, running: str = "{}/app:1", pulled: bool = True
    ) -> PendingGuestUpgrade:
        machine, image_id = self.machine, self.first
        config = {
            "IndexConfigs": {"hub.test": {"Official": True, "Secure": True}},
            "InsecureRegistryCIDRs": ["127.0.0.0/8"] if self.insecure else None,
            "Mirrors": [machine.server.url],
        }
        engine = [f"https://localhost:{machine.server.port}/v1/", config, "x86_64"]
        machine.write("engine", f"engine {json.dumps(engine)}\n")
        container = ["web", running.format(self.host), image_id]
        machine.write("containers", f"container {json.dumps(container)}\n")
        machine.write("images", f"image {json.dumps([image_id, ['app@sha256:0'] * pulled])}\n")
        lines = "".join(f"    {it}\n" for it in keys.format(self.host).split(", "))
        machine.write(
            "compose.yaml",
            f"name: shop\nservices:\n  web:\n    environment:\n      image: hunter22\n{lines}"
            "  idle:\n    image: unused\nx-common:\n  web:\n    image: other\n",
        )
        project = ComposeProject(
            guest="web", directory=str(machine.root), services=("web",), sentinel="s"
        )
        return machine.due(compose={"shop": project})

    def __post_init__(self) -> None:
        self.registry.image("app", "old", "1")
        self.first = self.registry.config_of("app", "1")


@pytest.fixture
def shop(machine: Machine, monkeypatch: pytest.MonkeyPatch) -> Shop:
    monkeypatch.setattr(
        due_upgrade, "read_package_upgrade", lambda _, guest, __: PendingGuestUpgrade(guest=guest)
    )
    tool(machine.tools, "systemctl", ":")
    tool(machine.tools, "docker", DOCKER.format(machine.root))
    return Shop(machine, Registry(machine.server), f"127.0.0.1:{machine.server.port}")


def test_container_image_upgrade_is_pending_when_its_tag_points_to_a_new_digest(shop: Shop) -> None:
    assert shop.due("image: {}/app:1") == PendingGuestUpgrade(guest="web")
    shop.registry.image("app", "new", "1")
    (image,) = shop.due("image: {}/app:1").images
    assert (image.project, image.services, image.name) == ("shop", ("web",), f"{shop.host}/app:1")
    assert image.config == shop.registry.config_of("app", "1") != shop.first


def test_edited_image_tag_is_resolved_through_the_docker_mirror(shop: Shop) -> None:
    digests = shop.registry.index("library/app", "2", "linux/amd64", "linux/arm64")
    (image,) = shop.due('image: "app:2", platform: linux/arm64', running="app:1").images
    assert (image.reference, image.name) == ("app:2", "hub.test/library/app:2")
    assert image.manifest == digests["linux/arm64"]


@pytest.mark.parametrize(
    ("keys", "running", "reason"),
    [
        ("build: hunter22, image: app:1", "app:1", "Compose builds the image"),
        ("image: app:1, pull_policy: never", "app:1", "pull_policy: never"),
        ("image: app:1, pull_policy: missing", "app:1", "pull_policy: missing"),
        ("image: app@sha256:1", "app@sha256:1", "pinned by digest"),
        ("image: app@sha256:2", "app@sha256:1", "digest is not rehearsed"),
        ("image: app:1", "app:1", "built or loaded on the guest"),
    ],
)
def test_registry_is_not_queried_for_images_that_are_never_pulled(
    shop: Shop, keys: str, running: str, reason: str
) -> None:
    upgrade = shop.due(keys, running=running, pulled=False)
    assert not upgrade.images
    assert not shop.machine.server.asked
    assert reason in upgrade.notes[0]


def test_image_missing_from_the_registry_is_unproven_unless_built_locally(shop: Shop) -> None:
    with pytest.raises(Unproven, match="HTTP 404; correct the image in the Compose file"):
        shop.due("image: {}/own:1", running="{}/own:1")
    (note,) = shop.due("image: {}/own:1", running="{}/own:1", pulled=False).notes
    assert "built or loaded on the guest" in note


def test_plain_http_registry_is_used_only_if_docker_lists_it_as_insecure(shop: Shop) -> None:
    shop.insecure = False
    with pytest.raises(Unproven, match="could not check"):
        shop.due("image: {}/app:1")
    assert not shop.machine.server.asked


def test_listing_pending_image_upgrades_does_not_start_a_stopped_docker_daemon(shop: Shop) -> None:
    tool(shop.machine.tools, "systemctl", "exit 3")
    tool(shop.machine.tools, "docker", f"touch {shop.machine.root}/woken")
    with pytest.raises(Unproven, match=r"docker\.service is not active"):
        shop.due("image: {}/app:1")
    assert not (shop.machine.root / "woken").exists()


def test_upgrade_is_unproven_when_an_unset_variable_leaves_the_image_tag_empty(shop: Shop) -> None:
    with pytest.raises(Unproven, match="'app:' is not a valid image reference; correct the"):
        shop.due("image: 'app:'")
