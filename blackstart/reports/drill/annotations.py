"""What a test has added through Allure's API: its steps, attachments, labels and description.

They are stored in ``test/`` in the directory of each of its drills, so that later reports and the
evidence pack have them.
"""

import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from xml.etree.ElementTree import Element, SubElement

from pydantic import BaseModel, ConfigDict, Field

from blackstart.runtime.permissions import private_directory, write_private
from blackstart.ui.web import paragraph, table

FOLDER, INDEX = "test", "allure.json"
EXCERPT = 4000
"""How many characters of an attached text a page shows."""


class _Annotation(BaseModel):
    model_config = ConfigDict(defer_build=True)


class StoredAttachment(_Annotation):
    """An attachment, whose content is in ``file``."""

    name: str
    file: str = Field(pattern=r"^attachment-\d+\.\w*$")
    media_type: str | None
    is_text: bool


class StoredStep(_Annotation):
    """A step, with Allure's status, and its times in milliseconds since the epoch."""

    name: str = ""
    status: str | None = None
    message: str = ""
    start: int | None = None
    stop: int | None = None
    parameters: dict[str, str] = Field(default_factory=dict)
    steps: list[StoredStep] = Field(default_factory=list)
    attachments: list[StoredAttachment] = Field(default_factory=list)

    def walk(self, parents: str = "") -> Iterator[tuple[str, StoredStep]]:
        """Yield every step below this one, with its name after those of its parents."""
        for step in self.steps:
            yield parents + step.name, step
            yield from step.walk(f"{parents}{step.name} > ")


class ScenarioAnnotations(StoredStep):
    """All annotations of one test. ``name`` is its title, and a link has a type, URL and name.

    ``phase_starts`` has the start of each phase of the test's drills on the clock of its steps,
    because the journal of a simulation has virtual times.
    """

    description: str = ""
    description_html: str = ""
    pytest_parameters: dict[str, str] = Field(default_factory=dict)
    phase_starts: list[int] = Field(default_factory=list)
    labels: list[tuple[str, str]] = Field(default_factory=list)
    links: list[tuple[str, str, str]] = Field(default_factory=list)


def write_annotations(
    directory: Path, annotations: ScenarioAnnotations, files: Mapping[str, bytes]
) -> None:
    """Store a test's annotations with a drill, if there are any. Raises ``OSError``."""
    if annotations == ScenarioAnnotations():
        return
    private_directory(directory / FOLDER)
    for name, content in files.items():
        write_private(directory / FOLDER / name, content)
    write_private(directory / FOLDER / INDEX, annotations.model_dump_json(indent=1))


def read_annotations(directory: Path) -> ScenarioAnnotations:
    """Return the annotations that are stored with a drill; none if they cannot be read."""
    with suppress(OSError, ValueError):
        return ScenarioAnnotations.model_validate_json((directory / FOLDER / INDEX).read_bytes())
    return ScenarioAnnotations()


def split_paragraphs(description: str) -> list[str]:
    """Return the paragraphs of a docstring, each as one line."""
    return [" ".join(text.split()) for text in re.split(r"\n\s*\n", description) if text.strip()]


def add_annotations(body: Element, directory: Path) -> None:
    """Add a test's labels, steps and attachments to the page of one of its drills."""
    test = read_annotations(directory)
    title = [("title", test.name)] if test.name else []
    description = [("description", text) for text in split_paragraphs(test.description)]
    links = [(kind, " ".join(dict.fromkeys((name, url)))) for kind, url, name in test.links]
    rows = [*title, *description, *test.labels, *test.parameters.items(), *links]
    table(body, "About the test", (), rows)
    steps = [(name, step.status or "unfinished", step.message) for name, step in test.walk()]
    table(body, "Steps of the test", ("step", "status", "message"), steps)
    for step in (test, *(step for _, step in test.walk())):
        for attachment in step.attachments:
            SubElement(body, "h2").text = f"Attachment: {attachment.name}"
            file = directory / FOLDER / attachment.file
            if attachment.is_text and file.is_file():
                text = file.read_text(errors="replace")
                excerpt = text if len(text) <= EXCERPT else f"{text[:EXCERPT]}..."
                SubElement(SubElement(body, "p"), "code").text = excerpt
            paragraph(body, f"In the drill's directory: {FOLDER}/{attachment.file}", "faint")
