"""The time limits after which a twin counts as stuck, and the excuses that apply at each."""

from dataclasses import replace

import pytest

from blackstart.copies.twin import judge
from blackstart.copies.twin.console import StuckBootState
from blackstart.copies.twin.judge import (
    AT_PROMPT_S,
    CALM_S,
    DEAD_END_S,
    IDLE_AT_PROMPT_S,
    IDLE_S,
    LOADER_SILENCE_S,
    STALLED_S,
    STILL_STARTING,
    NoLoginTwinObservation,
    OmittedVmDevices,
    PreLoginObservation,
)
from blackstart.copies.twin.loss import (
    BOOTS,
    DATA,
    LOGIN,
    NETWORK,
    NO_NAS,
    PORTS,
    SLOW,
    UNITS,
    TwinRegression,
)
from blackstart.observe.hoststate.changes import RecoveryPendingReason, StateRegression

PANIC = StuckBootState("", "panic")
NO_KERNEL = {"has_kernel": False}
NO_ADDRESS = {"has_address": False}
CLOSED = {"missing": ["port 80"]}


def host(**seen):
    return judge.classify_boot(PreLoginObservation("192.0.2.10", 22, "eth0", **seen))


def guest(omitted=(), **seen):
    return judge.classify_appliance(
        NoLoginTwinObservation(**seen), OmittedVmDevices(**dict.fromkeys(omitted, True))
    )


@pytest.mark.parametrize(
    ("classify", "seen", "timer", "limit_s"),
    [
        (host, {"dead_end": PANIC}, "silent_s", DEAD_END_S),
        (host, NO_KERNEL, "silent_s", LOADER_SILENCE_S),
        (host, NO_KERNEL | {"kvm": False}, "silent_s", IDLE_S),
        (host, {}, "idle_s", IDLE_S),
        (host, {"prompt_s": 0}, "idle_s", IDLE_AT_PROMPT_S),
        (host, {"calm_s": CALM_S + 1}, "prompt_s", AT_PROMPT_S),
        (host, {"has_sent_frames": False}, "silent_s", 2 * IDLE_S),
        (guest, {"dead_end": PANIC}, "silent_s", DEAD_END_S),
        (guest, NO_KERNEL | {"dead_end": PANIC}, "silent_s", DEAD_END_S),
        (guest, NO_KERNEL | {"in_boot_sector": True}, "silent_s", 2 * DEAD_END_S),
        (guest, NO_KERNEL, "silent_s", LOADER_SILENCE_S),
        (guest, NO_KERNEL | {"kvm": False}, "silent_s", IDLE_S),
        (guest, {"passphrase": "Unlock"}, "silent_s", IDLE_AT_PROMPT_S),
        (guest, CLOSED, "idle_s", IDLE_S),
        (guest, CLOSED | {"has_answered": True}, "idle_s", IDLE_AT_PROMPT_S),
    ],
)
def test_stalled_twin_boot_fails_only_after_the_timeout_for_its_boot_stage(
    classify, seen, timer, limit_s
):
    at_limit, later = (classify(**seen, **{timer: it}) for it in (limit_s, limit_s + 0.5))
    assert (at_limit, later.lack, later.final) == (None, None, True)


@pytest.mark.parametrize(
    ("classify", "seen"),
    [(host, {}), (guest, {}), (guest, NO_KERNEL | {"has_loader": False})],
)
def test_silent_console_alone_does_not_fail_a_twin(classify, seen):
    assert classify(**seen, silent_s=9 * IDLE_S) is None


IDLE = {"idle_s": IDLE_S + 1}
STUCK = {"silent_s": 3 * IDLE_S}
NO_DISK = StuckBootState("", "no disk", finds_no_disk=True)


@pytest.mark.parametrize(
    ("seen", "check", "excuse"),
    [
        ({"prompt_s": AT_PROMPT_S + 1, "calm_s": CALM_S}, LOGIN, "too slow"),
        ({"prompt_s": AT_PROMPT_S + 1} | IDLE, LOGIN, None),
        (STUCK | {"dead_end": PANIC, "generic_kernel": True}, BOOTS, None),
        (STUCK | {"dead_end": PANIC, "missing_controllers": ["a"]}, BOOTS, None),
        (STUCK | {"dead_end": NO_DISK}, BOOTS, None),
        (IDLE | NO_ADDRESS, NETWORK, None),
        (IDLE | NO_ADDRESS | {"has_sent_frames": False}, BOOTS, None),
        (IDLE | NO_ADDRESS | {"has_sent_frames": False, "prompt_s": 1}, NETWORK, None),
    ],
)
def test_stuck_host_boot_is_unproven_only_if_a_twin_limitation_could_cause_it(seen, check, excuse):
    loss = host(**seen)
    assert loss.check == check
    assert excuse in loss.lack.reason if excuse else loss.lack is None


