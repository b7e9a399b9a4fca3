"""A cause blocks once: together with the check that predicted it, and not after its repair."""

from datetime import UTC, datetime

from blackstart.observe.hoststate.assessment import assess
from blackstart.verify.verification.losses import without_repairs
from blackstart.verify.verification.stored_states import HostStateSnapshot, PreRebootBaseline
from tests.support.states.host_states import rules, state
from tests.support.verify.scripted_host import ENABLED, NGINX


def test_after_reboot_has_one_blocker_for_a_predicted_loss(home):
    home.disabled.add(NGINX)
    home.run("verify --before reboot:nas")
    home.reboot()
    output = home.run("verify --after reboot").output
    (blocker,) = (line for line in output.splitlines() if line.startswith("blocker"))
    assert f"the check {ENABLED} had failed" in blocker
    assert f"fix: systemctl enable --now {NGINX}\n" in output


def test_port_that_a_repair_has_reopened_is_no_loss_of_the_next_boot():
    blocked, repaired = (
        state(**rules("-A INPUT -p tcp -m tcp --dport 80 -j DROP")),
        state(**rules()),
    )
    result = assess("nas", blocked, repaired)
    snapshot = HostStateSnapshot(at=datetime.now(UTC), boot_id="0", state=repaired)
    for port, losses in ((80, 0), (81, 1)):
        older = PreRebootBaseline(snapshot=snapshot, missing=(f"firewall/{port}/tcp",))
        assert len(without_repairs(result, [older]).losses) == losses
