"""What commands never print is never a value: each section on an answer that is not its own."""

import pytest

from blackstart.drivers.sections import ScriptSectionOutput
from blackstart.model.hosts.boot import HostBootFacts
from blackstart.observe.collect.host.boot import SECTIONS, parse_boot_facts
from tests.support.checks.host_boots import answers, saying, well

NAMES = [section.name for section in SECTIONS]
# Any line may stand in these: they are lists of lines or paths.
ANYTHING = {"runtime", "crashes", "oom", "failures", "crypt_keys", "links", "unit_files"}
# And these count only where another source has nothing to say.
SECOND = {"oom_count", "hooks"}


def test_every_boot_section_has_a_source_and_a_unique_name() -> None:
    assert all(section.source for section in SECTIONS)
    assert len(NAMES) == len({*NAMES})


@pytest.mark.extended(keep=3)
@pytest.mark.parametrize("name", sorted({*NAMES} - ANYTHING - SECOND))
@pytest.mark.parametrize("line", ["surprise", "one two three four five six", "{}", "[1]"])
def test_unexpected_section_output_becomes_an_error(name: str, line: str) -> None:
    if (name, line) == ("own_name", "surprise"):
        line = "name\n\n"
    facts = saying(name, *line.split("\n"))
    changed = [
        field
        for field in HostBootFacts.model_fields
        if getattr(facts, field) != getattr(well(), field)
    ]
    assert changed or line == "{}"
    told = [getattr(facts, field) for field in changed]
    for fact in told:
        assert fact.error is not None or name in ("own_name", "device_names"), (name, fact)


@pytest.mark.extended(keep=3)
@pytest.mark.parametrize("name", sorted({*NAMES} - SECOND))
def test_section_timeout_becomes_an_error_in_its_facts(name: str) -> None:
    facts = parse_boot_facts(
        "a1", {**answers(), name: ScriptSectionOutput(error="no answer within 5 s")}
    )
    lost = [
        field
        for field in HostBootFacts.model_fields
        if getattr(facts, field).error == "no answer within 5 s"
    ]
    assert lost
    assert all(getattr(facts, field).value is None for field in lost)


def test_unreadable_kernel_log_is_no_error_in_a_container() -> None:
    inside = answers() | {
        "container": ScriptSectionOutput(lines=("container lxc",)),
        "oom": ScriptSectionOutput(error="exit 1: no kernel messages"),
    }
    assert parse_boot_facts("a1", inside).failure_log_lines.value == ()
    inside["container"] = ScriptSectionOutput(lines=("container ",))
    assert parse_boot_facts("a1", inside).failure_log_lines.error == "exit 1: no kernel messages"


@pytest.mark.parametrize(
    ("count", "lines"),
    [
        (ScriptSectionOutput(lines=("0",)), ()),
        (
            ScriptSectionOutput(lines=("1",)),
            ("out-of-memory kills since boot: 1; the journal no longer names the processes",),
        ),
        (ScriptSectionOutput(lines=("surprise",)), None),
        (ScriptSectionOutput(lines=()), None),
        (ScriptSectionOutput(error="no answer within 5 s"), None),
    ],
)
def test_oom_counter_is_used_when_the_kernel_log_is_lost(
    count: ScriptSectionOutput, lines: tuple[str, ...] | None
) -> None:
    cut = parse_boot_facts(
        "a1", {**answers(), "oom": ScriptSectionOutput(lines=()), "oom_count": count}
    )
    assert cut.failure_log_lines.value == lines
    starved = {
        **answers(),
        "oom": ScriptSectionOutput(lines=("Linux version 6.12",)),
        "oom_count": count,
    }
    assert parse_boot_facts("a1", starved).failure_log_lines.value == (lines or ())
    told = parse_boot_facts("a1", {**answers(), "oom_count": ScriptSectionOutput(lines=("0",))})
    assert told.failure_log_lines == well().failure_log_lines


def test_next_boot_kernel_pin_overrides_the_permanent_pin() -> None:
    files = answers()["files"].lines
    lasting = ("file /etc/kernel/proxmox-boot-pin", "1:6.8.12-15-pve|")
    once = ("file /etc/kernel/next-boot-pin", "1:6.14.11-4-pve|")
    pinned = saying("files", *files, *lasting).kernels.value
    assert pinned is not None
    assert pinned.pinned == "6.8.12-15-pve"
    pinned = saying("files", *files, *lasting, *once).kernels.value
    assert pinned is not None
    assert pinned.pinned == "6.14.11-4-pve"


def test_resolvers_behind_the_systemd_stub_are_reported() -> None:
    files = "\n".join(answers()["files"].lines)
    stub = files.replace(
        "2:nameserver 192.0.2.62|\n3:nameserver 192.0.2.1|", "2:nameserver 127.0.0.53|"
    )
    behind = "file /run/systemd/resolve/resolv.conf\n1:nameserver 192.0.2.7|"
    assert saying("files", *f"{stub}\n{behind}".split("\n")).resolvers.value == ("192.0.2.7",)
