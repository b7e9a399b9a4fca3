"""Text leaves blackstart only through the functions that mask it."""

import io
import re
from pathlib import Path

import pytest
from rich.table import Table

from blackstart.runtime.permissions import write_private
from blackstart.ui.console import EscapingConsole
from blackstart.ui.output import write_atomically
from blackstart.ui.streams import SanitizedTextStream
from blackstart.ui.web import new_page, paragraph, serialise_page
from tests.support.paths import ROOT

SECRET = "http://shop.test/?auth=zqsecret"
UNMASKED_WRITES = (
    *map(re.escape, (".write_text(", ".write_bytes(", ".writestr(", "json.dump(", "os.write(")),
    r'open\((?:[^()\n]|\([^()\n]*\))*(?<!\w)"[wax]b?\+?"[,)]',
    r"open_memory_file\((?<!def open_memory_file\()",
    r"write_private\(.*(?:\.encode|[A-Z]\.dump_json)\(",
    r"verbatim=True",
    r"with replacing\(",
    r"unfiltered\((?<!_unfiltered\()",
    r"sys\.__std(?:out|err)__",
    r"Console\((?<![\w.]Console\()",
    r"console\.Console\b",
    r"AllureFileLogger\(",
    r"import (?:apprise|smtplib|syslog)|paho.mqtt.client import",
    r"<!doctype",
)
"""The ways to emit text that apply no mask by themselves."""
SEPARATE_PROGRAMS = (
    "practice/rack/",
    "observe/collect/host/",
    "observe/hoststate/agent/",
    "/probe/",
    "canary_writer.py",
    "ipmi/session.py",
    "guest_exec.py",
)
"""These run on hosts or in a child process, and only blackstart reads their output."""
WRITERS = Path(__file__).with_name("writers.txt")


def count_unmasked_writes(source):
    return sum(len(re.findall(pattern, source)) for pattern in UNMASKED_WRITES)


def test_every_direct_writer_is_listed_with_its_reason():
    package = ROOT / "blackstart"
    counts = {
        str(file.relative_to(package)): count_unmasked_writes(file.read_text())
        for file in package.rglob("*.py")
    }
    actual = {
        f"{name} {count}"
        for name, count in counts.items()
        if count and not any(part in name for part in SEPARATE_PROGRAMS)
    }
    listed = {line for line in WRITERS.read_text().splitlines() if line and line[0] != "#"}
    assert actual == listed, "use write_private or write_atomically, or update writers.txt"


@pytest.mark.parametrize("write", [write_private, lambda path, text: write_atomically(text, path)])
def test_files_are_masked(tmp_path, write):
    write(tmp_path / "record.json", f'{{"problem": "{SECRET}"}}\n')
    expected = '{"problem": "http://shop.test/?auth=<secret>"}\n'
    assert (tmp_path / "record.json").read_text() == expected


def test_stream_masks_a_line_that_is_written_in_parts():
    output = io.StringIO()
    stream = SanitizedTextStream(output)
    print("password:", "zqsecret", file=stream)
    print("token:", "zqsecret", end="", file=stream, flush=True)
    assert output.getvalue() == "password: <secret>\ntoken: <secret>"


def test_stream_passes_a_redrawn_line_at_once():
    output = io.StringIO()
    stream = SanitizedTextStream(output, allowed=r"^\r")
    for text in ("collecting", "\rcollecting 1", "\rcollecting 2"):
        stream.write(text)
    assert output.getvalue() == "collecting\rcollecting 1\rcollecting 2"


def test_console_masks_a_cell_before_wrapping_it():
    output, table = io.StringIO(), Table("problem")
    table.add_row("rejected password: zqsecret")
    EscapingConsole(file=output, width=23).print(table)
    assert "<secret>" in output.getvalue()


def test_page_is_masked():
    root, body = new_page("title")
    paragraph(body, SECRET)
    assert "?auth=&lt;secret&gt;</p>" in serialise_page(root)
    assert "--pass: #0b7445" in serialise_page(root)
