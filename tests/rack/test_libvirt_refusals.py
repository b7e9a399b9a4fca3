"""Each way in which libvirt refuses a container is red before a reboot, and the drill agrees.

All domains run when ``verify`` looks. Those without a drift share the host, and come back.
"""

import re
import shlex
from collections.abc import Iterator
from dataclasses import dataclass

import pytest

from blackstart import pace
from blackstart.model.hypervisors.libvirt_guests import LXC
from blackstart.practice.replay.rack_control import inventory_with_changes
from tests.rack.verify_commands import Decided, typed
from tests.support.paths import ROOT
from tests.support.rack.command import on, slowness
from tests.support.rack.drills import DrillRoom

INVENTORY = ROOT / "inventory" / "rack-libvirt.yaml"
HOST, FILES = "kvm1", "/var/lib/extra"
THERE, BACK = "needs_of_domains_are_there", "needs_of_domains_come_back"
DOMAIN = """\
<domain type='lxc'><name>{name}</name><memory unit='MiB'>32</memory>
<os><type>exe</type><init>{init}</init><initarg>-c</initarg>
<initarg>trap exit TERM; /bin/sleep 9d &amp; wait</initarg></os>
<devices>{device}<console type='pty'/></devices></domain>"""
WITHOUT_A_DISK = "sed -i '2i case $1 in x-*) cat >/dev/null; exit ;; esac' /etc/libvirt/hooks/lxc"

pytestmark = [pytest.mark.topology("libvirt"), pytest.mark.usefixtures("pristine_again")]


@dataclass(frozen=True)
class Drift:
    """A domain, commands ``before`` and ``after`` its start, and the check that must name it.

    ``added`` is a device that its definition gets while it runs.
    """

    check: str
    device: str = ""
    before: str = ":"
    after: str = ":"
    added: str = ""
    init: str = "/bin/sh"


def share(path: str) -> str:
    return f"<filesystem type='mount'><source dir='{path}'/><target dir='/opt'/></filesystem>"


def card(kind: str, source: str) -> str:
    return f"<interface type='{kind}'><source {source}/></interface>"


DRIFTS = {
    "x-well": Drift("", share(FILES) + card("bridge", "bridge='br0'")),
    "x-tmpfiles": Drift(
        "",
        share("/run/made"),
        "mkdir -p /run/made /etc/tmpfiles.d; echo 'd /run/made' >/etc/tmpfiles.d/made.conf",
    ),
    "x-autostart": Drift(
        "domains_start_with_their_host", after="v autostart --disable x-autostart"
    ),
    "x-share": Drift("images_are_there", share(f"{FILES}/old"), "mkdir old", "mv old new"),
    "x-init": Drift(THERE, before="cp /bin/sh sh", after="rm sh", init=f"{FILES}/sh"),
    "x-bridge": Drift(THERE, added=card("bridge", "bridge='br9'")),
    "x-direct": Drift(THERE, added=card("direct", "dev='eno9' mode='bridge'")),
    "x-usb": Drift(
        THERE,
        added="<hostdev mode='subsystem' type='usb'><source>"
        "<vendor id='0xfff0'/><product id='0xfff1'/></source></hostdev>",
    ),
    "x-device": Drift(
        THERE,
        added="<hostdev mode='capabilities' type='misc'><source>"
        "<char>/dev/ttyUSB9</char></source></hostdev>",
    ),
    "x-network": Drift(
        "networks_and_pools_start_before_their_domains", added=card("network", "network='lan'")
    ),
    "x-handmade": Drift(BACK, card("bridge", "bridge='br-lab'"), "ip link add br-lab type bridge"),
    "x-tmpfs": Drift(BACK, share("/run/brief"), "mkdir /run/brief"),
    "x-noauto": Drift(
        BACK,
        share(f"{FILES}/mounted/data"),
        f"mkdir -p disk/data mounted; echo '{FILES}/disk {FILES}/mounted none bind,noauto' "
        ">>/etc/fstab; systemctl daemon-reload; mount --bind disk mounted",
    ),
}


def script() -> Iterator[str]:
    """Starts all domains, and then lets them drift: a start returns before its program runs."""
    yield f"set -e; mkdir -p {FILES}; cd {FILES}"
    yield f'v() {{ {LXC.virsh} "$@"; }}'
    for name, drift in DRIFTS.items():
        text = DOMAIN.format(name=name, init=drift.init, device=drift.device)
        yield drift.before
        yield f"echo {shlex.quote(text)} | v 'define /dev/stdin; autostart {name}; start {name}'"
    for name, drift in DRIFTS.items():
        added = f"echo {shlex.quote(drift.added)} | v attach-device {name} /dev/stdin --config"
        yield added if drift.added else drift.after


@pytest.fixture(scope="module")
def foretold(tmp_path_factory: pytest.TempPathFactory) -> Decided:
    on(HOST, WITHOUT_A_DISK)
    on(HOST, "\n".join(script()), timeout=600)
    assert {*on(HOST, f"sync; {LXC.virsh} list --name").split()} >= {*DRIFTS}
    output = tmp_path_factory.mktemp("verify") / "decision.json"
    words = ("--inventory", str(INVENTORY), "--before", f"reboot:{HOST}", "--json", str(output))
    typed("verify", *words)
    return Decided.of(output)


def test_verify_detects_each_libvirt_misconfiguration_before_the_reboot(foretold: Decided) -> None:
    named = {
        (name, check)
        for check, target in foretold.keys("fail")
        for name in re.findall(r"\bx-\w+", foretold.findings[check, target]["problem"])
    }
    assert named == {(name, drift.check) for name, drift in DRIFTS.items() if drift.check}
    assert foretold.decision != "go"


def test_verify_reports_no_problem_for_the_healthy_libvirt_guests(foretold: Decided) -> None:
    for check in (THERE, BACK):
        assert not re.search(r"\b(dns|router|app)1", foretold.findings[check, HOST]["problem"])
    assert ("needs_of_domains_come_in_order", HOST) in foretold.holding()


@pytest.mark.usefixtures("foretold")
def test_reboot_drill_fails_and_reports_exactly_the_guests_that_libvirt_refuses_to_start(
    tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch
) -> None:
    # The rack's timeouts fit three guests on an emulated host, and this one has sixteen.
    monkeypatch.setenv(pace.VARIABLE, f"{3 * slowness():.2f}")
    directory = tmp_path_factory.mktemp("drill")
    # The drill waits for the refused guests until the end of this budget, which is tripled too.
    inventory = inventory_with_changes(INVENTORY, {f"nodes/{HOST}/boot_budget": "2m"}, directory)
    told = DrillRoom(directory, inventory).run("test_node_reboot", HOST)
    assert not told.summary["refused"]
    print(on(HOST, "journalctl -b -u libvirtd -o cat | grep -i autostart || :"))
    refused = {name for name, drift in DRIFTS.items() if drift.check}
    assert {*on(HOST, f"{LXC.virsh} list --inactive --name").split()} == refused
    lost = {item.get("path") for item in told.summary["invariants"] if item["verdict"] == "fail"}
    assert {name for name in DRIFTS if f"hosts/{HOST}/guests/{name}" in lost} == refused
    assert told.summary["verdict"] == "fail"