STOPPED = {"stopped": "halts"}
PASSPHRASE = STUCK | {"passphrase": "Unlock"}


@pytest.mark.parametrize(
    ("omitted", "seen", "text", "excuse"),
    [
        ((), STOPPED | {"dead_end": PANIC}, "panic", None),
        ((), STOPPED | NO_KERNEL | {"dead_end": PANIC}, "panic", None),
        (["boot_medium"], STOPPED | NO_KERNEL, "before a kernel", "boots from"),
        (["tpm"], STUCK | NO_KERNEL, "hangs", "TPM"),
        (["tpm"], STOPPED, "halts", "TPM"),
        (["shares"], STOPPED, "halts", "shared directories"),
        (["tpm"], PASSPHRASE, "passphrase", "TPM"),
        ((), PASSPHRASE | {"dropped": ["a", "b", "c", "d"]}, "passphrase", "a, b, c and 1 more"),
        (["pci"], IDLE | {"missing_address": "192.0.2.20"}, "does not come up", "PCI"),
        ((), IDLE | {"missing": ["a", "b", "c", "d"]}, "a, b, c and 1 more", None),
        ((), NO_KERNEL | {"timed_out": True}, "no kernel", "too slow"),
        ((), CLOSED | {"prompt_s": AT_PROMPT_S + 1}, "port 80", "too slow"),
    ],
)
def test_stuck_guest_boot_is_unproven_only_if_a_twin_limitation_could_cause_it(
    omitted, seen, text, excuse
):
    loss = guest(omitted, **seen)
    assert text in loss.text
    assert excuse in loss.lack.reason if excuse else loss.lack is None


def test_busy_guest_at_a_login_prompt_with_a_closed_port_is_not_failed_before_the_timeout():
    assert guest(**CLOSED, prompt_s=AT_PROMPT_S) is None


def loss_of(part, check=PORTS, before="", **fields):
    return TwinRegression(
        check, "a", "", problem=StateRegression(part=part, text="", before=before), **fields
    )


@pytest.mark.parametrize(
    ("loss", "may_be_late", "may_warm_up"),
    [
        (TwinRegression(PORTS, "a", ""), True, False),
        (TwinRegression(UNITS, "a", ""), False, False),
        (loss_of("ports", before="listens"), True, False),
        (loss_of("answers"), True, True),
        (loss_of("answers", final=True), False, False),
        (loss_of("guests", lack=NO_NAS), False, False),
        (loss_of("workloads", lack=NO_NAS), False, True),
        (loss_of("databases", DATA), True, False),
        (loss_of("firewall", before="open"), False, False),
    ],
)
def test_twin_allows_extra_time_only_for_a_service_that_may_still_start(
    loss, may_be_late, may_warm_up
):
    assert (judge.may_be_late(loss), judge.may_warm_up(loss)) == (may_be_late, may_warm_up)


@pytest.mark.parametrize(
    ("loss", "slow", "lack"),
    [
        (TwinRegression(PORTS, "a", ""), False, None),
        (TwinRegression(PORTS, "a", ""), True, SLOW),
        (TwinRegression(UNITS, "a", ""), True, None),
        (TwinRegression(UNITS, "a", "", pending=True), False, STILL_STARTING),
        (TwinRegression(UNITS, "a", "", pending=True, lack=NO_NAS), False, NO_NAS),
    ],
)
def test_unit_still_starting_or_port_closed_in_a_slow_twin_is_unproven_at_the_timeout(
    loss, slow, lack
):
    assert judge.excuse_late(loss, slow=slow).lack is lack


WARMING, FAILED = loss_of("answers"), TwinRegression(UNITS, "a", "")
STARTING = replace(FAILED, pending=True)


