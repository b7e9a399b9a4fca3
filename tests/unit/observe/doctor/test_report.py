"""``doctor`` prints each cause once, however many endpoints it affects."""

from contextlib import closing

from rich.console import Console

from blackstart.drivers.endpoint_results import misconfigured_result
from blackstart.drivers.ssh.connection import SshTarget
from blackstart.drivers.ssh.runner import SshRunner
from blackstart.observe.doctor.report import print_results
from blackstart.observe.doctor.run import check_all_endpoints
from tests.support.sites.doctor_site import contacts, declared

ADDRESSES = {"pve1": "127.0.0.1", "pve2": "127.0.0.2", "pve12": "127.0.0.12"}
SITE = declared(
    nodes={name: {"address": address, "role": "host"} for name, address in ADDRESSES.items()},
    proxmox=None,
    ssh={"user": "root"},
)


def printed(results):
    console = Console(record=True, width=400)
    print_results(console, SITE, results, "lab.yaml")
    return console.export_text()


def test_a_missing_known_hosts_file_is_reported_once(tmp_path):
    targets = {
        name: SshTarget(address=it, port=1, user="root", key=None, known_hosts=tmp_path / "none")
        for name, it in ADDRESSES.items()
    }
    with closing(SshRunner(targets)) as runner:
        results = check_all_endpoints(contacts(SITE, runner))
    text = printed(results)
    assert text.count("known_hosts file") == text.count("ssh-keyscan") == 1
    assert "the same applies to: ssh pve2, ssh pve12" in text
    assert "3 wrong or refused" in text


def test_different_causes_and_fixes_are_all_printed():
    text = printed(
        [
            misconfigured_result("ssh pve1", "pve1: key refused", "ssh-copy-id root@127.0.0.1"),
            misconfigured_result("api pve1", "pve1: key refused", "another fix"),
            misconfigured_result("ssh pve2", "pve2: host key changed", "compare the keys"),
        ]
    )
    assert text.count("key refused") == 1
    for expected in ("ssh-copy-id root@127.0.0.1", "another fix", "host key changed", "compare"):
        assert expected in text
