"""``verify`` on a recorded hypervisor that mounts a share of its own guest."""

import pytest

from tests.support.sites import editable_site
from tests.support.sites.editable_site import Lab, verify

pytestmark = pytest.mark.extended


@pytest.mark.parametrize(
    ("options", "blockers"), [(",nofail", set()), ("", {"boot_does_not_wait_for_itself"})]
)
def test_hypervisor_must_not_wait_for_its_nas_guest(
    tmp_path, monkeypatch, pytester, options, blockers
):
    monkeypatch.setattr(editable_site, "FILES", ("boot_order", "mounts"))
    lab = Lab("proxmox-9-zfs", tmp_path, monkeypatch)
    share = f"{lab.document['guests']['web']['address']}:/srv/media /mnt/media nfs4 rw,vers=4.2"
    lab.append("pve1", f"== file /etc/fstab +\n{share}{options} 0 0\n== mounted +\n{share} 0 0")
    lab.reload()
    lab.document["guests"]["web"]["role"] = "nas"
    lab.document["mounts"] = {"media": {**editable_site.MEDIA, "server": "web"}}
    decision = verify(pytester, lab.document, "pve1")
    assert {finding.check for finding in decision.blockers} == blockers
    assert not decision.unseen
