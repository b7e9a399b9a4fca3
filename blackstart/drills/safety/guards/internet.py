"""The parts of the guards ``own-path``, ``redundancy`` and ``open-writes`` for a lost internet."""

from blackstart.drills.safety.guards.base import (
    GuardResult,
    SafetyGuardApproval,
    SafetyGuardContext,
)
from blackstart.linux.networks import is_address
from blackstart.model.faults.internet_cut import InternetCut
from blackstart.model.values.text import join_first
lazy from blackstart.drills.faults.internet.network import find_internet_path

MAX_LISTED = 8


def refuse_tunnelled_login(request: SafetyGuardContext) -> str | None:
    """Refuse a cut that would end blackstart's own login."""
    cut = request.plan.internet_cut
    if cut is None or not cut.login_problem:
        return None
    return f"{cut.login_problem}, which may need the internet; run blackstart inside the site"


def refuse_remote_members(request: SafetyGuardContext) -> str | None:
    """Refuse a cut that would separate the target from a member of one of its clusters."""
    cut, target = request.plan.internet_cut, request.plan.target
    if cut is None:
        return None
    for cluster in request.clusters:
        others = [member for member in cluster.members if member.host != target]
        for member in others if len(others) < len(cluster.members) else ():
            paths = (_path_to(request, cut, address) for address in member.addresses)
            if path := next(filter(None, paths), None):
                return (
                    f"{target} reaches {member.machine}, a member of {cluster.title}, {path}, so "
                    "the cut would split that cluster; drill a host that is not a member"
                )
    return None


def _path_to(request: SafetyGuardContext, cut: InternetCut, peer: str) -> str | None:
    site, target = request.site, request.plan.target
    if site.inventory.ssh_of(target) is not None:
        return find_internet_path(site.runner, target, cut, peer)
    return f"at the public address {peer}" if is_address(peer) and not cut.allows(peer) else None


def refuse_remote_writes(request: SafetyGuardContext, cut: InternetCut) -> GuardResult:
    """Refuse a cut while a file is open for writing on a mount outside the site."""
    target = request.plan.target
    if cut.remote_writes:
        writes = join_first(cut.remote_writes, MAX_LISTED)
        return (
            f"the cut could destroy data: on {target}, {writes}. Stop these writers first, or "
            "accept the risk with --waive open-writes=REASON"
        )
    if request.site.inventory.ssh_of(target) is None:
        text = f"not checked: the mounts of {target}, which has no login"
        return SafetyGuardApproval(text, is_unproven=True)
    text = f"{target} writes to no mount outside the site"
    return SafetyGuardApproval(text)
