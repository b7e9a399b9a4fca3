"""Allure's page is changed only where it is as expected, and refused where it is not."""

from base64 import b64encode
from gzip import compress
from pathlib import Path

import pytest

from blackstart.reports.drill.allure import patch_allure_page
from blackstart.reports.drill.allure_program import ReportGenerationError

PROGRAM = b64encode(compress(b"wait(globalThis.allureReportDataReady)")).decode()
TRACKER = """
<script async src="https://www.googletagmanager.com/gtag/js?id=G-1"></script>
<script>function gtag(){dataLayer.push(arguments);} gtag('config', 'G-1');</script>
"""
DATA = """<script async>window.allureReportDataReady = false;
window.allureReportData = window.allureReportData || {};</script>
<script defer>d("a.json", "Z3RhZygp")</script>"""
WHOLE = f"""<html><head><meta charset="utf-8"></head><body>
<script type="application/json">{{"app.js":"{PROGRAM}"}}</script>{TRACKER}{DATA}</body></html>"""


def adapted(tmp_path: Path, text: str, *, single_file: bool = True) -> str:
    page = tmp_path / "index.html"
    page.write_text(text)
    patch_allure_page(page, single_file=single_file)
    return page.read_text()


def test_single_file_allure_page_defines_its_data_first_and_has_no_analytics_script(
    tmp_path: Path,
) -> None:
    text = adapted(tmp_path, WHOLE)
    assert text.index("window.allureReportData = {}") < text.index(PROGRAM)
    assert "googletagmanager" not in text
    assert "gtag(" not in text
    assert DATA in text


def test_multi_file_allure_page_has_no_inline_data_and_no_analytics_script(tmp_path: Path) -> None:
    text = adapted(tmp_path, WHOLE.replace(DATA, ""), single_file=False)
    assert "allureReportData = {}" not in text, "the application would look for data in the page"
    assert "googletagmanager" not in text


@pytest.mark.parametrize(
    ("text", "why"),
    [
        (WHOLE.replace('<meta charset="utf-8">', ""), "has no charset declaration"),
        (WHOLE.replace("DataReady = false", "Loaded = false"), "it would stay empty"),
        (WHOLE.replace(PROGRAM, b64encode(compress(b"start()")).decode()), "it would stay empty"),
        (f"{WHOLE}<script src=//cdn.example/x.js></script>", "it would load //cdn.example/x.js"),
        (
            f"{WHOLE}<link href='https://cdn.example/x.css'>",
            "it would load https://cdn.example/x.css",
        ),
    ],
)
def test_unrecognised_allure_page_raises_instead_of_giving_an_empty_report(
    text: str, why: str, tmp_path: Path
) -> None:
    with pytest.raises(ReportGenerationError, match=why):
        adapted(tmp_path, text)
