"""What tells whether containers, modules and the pool with the kernels are there after a boot, read
by the script itself."""

import json
import os
import sys
from pathlib import Path

import pytest

from blackstart.drivers.sections import run
from blackstart.model.hosts.docker import ContainerStarterUnit, DockerFacts
from blackstart.observe.collect.host.boot import SECTIONS
from tests.support.hosts.boot_script import asked, told
from tests.support.hosts.local_runner import LocalRunner, tool

ENGINE = """\
case "$*" in
"volume ls -q") echo films; echo plain ;;
"volume inspect"*) printf '%s\\n\\n' '["volume","films","none","/mnt/nas"]' ;;
"ps -aq"*) echo one ;;
"ps -a "*) echo 'web|{home}|{home}/c.yaml|' ;;
*Destination*) ;;
inspect*) echo '{record}' ;;
version*) echo '["version","28.5.2"]' ;;
*"config -q") {quiet} ;;
*"config --hash *") {hashes} ;;
esac"""
MOUNTS = [
    {"Type": "bind", "Source": "/srv/web", "Destination": "/data"},
    {"Type": "volume", "Name": "films", "Source": "/var/lib/docker/volumes/films/_data"},
]


def engine(
    directory: Path, *, definition: str = "", quiet: str = ":", hashes: str = ":"
) -> DockerFacts:
    """What is said of one container and its project."""
    (directory / "c.yaml").write_text(definition)
    record = [
        *("/web-1", "running", "always", "web", "web", "c.yaml", "False", ""),
        *("/srv/docker/containers/0a/hostname", MOUNTS, [{"PathOnHost": "/dev/ttyUSB0"}]),
        {"80/tcp": [{"HostIp": "192.0.2.5", "HostPort": "80"}, {"HostIp": "::"}], "81/tcp": None},
        *("container:0b", "db:service_healthy:false,log:service_started:true", "5f"),
    ]
    text = ENGINE.format(home=directory, record=json.dumps(record), quiet=quiet, hashes=hashes)
    tool(directory, "systemctl", "exit 0")
    tool(directory, "docker", text)
    facts = asked("docker", "definitions", tools=directory).docker.value
    assert facts is not None
    return facts


def test_container_paths_devices_and_dependencies_are_read(tmp_path: Path) -> None:
    docker = engine(tmp_path)
    (web,) = docker.containers
    assert (docker.home, docker.version, docker.volumes) == (
        "/srv/docker",
        "28.5.2",
        ("films", "plain"),
    )
    assert web.paths == ("/mnt/nas", "/srv/web")
    assert (web.devices, web.addresses) == (("/dev/ttyUSB0",), ("192.0.2.5",))
    assert (web.network_of, web.healthy_first, web.made_of) == ("0b", ("db",), "5f")


UNSET = r'time="2026-01-01" level=warning msg="The \"DB_PASSWORD\" variable is not set. Defaulting"'


def test_variables_without_a_value_and_hashes(tmp_path: Path) -> None:
    hashes = f"echo '{UNSET}' >&2; echo 'the attribute `version` is obsolete' >&2; echo web 5f"
    (found,) = engine(tmp_path, hashes=hashes).definitions
    assert (found.services, found.unset, found.hashes) == (
        ("web",),
        ("DB_PASSWORD",),
        {"web": "5f"},
    )


GONE = "env file /opt/web/app.env not found: stat /opt/web/app.env: no such file or directory"


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("definition", "asked_for"),
    [
        ("    env_file: app.env", True),
        ("    env_file:\n      - there.env\n      - app.env", True),
        ("    env_file:\n      - path: there.env\n        required: false", True),
        ("    env_file:\n      - there.env\n    ports:\n      - 80:80", False),
        ("    env_file: there.env\n", False),
    ],
)
def test_an_environment_file_that_is_gone(tmp_path: Path, definition: str, asked_for: bool) -> None:
    """Only the whole definition tells of it, which is not asked for without need."""
    (tmp_path / "there.env").touch()
    quiet = f"echo '{GONE}' >&2; exit 14"
    (found,) = engine(
        tmp_path, definition=definition, quiet=quiet, hashes="echo web 5f"
    ).definitions
    gone = (("/opt/web/app.env",), None)
    assert (found.missing, found.services) == (gone if asked_for else ((), ("web",)))


