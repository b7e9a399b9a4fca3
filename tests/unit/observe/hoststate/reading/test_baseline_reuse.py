"""A later read replaces a baseline only if the baseline's two reads still describe it."""

import pytest

from blackstart.model.values.observed import Observed
from blackstart.observe.hoststate.comparing.compare import compare
from blackstart.observe.hoststate.reading.baseline_reuse import renew_baseline
from tests.support.states.behaviour_states import APP, connected, holding, host, service
from tests.support.states.host_states import answer, page


def app(boot_id="first", parts=(), **fields):
    return host({APP: service(**fields)}, boot_id, **dict(parts))


@pytest.mark.parametrize(
    "latest",
    [
        app(boot_id="second"),
        app(age=5),
        app(processes={"app": {"id": 7}}),
        app(**holding("/srv/new")),
        host({APP: service(), "new.service": service()}),
        app().model_copy(update={"failures": {"the databases": "timed out"}}),
        app().model_copy(update={"routes": Observed(source="ip", error="timed out")}),
        app().model_copy(update={"guest_states": {"guest": app()}}),
    ],
    ids=[
        "rebooted",
        "service restarted",
        "process replaced",
        "new file",
        "new service",
        "item unread",
        "part unread",
        "new guest",
    ],
)
def test_baseline_is_not_renewed_after_a_change(latest):
    assert renew_baseline(app(), app()) is not None
    assert renew_baseline(app(), latest) is None


def test_baseline_is_not_renewed_if_a_service_inside_a_guest_restarted():
    def hypervisor(guest):
        return app().model_copy(update={"guest_states": {"guest": guest}})

    assert renew_baseline(hypervisor(app()), hypervisor(app())) is not None
    assert renew_baseline(hypervisor(app()), hypervisor(app(age=5))) is None


def test_renewed_baseline_keeps_what_only_two_reads_can_show():
    baseline = app(**connected(is_busy=True), **holding("/tmp/job", id=1, is_fleeting=True))
    edited = Observed(source="find", value=("/etc/app.conf",))
    baseline = baseline.model_copy(update={"edited": edited, "varying": ("answers/clock",)})
    latest = app(**connected(segments=999), **holding("/tmp/job", id=2))

    renewed = renew_baseline(baseline, latest)

    (connection,) = renewed.behaviour.value.services[APP].connections.values()
    assert (connection.is_busy, connection.segments) == (True, 999)
    assert renewed.behaviour.value.services[APP].files["/tmp/job"].is_fleeting
    assert (renewed.edited, renewed.varying) == (edited, ("answers/clock",))


def test_renewed_baseline_still_lists_the_gaps_and_finds_a_loss():
    baseline = app(parts=page()).model_copy(update={"gaps": {f"{APP}: port 7/tcp": "unknown"}})

    renewed = renew_baseline(baseline, app(parts=page()))

    changes = compare(renewed, app(parts=page(502)))
    assert changes.uncompared == compare(baseline, baseline).uncompared != ()
    assert [problem.part for problem in changes.lost] == ["answers"]


def test_renewed_baseline_keeps_a_request_that_is_not_repeated():
    baseline = app(parts=answer(error="timed out"))
    assert renew_baseline(baseline, app(parts={"answers": {}})).answers == baseline.answers
