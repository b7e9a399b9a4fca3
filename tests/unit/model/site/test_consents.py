"""A consent is rejected if its fault could never be injected into its target."""

import pytest

from blackstart.model.site.consents import RULES, could_consent
from blackstart.model.site.inventory import NfsMount, Node
from tests.support.common.matchers import Ending
from tests.support.sites.inventories import small_site

SHARE = {"host": "a", "server": "a"}
SMB_SHARE = SHARE | {"protocol": "smb"}


@pytest.mark.parametrize(
    ("kind", "fault", "body", "rest", "problem"),
    [
        ("nodes", "reboot", {}, {}, None),
        ("guests", "reboot", {}, {}, "reboot applies to a node, but 'a' is a guest"),
        ("guests", "power-cut", {}, {}, "applies to a node..."),
        ("nodes", "power-cut", {}, {}, "declares neither"),
        ("nodes", "power-cut", {"power_switch": {}}, {}, None),
        ("nodes", "nas-block", {}, {"mounts": {"m": SHARE}}, None),
        ("nodes", "nas-block", {}, {"mounts": {"m": SMB_SHARE}}, "SMB, which this does not allow"),
        ("nodes", "nas-stale", {}, {"mounts": {"m": SMB_SHARE}}, "is declared"),
        ("nodes", "nas-block", {}, {"mounts": {"m": {"server": "b"}}}, "no declared mount"),
        ("nodes", "nas-block", {"role": "nas"}, {}, None),
    ],
)
def test_consent_to_a_fault_that_does_not_fit_its_target_is_one_problem(
    kind, fault, body, rest, problem
):
    first = {"first": {"may_break": {"reboot": {}}}}
    document = {"nodes": first} | rest
    document[kind] = document.get(kind, {}) | {"a": body | {"may_break": {fault: {}}}}
    found = [it for rule in RULES for it in rule(document)]
    assert [(it.path, it.what) for it in found] == (
        [((kind, "a", "may_break", fault), Ending(problem))] if problem else []
    )


@pytest.mark.parametrize(
    ("share", "protocols", "remedies"),
    [
        (SMB_SHARE, ["smb"], []),
        (SHARE, ["nfs", "smb"], []),
        (SMB_SHARE, ["nfs"], ["write `protocols: [smb]` in this consent"]),
        (SHARE, ["smb"], ["write `protocols: [nfs]` in this consent"]),
    ],
)
def test_nas_consent_must_allow_a_protocol_that_a_mount_uses(share, protocols, remedies):
    node = {"may_break": {"nas-stop": {"protocols": protocols}}}
    document = {"nodes": {"a": node}, "mounts": {"m": share}}
    assert [problem.remedy for rule in RULES for problem in rule(document)] == remedies


@pytest.mark.parametrize(
    ("name", "fault", "expected"),
    [
        ("a1", "reboot", True),
        ("box", "reboot", False),
        ("a1", "unknown", False),
        ("a1", "power-cut", True),
        ("nas", "power-cut", False),
        ("nas", "nas-block", True),
        ("a1", "nas-block", False),
        ("box", "lease-renewal", True),
        ("k1", "lease-renewal", False),
    ],
)
def test_host_could_consent_only_if_it_has_what_the_fault_needs(name, fault, expected):
    nas = Node(address="10.0.0.9", role="nas")
    share = NfsMount(host="box", server="nas", path="/mnt", export="/a")
    update = {"nodes": small_site().nodes | {"nas": nas}, "mounts": {"m": share}}
    assert could_consent(small_site().model_copy(update=update), name, fault) is expected


@pytest.mark.parametrize(
    ("fault", "reboot_command", "expected"),
    [
        ("reboot", None, False),
        ("reboot", {"run": "reboot-router"}, True),
        ("cpu-load", None, False),
    ],
)
def test_node_without_a_login_could_consent_only_to_its_reboot_command(
    fault, reboot_command, expected
):
    router = Node(address="10.0.0.1", ssh="none", reboot_command=reboot_command)
    site = small_site().model_copy(update={"nodes": small_site().nodes | {"router": router}})
    assert could_consent(site, "router", fault) is expected
