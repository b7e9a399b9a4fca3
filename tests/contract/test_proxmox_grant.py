"""One grant is enough: the printed line, typed into bash, held against the vendor's schema."""

import json
import re
import subprocess
from dataclasses import dataclass
from datetime import date
from pathlib import Path
from typing import Any

import pytest

from blackstart.checking.guests import grant_privileges_command
from blackstart.drivers.proxmox.access import TokenPermissions
from blackstart.drivers.proxmox.backups import ProxmoxBackupConfigReader
from blackstart.drivers.proxmox.cluster import ProxmoxClusterReader
from blackstart.drivers.proxmox.driver import examine_token
from blackstart.drivers.proxmox.guests import ProxmoxGuestDriver
from blackstart.drivers.proxmox.survey import survey
from blackstart.drivers.time import SystemClock
from blackstart.model.results.fixes import label_of
from blackstart.model.results.reachability import ConnectivityResult, ConnectivityState
from blackstart.model.site.inventory import Inventory
from blackstart.practice.rack.standins.pve.accounts import ROLES, hashed_token, parse_accounts
from tests.programs import needs
from tests.support.paths import ROOT
from tests.support.vendors.pve_backups import CT, archived
from tests.support.vendors.pve_collection import Asking, client, full, look, node
from tests.support.vendors.pve_responses import needs_captures, replay
from tests.support.vendors.pve_schema import Schema
from tests.support.vendors.pve_site import SiteNode

__all__ = ["client", "node"]

USER, TOKEN, SECRET = "look@pve", "look@pve!one", "5e3a9f10-0000-4000-8000-7c0ffee00003"
AUDITS = f"acl:1:/:{USER},{TOKEN}:PVEAuditor:"
ENOUGH = "has the privileges for verify, drill and rehearse"
Vendor = dict[tuple[str, str], Schema]
CALLS = {
    "role add": ("POST", "/access/roles"),
    "role modify": ("PUT", "/access/roles/{roleid}"),
    "acl modify": ("PUT", "/access/acl"),
    "acl delete": ("PUT", "/access/acl"),
}
# As at a prompt, where `!` is special. `role add` fails for a role that exists, the others for one
# that does not.
PVEUM = """\
set -H -o history
pveum() {
    echo "$*"
    case "$1 $2" in
    "role add") grep -q "^role:$3:" user.cfg && return 255; echo "role:$3:$5:" >>user.cfg ;;
    "role modify") grep -q "^role:$3:" user.cfg && sed -i "s/^role:$3:/&$7,/" user.cfg ;;
    "acl modify") grep -q "^role:${*: -1}:" user.cfg &&
        for who in "$5" "${8:+$7}"; do echo "acl:1:$3:$who:${*: -1}:" >>user.cfg; done ;;
    "acl delete") sed -i "\\|^acl:1:$3:$5:$7:|d" user.cfg ;;
    esac
}
"""


def declared(**guest: Any) -> Inventory:
    web = {"vmid": 100, "kind": "qemu", "node": "pve1", "address": "192.0.2.61", **guest}
    box = {**web, "vmid": 103, "kind": "lxc", "address": "192.0.2.62"}
    return Inventory.model_validate(
        {
            "site": "lab",
            "domain": "lab.test",
            "nodes": {"pve1": {"address": "127.0.0.1", "api": "proxmox"}},
            "guests": {
                "web": {**web, "mac": "bc:24:11:00:00:61"},
                "box": {**box, "mac": "bc:24:11:00:00:62"},
            },
        }
    )


@dataclass
class Owner:
    """Root on the node, with a token that has privilege separation."""

    etc_pve: Path
    api: Asking

    def has(self, *lines: str) -> None:
        with (self.etc_pve / "user.cfg").open("a") as file:
            file.writelines(f"{line}\n" for line in lines)

    def doctor(self, **guest: Any) -> ConnectivityResult:
        (found,) = examine_token(declared(**guest), self.api)
        return found

    def types(self, line: str) -> list[str]:
        """The arguments of each call of pveum."""
        done = subprocess.run(
            ["bash"],
            input=f"HISTFILE=\n{PVEUM}{line}\n".replace("/etc/pve/", ""),
            cwd=self.etc_pve,
            capture_output=True,
            text=True,
            timeout=30,
            check=False,
        )
        assert (done.returncode, done.stderr) == (0, "")
        return done.stdout.splitlines()

    def may(self, path: str, who: str = TOKEN) -> frozenset[str]:
        return parse_accounts((self.etc_pve / "user.cfg").read_text()).privileges(who, path)