def test_what_units_start(tmp_path: Path) -> None:
    units = tmp_path / "units"
    units.mkdir()
    (units / "dns.service").write_text(
        "[Service]\nExecStartPre=-/usr/bin/docker rm -f pihole\n"
        "ExecStart=/usr/bin/docker run --rm \\\n  --name pihole -e PASSWORD=geheim pihole\n"
    )
    (units / "web@.service").write_text(
        "[Service]\nWorkingDirectory=/opt/%i\nExecStart=/usr/bin/docker compose -f c.yaml up -d\n"
    )
    (units / "box.service").write_text("[Service]\nExecStart=/usr/bin/docker start -a box\n")
    (units / "other.service").write_text("[Service]\nExecStart=/usr/bin/true\n")
    (tmp_path / "docker").touch()
    facts = told("starters", tmp_path, usr_bin_docker=tmp_path / "docker", etc_systemd_system=units)
    assert facts.container_starters.value == (
        ContainerStarterUnit(
            file="/etc/systemd/system/box.service", containers=("box",), projects=()
        ),
        ContainerStarterUnit(
            file="/etc/systemd/system/dns.service", containers=("pihole",), projects=()
        ),
        ContainerStarterUnit(
            file="/etc/systemd/system/web@.service",
            containers=(),
            projects=("c.yaml", "/opt/%i"),
        ),
    )


DOCKERD = """
import sys
if "--validate" in sys.argv and {knows}:
    sys.exit("{said}" or None)
sys.exit("Status: unknown flag: --validate\\nSee 'dockerd --help'., Code: 125")
"""


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("knows", "said", "file", "why"),
    [
        (True, "", "{}", ""),
        (True, "hosts: (from flag: [fd://], from file: [x])", "{}", "hosts:"),
        (False, "", '{"log-driver": "local"}', ""),
        (False, "", '{"log-driver": "local",}', "line 1 column 2"),
        (False, "", '{"hosts": ["fd://"]}', "hosts is both an option of its unit and"),
    ],
)
def test_settings_that_docker_refuses(
    tmp_path: Path, *, knows: bool, said: str, file: str, why: str
) -> None:
    """The program is asked as its unit starts it; one before version 23 knows no such question."""
    (tmp_path / "docker").touch()
    (tmp_path / "daemon.json").write_text(file)
    (tmp_path / "dockerd").symlink_to(Path(sys.executable).resolve())
    (tmp_path / "it.py").write_text(DOCKERD.format(knows=knows, said=said))
    words = f"{tmp_path}/it.py -H fd:// --config-file={tmp_path}/daemon.json $OPTS"
    tool(tmp_path, "systemctl", f"echo '{{ argv[]={tmp_path}/dockerd {words} ; start_time=x }}'")
    facts = told("engine_settings", tmp_path, usr_bin_docker=tmp_path / "docker")
    assert facts.docker_config_error.value is not None, facts.docker_config_error.error
    assert why in facts.docker_config_error.value
    assert bool(why) == bool(facts.docker_config_error.value)
    assert "from flag" not in facts.docker_config_error.value


def test_an_owners_script_around_docker_is_never_run(tmp_path: Path) -> None:
    (tmp_path / "docker").touch()
    tool(tmp_path, "dockerd", f"touch {tmp_path}/ran")
    tool(tmp_path, "systemctl", f"echo '{{ argv[]={tmp_path}/dockerd -H fd:// ; }}'")
    facts = told("engine_settings", tmp_path, usr_bin_docker=tmp_path / "docker")
    assert facts.docker_config_error.value == ""
    assert not (tmp_path / "ran").exists()


def test_modules_that_were_built_here(tmp_path: Path) -> None:
    running = os.uname().release
    for release, there in ((running, "updates/dkms/r8125.ko.zst: a/zfs.ko"), ("9.9", "x/zfs.ko:")):
        (tmp_path / "modules" / release / "updates/dkms").mkdir(parents=True)
        (tmp_path / "modules" / release / "modules.dep").write_text(f"{there}\n")
    for name in ("r8125.ko.zst", "not-loaded.ko"):
        (tmp_path / "modules" / running / "updates/dkms" / name).touch()
    (tmp_path / "loaded/r8125").mkdir(parents=True)
    places = {"lib_modules": tmp_path / "modules", "sys_module": tmp_path / "loaded"}
    facts = told("built_modules", tmp_path, var_lib_dkms=tmp_path / "loaded", **places)
    assert facts.kernels_by_needed_module.value == {"r8125": (running,)}


