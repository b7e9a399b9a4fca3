"""No part of a secret is left where a text is cut."""

import io
import subprocess

import pytest

from blackstart.drivers.guest_shell import _parse_agent_output
from blackstart.drivers.ipmi import driver as ipmi
from blackstart.drivers.maas.api import _summarize_body
from blackstart.drivers.sections import UnexpectedOutputError, parse_yes_no
from blackstart.errors import Rejected, UsageError
from blackstart.loader.document import format_value_for_error
from blackstart.observe.discover.endpoints import parse_ssh_destination
from blackstart.observe.hoststate.agent.behaviour_logs import summarise
from blackstart.observe.hoststate.losses.logs import clean_lines
from blackstart.predict.upgrades.jobs import SHELL
from blackstart.reports.reasons import shorten_reason
from blackstart.runtime.redaction import drop_partial_line, mask, mask_and_shorten, register_secret
from blackstart.verify.automation.message import shorten

SECRET = "zq" * 20
CUTS = {
    "start": mask_and_shorten,
    "end": lambda text: mask_and_shorten(text, keep_end=True),
    "section": lambda text: parse_yes_no((text,), "yes", "no"),
    "guest agent": lambda text: _parse_agent_output("web", text, ""),
    "MAAS": _summarize_body,
    "inventory": lambda text: format_value_for_error(text, ("site",)),
    "argument": lambda text: parse_ssh_destination(text, "--ssh"),
    "notification": lambda text: shorten(text, 150),
    "report": lambda text: shorten_reason(text.replace(" ", ",")),
    "host's log": lambda text: summarise([(0, text, True)], since=0, has_start=True),
}


@pytest.mark.parametrize("cut", CUTS.values(), ids=CUTS)
@pytest.mark.parametrize("form", [SECRET, f"http://me:{'zq' * 19}@nas/"], ids=["declared", "URL"])
def test_secret_is_masked_wherever_the_cut_falls(cut, form):
    register_secret(SECRET)
    for offset in range(0, 1300, 26):
        try:
            shown = str(cut(f"{'- ' * (offset // 2)}{form}{' -' * (650 - offset // 2)}"))
        except (Rejected, UnexpectedOutputError, UsageError) as error:
            shown = str(error)
        assert "zq" not in mask(shown)


def test_shortened_text_is_one_line_of_the_limit():
    assert mask_and_shorten("one\n  two\tthree\n", 7) == "one two"
    assert mask_and_shorten("one\n  two\tthree\n", 9, keep_end=True) == "two three"


def test_value_that_joining_puts_next_to_its_name_is_masked():
    assert mask_and_shorten(f"--password\n{SECRET}", 8, keep_end=True) == "<secret>"


@pytest.mark.parametrize(
    ("text", "without_last", "without_first"),
    [("a\nb\nc", "a\nb\n", "b\nc"), ("a\nb\n", "a\nb\n", "b\n"), ("a", "", ""), ("", "", "")],
)
def test_partial_line_is_dropped(text, without_last, without_first):
    assert drop_partial_line(text) == without_last
    assert drop_partial_line(text, at_start=True) == without_first


def test_truncated_console_ends_with_a_whole_line(monkeypatch):
    monkeypatch.setattr(ipmi, "MOST", 20)
    text = ipmi._read_and_close(io.BytesIO(f"booting\n{SECRET}".encode()))
    assert text == "booting\n[truncated: further output was not kept]\n"


def test_host_script_cuts_a_long_line_between_words():
    script = f"docker() {{ echo {'word ' * 198}{SECRET}; echo next; }}\n{SHELL('logs')}"
    done = subprocess.run(["sh", "-c", script], capture_output=True, text=True, check=True)
    assert done.stdout.splitlines() == ["word " * 198, "next"]


def test_key_is_removed_from_the_last_lines_of_a_log():
    log = ["Zq" * 32, "Zq==", "-----END PRIVATE KEY-----", "0f" * 32]
    lines = clean_lines([f"[ 3.1] shop[7]: {line}" for line in log])
    assert [line.partition(": ")[2] for line in lines] == ["<left out>"] * 2 + log[2:]


@pytest.mark.parametrize("destination", [f"root:{SECRET}@nas", f"ssh://root:{SECRET}@nas"])
def test_password_in_an_ssh_destination_is_not_echoed(destination):
    with pytest.raises(UsageError, match="root:<secret>' is not a user name"):
        parse_ssh_destination(destination, "--ssh")