@pytest.fixture
def owner(node: SiteNode, client: Any) -> Owner:
    with (node.etc_pve / "priv/token.cfg").open("a") as file:
        file.write(f"{TOKEN} {hashed_token(SECRET)}\n")
    found = Owner(node.etc_pve, client(f"{TOKEN}={SECRET}"))
    found.has(f"token:{TOKEN}:0:1::")
    return found


STATES = {
    "nothing": (),
    "auditor": (AUDITS,),
    "role for the user alone": ("role:Blackstart:VM.Audit:", f"acl:1:/:{USER}:Blackstart:"),
    "one guest alone": (f"acl:1:/vms/100:{USER},{TOKEN}:PVEAuditor:",),
    "deeper entries": (
        AUDITS,
        f"acl:1:/vms:{USER}:PVEAuditor:",
        f"acl:1:/vms/100:{TOKEN}:PVEAuditor:",
        f"acl:1:/storage/local:{USER},{TOKEN}:PVEAuditor:",
    ),
}
BARRED_STATES = {
    "all stores barred": (AUDITS, f"acl:1:/storage:{TOKEN}:NoAccess:"),
    "a guest barred": (
        AUDITS,
        f"acl:1:/vms/100:{USER}:NoAccess:",
        f"acl:1:/vms/100:{USER}:PVEAuditor:",
    ),
}


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("state", STATES)
def test_doctor_asks_once(state: str, owner: Owner) -> None:
    owner.has(*STATES[state])
    before = owner.doctor()
    assert before.state is ConnectivityState.WRONG
    assert "also allows the token to delete" in before.said
    for _ in range(2):
        owner.types(before.fix)
        assert owner.doctor().said == ENOUGH
    assert {"VM.Backup", "VM.PowerMgmt"} <= owner.may("/vms/100")


@pytest.mark.parametrize("state", BARRED_STATES)
def test_no_access_is_removed_only_by_a_separate_decision(state: str, owner: Owner) -> None:
    owner.has(*BARRED_STATES[state])
    fix = owner.doctor().fix
    assert label_of(fix) == "inspect"
    owner.types(fix)
    assert "NoAccess" in (owner.etc_pve / "user.cfg").read_text()
    owner.types(re.search("hidden on purpose: (.*? --roles NoAccess)", fix)[1])
    assert owner.doctor().said == ENOUGH


def test_a_deeper_entry_is_named_and_nobody_else_gains_or_loses(owner: Owner) -> None:
    owner.has(f"acl:1:/:{USER},{TOKEN}:Administrator:", "acl:1:/vms/103:ann@pve:PVEVMUser:")
    owner.has(f"acl:1:/vms/999:{TOKEN}:PVEAuditor:")
    assert owner.doctor().said == ENOUGH
    owner.has(f"acl:1:/storage/local:{TOKEN}:PVEAuditor:")
    found = owner.doctor()
    assert "token lacks Datastore.AllocateSpace on /storage/local (verify, rehearse" in found.said
    owner.types(found.fix)
    assert owner.doctor().said == ENOUGH
    assert owner.may("/storage/local", USER) >= ROLES["Administrator"]
    assert owner.may("/vms/999") == ROLES["PVEAuditor"]


@pytest.mark.parametrize(("member", "is_granted"), [(USER, False), (f"out{USER}", True)])
def test_user_gets_no_role_that_would_replace_those_of_its_group(owner, member, is_granted):
    fix = owner.doctor().fix
    owner.has(f"group:admins:ann@pve,{member}::")
    calls = owner.types(fix)
    assert f"acl modify / --tokens {TOKEN} --roles Blackstart" in calls
    assert (f"acl modify / --users {USER} --roles Blackstart" in calls) is is_granted


def test_power_over_guests_is_needed_only_with_consent(owner: Owner) -> None:
    owner.has("role:Less:VM.Backup,VM.Config.Disk,Datastore.AllocateSpace:", AUDITS)
    owner.has(f"acl:1:/:{USER},{TOKEN}:Less:")
    found = owner.doctor()
    assert found.state is ConnectivityState.REACHED
    assert found.said.startswith(f"{ENOUGH}, except for Datastore.Allocate on /storage")
    assert (
        owner.doctor(may_break={"guest-reboot": {"until": date(2099, 1, 1)}}).state
        is ConnectivityState.WRONG
    )