@pytest.mark.parametrize(
    ("table", "probe", "answer"),
    [
        ("rpool / zfs rw\nbpool /boot zfs rw", "echo zfs", "read"),
        ("rpool / zfs rw", "echo 'grub-probe: error: unknown filesystem.' >&2; exit 1", "not read"),
        ("rpool / zfs rw\n/dev/sda2 /boot ext4 rw", "exit 1", "none"),
        ("/dev/sda2 / ext4 rw", "exit 1", "none"),
        ("rpool / zfs rw", "echo 'grub-probe: error: disk not found' >&2; exit 1", None),
    ],
)
def test_whether_grub_reads_the_pool(
    tmp_path: Path, table: str, probe: str, answer: str | None
) -> None:
    (tmp_path / "mounts").write_text(f"{table}\n")
    tool(tmp_path, "grub-probe", probe)
    facts = told(
        "boot_pool",
        tmp_path,
        proc_self_mounts=tmp_path / "mounts",
        boot_grub=tmp_path,
        sys_module_zfs=tmp_path,
    )
    assert facts.grub_zfs_compatibility.value == answer
    assert (
        facts.grub_zfs_compatibility.error is None
        or "disk not found" in facts.grub_zfs_compatibility.error
    )


def test_a_passphrase_of_zfs_stays_on_its_host(tmp_path: Path) -> None:
    script = tmp_path / "rc.local"
    script.write_text(
        "#!/bin/sh\nzfs load-key tank/vault <<<hunter2\necho hunter3|zfs mount -l -a\n"
    )
    script.chmod(0o755)
    acts = asked("acts", etc=tmp_path).boot_commands.value or ()
    said = [(act.program, act.words) for act in acts if act.file == "/etc/rc.local"]
    assert said == [("zfs", ("load-key",)), ("zfs", ("mount", "-l", "-a"))]


@pytest.mark.parametrize(
    ("state", "has_generator", "runs"),
    [
        ("static", True, True),
        ("enabled", False, True),
        ("", False, True),
        ("static", False, False),
        ("not-found", False, False),
        ("masked", True, False),
    ],
)
def test_rc_local_counts_only_if_its_unit_starts_at_boot(tmp_path, state, has_generator, runs):
    tool(tmp_path, "rc.local", "mount /mnt/films")
    tool(tmp_path, "systemctl", f"echo {state}")
    if has_generator:
        tool(tmp_path, "systemd-rc-local-generator", "")
    places = {"etc": tmp_path, "lib/systemd/system-generators": tmp_path}
    commands = asked("acts", tools=tmp_path, **places).boot_commands.value
    assert any(command.file == "/etc/rc.local" for command in commands) is runs


def test_only_removals_of_containers_are_read_from_stop_commands(tmp_path):
    unit = tmp_path / "systemd/system/diary.service"
    unit.parent.mkdir(parents=True)
    unit.write_text(
        "ExecStart=/usr/bin/podman run -e KEY=hunter2 --replace --name diary image\n"
        "ExecStop=/usr/bin/docker compose down\nExecStop=/usr/bin/docker start standby\n"
        "ExecStopPost=-/usr/bin/docker rm -f diary\nExecStopPost=/bin/mount /mnt\n"
    )
    commands = asked("acts", etc=tmp_path).boot_commands.value
    assert [command.words for command in commands if command.file.endswith("diary.service")] == [
        ("run", "--replace", "diary"),
        ("compose", "down"),
        ("rm", "diary"),
    ]


def test_keys_of_networks_stay_on_their_host(tmp_path: Path) -> None:
    script = tmp_path / "rc.local"
    script.write_text(
        "#!/bin/sh\nnmcli device wifi connect home password hunter2\n"
        "nmcli d w connect home pass hunter2\n"
        "nmcli connection add type wifi ssid up wifi-sec.psk hunter2\n"
        "ip macsec add macsec0 tx sa 0 pn 1 on key 00 hunter2\n"
        "ip xfrm state add proto esp spi 1 enc aes hunter2\n"
        "nmcli device connect eno2\nip link set eno3 up\n"
    )
    script.chmod(0o755)
    acts = asked("acts", etc=tmp_path).boot_commands.value or ()
    said = [act.words for act in acts if act.file == "/etc/rc.local"]
    assert said == [("device", "connect", "eno2"), ("link", "set", "eno3", "up")]


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("file", "sign", "counts"),
    [
        ("extra/nvidia/nvidia-uvm.ko.xz", "", True),
        ("weak-updates/zfs/zfs.ko", "", True),
        ("kernel/nvidia-550/nvidia.ko", "holders/nvidia_uvm", True),
        ("kernel/net/bridge/br_netfilter.ko.zst", "refcnt", True),
        ("kernel/drivers/usb/serial/cp210x.ko", "", True),
        ("kernel/net/ipv4/netfilter/ip_tables.ko", "", True),
        ("kernel/net/ipv4/netfilter/ip_tables.ko", "refcnt", False),
        ("zfs/zavl.ko", "holders/zfs", False),
        ("kernel/arch/x86/crypto/crc32-pclmul.ko", "", False),
    ],
)
def test_packaged_modules_in_use(tmp_path: Path, file: str, sign: str, *, counts: bool) -> None:
    """Kernel 98 lacks it, 99 has it built in. Helpers and unused ones may go with any release."""
    running, name = os.uname().release, Path(file).name.partition(".")[0]
    files = {
        f"modules/{running}/modules.dep": f"{file}:",
        "modules/98/modules.dep": f"kernel/x.ko: {file}",
        "modules/99/modules.builtin": f"kernel/{name.replace('-', '_')}.ko",
        f"loaded/{name.replace('-', '_')}/{sign or 'taint'}": "0",
    }
    for path, text in files.items():
        (tmp_path / path).parent.mkdir(parents=True)
        (tmp_path / path).write_text(f"{text}\n")
    places = {"lib_modules": tmp_path / "modules", "sys_module": tmp_path / "loaded"}
    facts = told("built_modules", tmp_path, **places)
    assert facts.kernels_by_needed_module.value == ({name: (running, "99")} if counts else {})


