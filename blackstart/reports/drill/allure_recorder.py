"""Record what a test sends to Allure's API, even without ``--alluredir``, and mask its secrets."""

import re
import threading
from collections import defaultdict
from collections.abc import Iterable, Mapping
from contextlib import suppress
from enum import Enum
from pathlib import Path
from typing import Any

import allure_commons
from allure_commons.model2 import StatusDetails, TestResult
from allure_commons.types import AttachmentType, ParameterMode
from allure_commons.utils import now, represent
from allure_pytest.utils import get_status

from blackstart.model.results.verdict import Verdict
from blackstart.reports.drill.allure_logger import mask_for_allure, mask_title
from blackstart.reports.drill.allure_results import STATUS
from blackstart.reports.drill.annotations import ScenarioAnnotations, StoredAttachment, StoredStep
from blackstart.runtime.redaction import is_text, mask, without_secrets

MAX_ATTACHMENT, MAX_TOTAL = 2 << 20, 20 << 20
"""The bytes that are stored of one attachment, and of all attachments of a test."""
MAX_ITEMS = 1000
"""How many steps and attachments of a test are stored."""
MAX_TEXT = 2000
"""The characters that are stored of a name, message or parameter."""
TOO_LARGE = (
    f"[omitted by blackstart: it stores {MAX_ATTACHMENT >> 20} MiB of an attachment, and "
    f"{MAX_TOTAL >> 20} MiB for a test]"
)
TOO_MANY = f"[omitted by blackstart: it stores {MAX_ITEMS} steps and attachments for a test]"
_LONGEST_SECRET = 4096