def test_verify_prints_the_line_of_doctor_for_every_guest_and_store(owner: Owner) -> None:
    owner.has(*STATES["deeper entries"])
    facts = look(owner.api)
    assert len(facts.token_privileges) > 2
    assert {grant_privileges_command(facts, path) for path in facts.token_privileges} == {
        owner.doctor().fix
    }


def test_the_lines_of_the_manual_are_enough(owner: Owner) -> None:
    page = (ROOT / "docs/how-to/proxmox.md").read_text()
    owner.has(f"token:{TOKEN}:0:0::")
    for line in re.findall(r"(?m)^    (pveum (?:role|acl) .*)", page):
        owner.types(line.replace("blackstart@pve", USER))
    assert owner.doctor().said == ENOUGH


def method_of(vendor: Vendor, verb: str, path: str) -> Schema:
    return next(
        method
        for (other, template), method in vendor.items()
        if other == verb and re.fullmatch(re.sub(r"\{\w+\}", "[^/]+", template), f"/{path}")
    )


@needs("zstd")
def test_the_vendor_allows_every_call_with_it(
    owner: Owner, node: SiteNode, client: Any, pve_secrets: Path, vendor: Vendor
) -> None:
    for call in owner.types(owner.doctor().fix):
        known = vendor[CALLS[" ".join(call.split()[:2])]]["parameters"]["properties"]
        assert {*re.findall(r"--(\w+)", call)} <= known.keys()
    has, api = owner.may("/") - {""}, owner.api
    assert has <= vendor["GET", "/access/roles/{roleid}"]["returns"]["properties"].keys()
    backup = archived(node, "lxc", 103, CT)
    (node.store / "snippets").mkdir(exist_ok=True)
    (node.store / "snippets/hook.sh").write_text("true")
    assert look(api).volumes_by_storage == look(full(client, pve_secrets)).volumes_by_storage
    assert ProxmoxBackupConfigReader(api)({"box": ("pve1", backup)})["box"].known
    guests = ProxmoxGuestDriver(api, declared().guests, SystemClock())
    guests.observe()
    guests.has_finished_autostart("pve1", 0.0)
    ProxmoxClusterReader(api).high_availability()
    survey(api)
    calls = {("GET", path) for path, _ in api.asked}
    calls |= {("POST", f"nodes/pve1/{kind}/100/status/reboot") for kind in ("qemu", "lxc")}
    calls |= {("GET", "cluster/tasks"), ("GET", "nodes/pve1/tasks/UPID/status")}
    assert len(calls) > 35
    for verb, path in calls:
        method = method_of(vendor, verb, path)
        rule = method["permissions"]  # without one it is for root alone
        assert method["allowtoken"], path
        if "check" not in rule:
            assert rule["user"] == "all", path
            continue
        kind, _, wanted, *options = rule["check"]
        assert kind == "perm", path
        assert has & {*wanted} if "any" in options else has >= {*wanted}, path


@pytest.mark.parametrize(
    ("release", "own", "refused"),
    [("8.4.1", "VM.Monitor", "VM.GuestAgent"), ("9.2.11", "VM.GuestAgent.Audit", "VM.Monitor")],
)
def test_each_release_gets_only_privileges_that_it_has(
    release: str, own: str, refused: str
) -> None:
    line = TokenPermissions(TOKEN, {}, ()).command(release)
    assert own in line
    assert refused not in line


@needs_captures
def test_recorded_entries_on_guests_get_the_role_too() -> None:
    names = ("200-permissions-noaccess-below", "200-acl-as-auditor")
    granted, entries = (json.loads(replay(name).body)["data"] for name in names)
    rights = TokenPermissions("blackstart@pve!look", granted, tuple(entries))
    assert [need.privileges for need in rights.missing_permissions("9.2.11")] == [("VM.PowerMgmt",)]
    line = rights.command("9.2.11")
    assert re.findall(r"acl modify (\S+)", line) == ["/", "/vms/100", "/vms/101", "/vms/200"]
    assert "NoAccess" not in line