def test_what_containers_mount_from_memory(tmp_path: Path) -> None:
    for name, at in (("early", 1), ("docker.pid", 2), ("file", 3)):
        (tmp_path / name).touch()
        os.utime(tmp_path / name, (at, at))
    (tmp_path / "directory").mkdir()
    kinds = ("early", "file", "directory")
    mounts = [{"Source": f"{tmp_path}/{name}"} for name in (*kinds, "gone")]
    record = json.dumps(["/web", "running", *[""] * 7, mounts], separators=(",", ":"))
    tool(tmp_path, "systemctl", "exit 0")
    tool(tmp_path, "docker", ENGINE.format(home="/x", record=record, quiet=":", hashes=":"))
    docker = asked("docker", "definitions", tools=tmp_path, run=tmp_path).docker.value
    assert docker is not None
    assert docker.volatile == {f"/run/{kind}": kind for kind in kinds}


def test_only_paths_in_memory_leave_a_unit(tmp_path: Path) -> None:
    (tmp_path / "systemd/system").mkdir(parents=True)
    (tmp_path / "systemd/system/a.service").write_text(
        "ExecStart=/bin/a --key hunter2 https://a.test/run/hunter2 --pid=/run/a/pid\n"
    )
    uses = asked("acts", etc=tmp_path).volatile_path_uses.value or ()
    assert [it.paths for it in uses if it.file.endswith("/a.service")] == [("/run/a/pid",)]
    assert "hunter2" not in repr(uses)


def test_a_unit_that_fstab_requires_is_asked_for_by_its_name_alone(tmp_path: Path) -> None:
    options = "x-systemd.requires=vpn.service,nofail,_netdev"
    (tmp_path / "fstab").write_text(f"nas:/a /mnt/a nfs {options} 0 0\n")
    tool(tmp_path, "systemctl", f"printf '%s\\n' \"$@\" >{tmp_path}/arguments")
    asked("units", tools=tmp_path, etc=tmp_path)
    assert "vpn.service" in (tmp_path / "arguments").read_text().split()


def test_options_of_nfs_mounts_are_read_and_logins_stay_on_the_host(tmp_path: Path) -> None:
    common = "LoadState=loaded\nActiveState=inactive\nSubState=dead\nUnitFileState=\n"
    common += "FragmentPath=\nNeedDaemonReload=no\nWantedBy=\nRequiredBy=\nAfter=\n"
    mounts = {
        "a": ("nfs", "vers=3,hard,user"),
        "b": ("cifs", "password=hunter2"),
        "c": ("cifs", "ro,user=me%hunter2"),
        "d": ("ext4", "noatime"),
    }
    (tmp_path / "shown").write_text(
        "\n".join(
            f"Id={name}.mount\n{common}Type={kind}\nOptions={options}\n"
            for name, (kind, options) in mounts.items()
        )
    )
    tool(tmp_path, "systemctl", f"cat {tmp_path}/shown")
    units = asked("units", tools=tmp_path).units.value or ()
    assert [unit.nfs_options for unit in units] == [("vers=3", "hard", "user"), (), (), ()]
    section = next(item for item in SECTIONS if item.name == "units")
    assert "hunter2" not in repr(run(LocalRunner(tmp_path), "here", [section], timeout_s=60))
    tool(tmp_path, "systemctl", "echo no bus >&2; exit 1")
    assert asked("units", tools=tmp_path).units.error == "exit 1: no bus"