class AllureRecorder:
    """An Allure plugin for one test.

    Attributes:
        files: The content of each attachment, by file name.
        outcome: The test's verdict and its reason, which replace the status that Allure has seen.
    """

    def __init__(self, link_patterns: Mapping[str, str]) -> None:
        self.annotations = ScenarioAnnotations()
        self.files: dict[str, bytes] = {}
        self.outcome: tuple[Verdict, str] | None = None
        self._link_patterns = link_patterns
        self._open_steps: dict[int, dict[str, StoredStep]] = defaultdict(dict)
        self._items = 0
        self._lock = threading.Lock()

    def _next_parent(self) -> StoredStep | None:
        """Count a new step or attachment, and return its parent unless it is not to be stored."""
        self._items += 1
        if self._items == MAX_ITEMS + 1:
            self.annotations.steps.append(StoredStep(name=TOO_MANY, status="skipped"))
        open_steps = self._open_steps[threading.get_ident()].values()
        return next(reversed(open_steps), self.annotations) if self._items <= MAX_ITEMS else None

    @allure_commons.hookimpl
    def start_step(self, uuid: str, title: str, params: Mapping[str, str]) -> None:
        """Open a step below this thread's current one."""
        if (parent := self._next_parent()) is not None:
            name = _text(mask_title(title, params.items()))
            step = StoredStep(name=name, start=now(), parameters=_parameters(params))
            parent.steps.append(step)
            self._open_steps[threading.get_ident()][uuid] = step

    @allure_commons.hookimpl
    def stop_step(self, uuid: str, exc_val: BaseException | None) -> None:
        """Close a step with its status."""
        if step := self._open_steps[threading.get_ident()].pop(uuid, None):
            step.stop = now()
            step.status = get_status(exc_val)
            step.message = _text(exc_val or "")

    @allure_commons.hookimpl
    def attach_file(
        self, source: str, name: str | None, attachment_type: Any, extension: str | None
    ) -> None:
        """Keep an attached file. A missing one is an error only with ``--alluredir``."""
        with suppress(OSError), Path(source).open("rb") as file:
            content = file.read(MAX_ATTACHMENT + 1)
            self.attach_data(content, name or Path(source).name, attachment_type, extension)

    @allure_commons.hookimpl
    def attach_data(
        self, body: object, name: str | None, attachment_type: Any, extension: str | None
    ) -> None:
        """Keep an attachment, within the size limits."""
        if isinstance(attachment_type, AttachmentType):
            extension = attachment_type.extension
            attachment_type = attachment_type.mime_type
        if not isinstance(body, bytes | bytearray | memoryview):
            body = str(body).encode(errors="backslashreplace")
        with self._lock:
            if (parent := self._next_parent()) is None:
                return
            limit = min(MAX_ATTACHMENT, max(MAX_TOTAL - sum(map(len, self.files.values())), 0))
            content = _masked_content(bytes(body), limit)
            if content == TOO_LARGE.encode() or (is_text(content) and not attachment_type):
                attachment_type, extension = "text/plain", "txt"
            suffix = re.sub(r"[^a-zA-Z0-9]", "", extension or "")[:16] or "bin"
            file = f"attachment-{len(self.files) + 1}.{suffix}"
            self.files[file] = content
        parent.attachments.append(
            StoredAttachment(
                name=_text(name or file),
                file=file,
                media_type=attachment_type,
                is_text=is_text(content),
            )
        )

    @allure_commons.hookimpl
    def add_label(self, label_type: str, labels: Iterable[object]) -> None:
        """Keep labels, such as a feature or a severity."""
        self.annotations.labels += ((_text(label_type), _text(label)) for label in labels)

    @allure_commons.hookimpl
    def add_link(self, url: str, link_type: str, name: str | None) -> None:
        """Keep a link, expanded with ``--allure-link-pattern``."""
        self.keep_link(link_type, self._link_patterns.get(link_type, "{}").format(url), name)

    def keep_link(self, link_type: str, url: str, name: str | None) -> None:
        """Keep a link whose URL is complete."""
        self.annotations.links.append((_text(link_type), _text(url), _text(name or url)))

    @allure_commons.hookimpl
    def add_title(self, test_title: str) -> None:
        """Keep the test's title."""
        self.annotations.name = _text(test_title)

    @allure_commons.hookimpl
    def add_description(self, test_description: str | None) -> None:
        """Keep the test's description, which is its docstring by default."""
        self.annotations.description = _text(test_description or "")

    @allure_commons.hookimpl
    def add_description_html(self, test_description_html: str | None) -> None:
        """Keep the test's description in HTML."""
        self.annotations.description_html = _text(test_description_html or "")

    def keep_pytest_parameters(self, parameters: Mapping[str, object]) -> None:
        """Keep pytest's parameters, by which Allure distinguishes the variants of a test."""
        values = {name: represent(value) for name, value in parameters.items()}
        self.annotations.pytest_parameters = _parameters(values)

    @allure_commons.hookimpl
    def add_parameter(self, name: str, value: object, mode: ParameterMode | None) -> None:
        """Keep a parameter, unless it is masked or hidden."""
        if mode in (None, ParameterMode.DEFAULT):
            self.annotations.parameters |= _parameters({name: represent(value)})

    @allure_commons.hookimpl(tryfirst=True)
    def report_result(self, result: TestResult) -> None:
        """Give a result the test's verdict before Allure writes it."""
        if self.outcome is not None and result.status != STATUS[self.outcome[0]]:
            result.status = STATUS[self.outcome[0]]
            result.statusDetails = StatusDetails(message=self.outcome[1])


def _text(value: object) -> str:
    return mask_for_allure(str(value.value if isinstance(value, Enum) else value))[:MAX_TEXT]


def _parameters(values: Mapping[str, str]) -> dict[str, str]:
    return {_text(name): _text(value) for name, value in without_secrets(values).items()}


def _masked_content(content: bytes, limit: int) -> bytes:
    """Mask a text and cut it to ``limit`` bytes; replace other content that is too long."""
    if not is_text(content):
        return content if len(content) <= limit else TOO_LARGE.encode()
    text = mask(content[:limit].decode(errors="surrogateescape"))
    if len(content) > limit:  # a secret that the cut has split was not recognised
        text = f"{text[:-_LONGEST_SECRET]}\n{TOO_LARGE}".lstrip("\n")
    return text.encode(errors="surrogateescape")
