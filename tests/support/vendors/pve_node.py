"""An auditor's token and a Corosync configuration for the Proxmox VE stand-in."""

from blackstart.practice.rack.standins.pve.accounts import hashed_token
from tests.support.vendors.pve_client import Api
from tests.support.vendors.pve_site import SiteNode

COROSYNC = """\
nodelist {
  node {
    name: pve1
    nodeid: 1
    quorum_votes: 2
    ring0_addr: 127.0.0.1
  }
  node {
    name: pve2
    nodeid: 2
    ring0_addr: 127.0.0.2
  }
}
totem {
  cluster_name: lab
}
"""
AUDITOR = "look@pve!audit"
AUDITOR_SECRET = "5e3a9f10-0000-4000-8000-7c0ffee00002"


def auditor(site: SiteNode, api: Api, *rules: str) -> Api:
    """The API with a token that is an auditor, and what ``rules`` (PATH:ROLE) add."""
    lines = ["user:look@pve:1:0::::::", f"token:{AUDITOR}:0:0::", "acl:1:/:look@pve:PVEAuditor:"]
    lines += [
        f"acl:1:{path}:look@pve:{role}:" for path, _, role in (r.partition(":") for r in rules)
    ]
    lines.append("role:Look:Datastore.Audit,VM.Audit,VM.Config.Disk,VM.Backup:")
    users = site.etc_pve / "user.cfg"
    users.write_text(users.read_text() + "\n".join(lines) + "\n")
    tokens = site.etc_pve / "priv/token.cfg"
    tokens.write_text(f"{tokens.read_text()}{AUDITOR} {hashed_token(AUDITOR_SECRET)}\n")
    return api.with_token(f"{AUDITOR}={AUDITOR_SECRET}")
