"""Builders of system states before and after an upgrade."""

import json
from ipaddress import ip_address
from types import SimpleNamespace

from blackstart.drivers.base import CommandResult
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.reading.host_reader import HostStateReader

PARTS = ("system", "packages", "modules", "units", "ports", "containers", "files")
NOW = 1_800_000_000
OLD, YOUNG = "2027-01-15 07:00:00", "2027-01-15 07:59:55"


def system(kernel="6.1.0-27-amd64", boot="a", *images):
    return [f"kernel {kernel}", f"boot {boot}", *(f"image {it}" for it in (kernel, *images))]


def unit(name, state="active/running", file="enabled", since=OLD, **more):
    active, _, sub = state.partition("/")
    shown = {"Id": name, "LoadState": "loaded", "ActiveState": active, "SubState": sub or "dead"}
    shown |= {"UnitFileState": file, "ActiveEnterTimestamp": f"Fri {since} UTC", **more}
    return "\n".join(f"{key}={value}" for key, value in shown.items())


def units(*shown, state="running", since=YOUNG):
    manager = f"Now={NOW}\nSystemState={state}\nUserspaceTimestamp=Fri {since} UTC"
    manager += "\nFiles=cron.service wg-quick@.service "
    return {"units": ["\n\n".join([manager, unit("cron.service"), *shown])]}


def port(key, at="0.0.0.0", program="", group="/system.slice/x.service"):
    number, _, protocol = key.partition("/")
    packed = ip_address(at).packed
    words = b"".join(packed[i : i + 4][::-1] for i in range(0, len(packed), 4)).hex().upper()
    state, table = "0A" if protocol == "tcp" else "07", protocol + "6" * (":" in at)
    lines = [f"{table}:   0: {words}:{int(number):04X} {'0' * len(words)}:0000 {state} 0"]
    return {"ports": lines + [f"owner\t{protocol}\t{number}\t{program}\t{group}"] * bool(program)}


def container(name="db", status="running", *, health="", restarts=0, image="a", **more):
    started = f"{more.get('since', OLD).replace(' ', 'T')}.123456789Z"
    labels = [*more.get("compose", ("", "", "", "")), "", ""]
    row = [f"/{name}", "db:16", f"sha256:{image * 64}", status, started, restarts]
    return {"containers": [str(NOW), json.dumps([*row, more.get("rm", False), *labels, health])]}


def modules(*lines, kernel="6.1.0-28-amd64"):
    return {"modules": ["kernel/fs/fuse/fuse.ko.xz", *lines], "system": system(kernel, kernel)}


def loaded(name, path="kernel/drivers/net", *more, users="-", taint=""):
    line = f"loaded {name} 16384 0 {users} Live 0x0000000000000000 {taint}".strip()
    return modules(line, f"{path}/{name}.ko", *more, kernel="6.1.0-27-amd64")


def output(**parts):
    usual = {
        **{name: [] for name in PARTS},
        **units(),
        "system": system(),
        "packages": ["installed web 1"],
        "files": [f"{'a' * 64}  /etc/web.conf"],
    }
    return "".join(
        "\n".join([f"@@system-state begin {name}", *lines, "", f"@@system-state end {name} 0\n"])
        for name, lines in (usual | parts).items()
    )


def read_with(shell) -> HostState:
    """Read a host on which the script's output is ``shell(script)``."""
    runner = SimpleNamespace(run=lambda *_, stdin, **__: CommandResult(0, shell(stdin), ""))
    return HostStateReader(runner, "box", parts=PARTS).read()


def read_state(text: str) -> HostState:
    return read_with(lambda _: text)


def state(**parts) -> HostState:
    return read_state(output(**parts))


WEB, STOPPED, FAILED = (unit("web.service", it) for it in ("active/running", "inactive", "failed"))
