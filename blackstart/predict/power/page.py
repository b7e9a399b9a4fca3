"""Store the latest power forecast of each site, and add it to the report and the status page."""

from collections.abc import Iterable
from datetime import UTC, datetime
from pathlib import Path
lazy from xml.etree.ElementTree import Element, SubElement

from blackstart.model.results.verdict import Verdict
from blackstart.model.values.observed import Record
from blackstart.predict.power.forecast import PowerForecast, format_input_with_source
lazy from blackstart.model.repairs.display import fix_fields
lazy from blackstart.predict.power import report as text
lazy from blackstart.predict.power.timeline import draw_timeline
lazy from blackstart.runtime.permissions import private_directory, write_private
lazy from blackstart.ui import web


class SavedPowerForecast(Record):
    """A stored power forecast, with the time at which the site was read."""

    taken_at: datetime
    forecast: PowerForecast


def forecast_path(drills: Path, site: str) -> Path:
    """Return the path of a site's forecast, in ``power`` beside the directory of drills."""
    return drills.absolute().parent / "power" / f"{site}.json"


def save_forecast(drills: Path, site: str, forecast: PowerForecast | None) -> str:
    """Store a site's forecast, or delete it for ``None``. Return the error, if any."""
    file = forecast_path(drills, site)
    try:
        if forecast is not None:
            private_directory(file.parent)
            saved = SavedPowerForecast(taken_at=datetime.now(UTC), forecast=forecast)
            write_private(file, saved.model_dump_json(indent=1) + "\n")
        elif file.exists():
            file.unlink()
    except OSError as error:
        return f"{file}: {error.strerror}, so reports do not show this power forecast"
    return ""


def saved_forecast_files(drills: Path) -> list[Path]:
    """Return the forecast files of all sites."""
    return sorted(forecast_path(drills, "any").parent.glob("*.json"))


def predicted_failure(file: Path) -> str:
    """Return the headline of a saved forecast if its verdict is fail, else an empty string."""
    try:
        forecast = SavedPowerForecast.model_validate_json(file.read_bytes()).forecast
    except OSError, ValueError:
        return ""
    return text.headline(forecast)[1] if forecast.verdict is Verdict.FAIL else ""


def add_forecasts(body: Element, files: Iterable[Path]) -> None:
    """Add a section for each existing forecast file; the page must include ``picture.STYLE``."""
    for file in files:
        try:
            saved = SavedPowerForecast.model_validate_json(file.read_bytes())
        except FileNotFoundError, NotADirectoryError:
            continue
        except OSError, ValueError:
            problem = f"power failure on {file.stem}: {file} cannot be read"
            web.headline(body, "h2", "unproven", problem)
        else:
            _add_section(SubElement(body, "section"), saved)


def _add_section(body: Element, saved: SavedPowerForecast) -> None:
    forecast = saved.forecast
    web.headline(body, "h2", forecast.verdict, text.headline(forecast)[1])
    when = f"{saved.taken_at.astimezone(UTC):%Y-%m-%d %H:%M} UTC"
    note = f"Calculated from the site's configuration on {when}; not tested by a drill."
    web.paragraph(body, note, "faint")
    if (drawn := draw_timeline(forecast)) is not None:
        body.append(drawn)
    web.bullet_list(body, text.explanation_sentences(forecast))
    fixes: dict[str, str] = {}
    for problem in forecast.problems():
        for remedy in problem.remedies:
            fixes.setdefault(remedy.fix, remedy.why or problem.text)
    for fix, why in fixes.items():
        line = SubElement(body, "p", style="overflow-wrap: anywhere")
        (label, suggestion), *details = fix_fields(fix)
        SubElement(line, "b").text = f"{label.capitalize()}:"
        line[0].tail = f" {suggestion}"
        SubElement(line, "span", {"class": "faint"}).text = f" ({why.removesuffix('.')})"
        for label, detail in details:
            web.paragraph(body, f"{label.capitalize()}: {detail}", "faint")
    numbers = SubElement(body, "details")
    SubElement(numbers, "summary").text = "Inputs and their sources"
    web.bullet_list(numbers, map(format_input_with_source, forecast.outlook.numbers))