@pytest.mark.parametrize(
    ("loss", "status"),
    [
        (STARTING, RecoveryPendingReason.STARTING),
        (WARMING, RecoveryPendingReason.MISSING),
        (replace(FAILED, final=False), RecoveryPendingReason.MISSING),
        (replace(FAILED, final=True), RecoveryPendingReason.FINAL),
        (replace(FAILED, final=True, looping=True), RecoveryPendingReason.MISSING),
        (replace(FAILED, final=False, lack=SLOW), RecoveryPendingReason.FINAL),
    ],
)
def test_twin_regression_is_classified_as_final_only_if_waiting_cannot_resolve_it(loss, status):
    assert judge.status_of(loss) is status


def test_same_unit_on_the_host_and_in_a_container_is_awaited_under_separate_keys():
    on_host = replace(FAILED, problem=StateRegression(part="units", text="", subject="a"))
    in_container = replace(on_host, subject="200/a")
    assert judge.item_of(on_host) == on_host.problem.key
    assert len({*map(judge.item_of, (on_host, in_container, TwinRegression(UNITS, "b", "")))}) == 3


A, B, SPOILT = {"a": FAILED}, {"b": FAILED}, {"a": replace(FAILED, lack=SLOW)}


@pytest.mark.parametrize(
    ("boots", "known", "expected"),
    [
        ([A], ["a"], False),
        ([A | B], ["a"], True),
        ([SPOILT, A], [], True),
        ([SPOILT, A], ["a"], False),
        ([A, SPOILT], [], False),
        ([A, SPOILT, A], [], False),
        ([A, A, SPOILT, A], [], False),
    ],
)
def test_twin_is_booted_again_when_the_last_boot_shows_an_unconfirmed_failure(
    boots, known, expected
):
    assert judge.needs_another_boot(boots, known) is expected


@pytest.mark.parametrize(
    ("boots", "failures"),
    [([A], []), ([A, {}, A], []), ([{}, A, A], ["a"]), ([{}, A, B], ["b"]), ([A, {}, B], [])],
)
def test_failure_is_confirmed_only_if_the_last_two_twin_boots_both_fail(boots, failures):
    assert [key for key, it in judge.confirm(boots).items() if it.lack is None] == failures


@pytest.mark.parametrize(
    ("loss", "expected"),
    [
        (replace(FAILED, cause="syntax error"), False),
        (replace(FAILED, fix="systemctl enable a"), False),
        (FAILED, True),  # as with an Incus that has never been shut down cleanly
        (replace(FAILED, cause="stale pid file"), True),
        (replace(FAILED, cause="no route to host", lack=NO_NAS), True),
        (replace(FAILED, cause="syntax error", check=BOOTS), True),
    ],
)
def test_twin_skips_the_clean_reboot_if_a_failure_after_a_power_cut_has_a_known_unrelated_cause(
    loss, expected
):
    assert judge.needs_clean_reboot([loss]) is expected


@pytest.mark.parametrize("power_cut", [FAILED, replace(FAILED, lack=NO_NAS)])
def test_twin_reports_the_power_cut_result_of_a_service_that_is_unproven_after_a_clean_reboot(
    power_cut,
):
    reboot = replace(FAILED, lack=SLOW)
    assert judge.judge_trial([power_cut], [reboot], logged_in=True) == [power_cut]


def test_failure_that_a_later_twin_boot_does_not_repeat_is_kept_as_unproven():
    assert [(key, it.lack) for key, it in judge.confirm([SPOILT, B, {}]).items()] == [
        ("b", judge.ONCE)
    ]


@pytest.mark.parametrize(
    ("boot", "waited_s", "following", "following_waited_s", "is_excused"),
    [
        (A, STALLED_S, {}, STALLED_S / 2, True),
        (A, STALLED_S - 1, {}, 0, False),
        (A, STALLED_S, {}, STALLED_S / 2 + 1, False),
        (A, STALLED_S, A, 0, False),
        (SPOILT, STALLED_S, {}, 0, False),
    ],
)
def test_failure_in_a_boot_with_stalled_disks_is_a_warning_only_if_a_much_faster_boot_passes(
    boot, waited_s, following, following_waited_s, is_excused
):
    excused = judge.excuse_stalled_boot(boot, waited_s, following, following_waited_s)
    assert [loss.lack.minor for loss in excused.values()] == ([True] if is_excused else [])
