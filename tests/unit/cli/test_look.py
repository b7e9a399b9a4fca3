"""What ``blackstart look`` writes: no owner's names, and checks say of it what they say there."""

from pathlib import Path

import pytest

from blackstart.drivers.sections import ScriptSectionOutput
from blackstart.observe.collect.host.capture import build_pseudonyms, format_capture
from tests.support.checks.host_boots import answers, ask, checks
from tests.support.checks.look_files import Look, _host

HEAD = "what: a host\ncheck: {check}\nright: pass\n"
OWNERS = {
    "a1": "orion",
    "lab.test": "smallville.example",
    "192.0.2.": "192.168.7.",
    "52:54:00:00:00:11": "bc:24:11:aa:bb:cc",
}


def host_of_somebody() -> dict[str, ScriptSectionOutput]:
    """The healthy host, as its owner calls it."""

    def own(line: str) -> str:
        for word, other in OWNERS.items():
            line = line.replace(word, other)
        return line

    return {
        name: ScriptSectionOutput(tuple(map(own, answer.lines)))
        for name, answer in answers().items()
    }


@pytest.fixture(scope="module")
def written(tmp_path_factory: pytest.TempPathFactory) -> Path:
    said = host_of_somebody()
    said["content"] = ScriptSectionOutput(error="no answer within 8 s of orion")
    names = build_pseudonyms(said, ["orion", "lyra"], "smallville.example")
    path = tmp_path_factory.mktemp("look") / "host.look"
    path.write_text(HEAD.format(check="CHECK") + format_capture(said, names))
    return path


def test_anonymised_host_capture_contains_no_identifying_names(written: Path) -> None:
    text = written.read_text()
    assert not [word for word in OWNERS.values() if word in text]
    assert "== content !\nno answer within 8 s of a1\n" in text


def test_every_check_gives_the_same_verdict_on_the_anonymised_capture(written: Path) -> None:
    facts = _host(Look.read(written).parts)
    healthy = _host({"content !": "no answer within 8 s of a1"})
    differing = [
        (name, answer, expected)
        for name in checks()
        if (answer := ask(name, facts).verdict) != (expected := ask(name, healthy).verdict)
    ]
    assert differing == []


@pytest.mark.parametrize(
    ("line", "hidden"),
    [
        ("//lyra/backup /mnt cifs username=eve,password=x1y2z3", "//name2/backup"),
        ("root@smallville.example", "person@lab.test"),
        ("/dev/disk/by-id/ata-WDC_WD40EFRX_WD-WCC4E1234567-part1", "SERIAL1-part1"),
        ("fd12:3456:789a:1::53 fe80::be24:11ff:feaa:bbcc", "2001:db8::1 fe80::2"),
        ("10.1.2.3/24 via 10.1.2.1 and 255.255.255.0", "192.0.2.3/24 via 192.0.2.1 and 255"),
        ("/etc/pve/nodes", "/etc/pve/nodes"),
    ],
)
def test_host_capture_replaces_names_with_pseudonyms_and_removes_passwords(
    line: str, hidden: str
) -> None:
    said = {"own_name": ScriptSectionOutput(("orion",)), "files": ScriptSectionOutput(())}
    names = build_pseudonyms(said, ["lyra", "pve"], "smallville.example")
    shown = names.hide(line)
    assert hidden in shown
    assert "x1y2z3" not in shown


@pytest.mark.parametrize("own", ["pve", "pve.smallville"])
def test_anonymising_keeps_system_paths_like_etc_pve_but_replaces_a_single_label_domain(
    own: str,
) -> None:
    said = {"own_name": ScriptSectionOutput((own,)), "files": ScriptSectionOutput(())}
    names = build_pseudonyms(said, [], "smallville")
    assert names.hide("/etc/pve on nas.smallville") == "/etc/pve on nas.lab.test"
