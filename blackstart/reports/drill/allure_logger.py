"""Write Allure's result files with their secrets masked."""

from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any

import allure_commons
from allure_commons.logger import AllureFileLogger
from allure_commons.model2 import ExecutableItem, Parameter
from allure_commons.types import ParameterMode

from blackstart.runtime.redaction import REDACTED, SHORTEST, is_text, mask, mask_bytes
from blackstart.runtime.secret_forms import is_secret_entry

_REFERENCES = frozenset({"uuid", "children", "source", "historyId", "testCaseId", "status"})
"""The fields by which Allure links and classifies its files."""
_HIDDEN = (ParameterMode.MASKED.value, ParameterMode.HIDDEN.value)


class MaskingFileLogger(AllureFileLogger):
    """Allure's writer of results and attachments, with a mask before each write."""

    is_muted = False

    def _report_item(self, item: Any) -> None:
        """Write a result, a container of fixtures, or the run's own errors."""
        if not self.is_muted:
            super()._report_item(_mask_fields(item))  # type: ignore[no-untyped-call]

    @allure_commons.hookimpl
    def report_attached_file(self, source: str | Path, file_name: str) -> None:
        """Copy an attached file."""
        with Path(source).open("rb") as file:
            start = file.read(8000)
            if is_text(start):
                self.report_attached_data(start + file.read(), file_name)
            else:
                super().report_attached_file(source, file_name)  # type: ignore[no-untyped-call]

    @allure_commons.hookimpl
    def report_attached_data(self, body: str | bytes, file_name: str) -> None:
        """Write an attachment."""
        content = mask_for_allure(body) if isinstance(body, str) else mask_bytes(bytes(body))
        super().report_attached_data(content, file_name)  # type: ignore[no-untyped-call]


def replace_file_logger(directory: Path) -> Callable[[], None]:
    """Put a masking logger in the place of allure-pytest's. Returns a function that undoes this."""
    manager = allure_commons.plugin_manager
    originals = [plugin for plugin in manager.get_plugins() if type(plugin) is AllureFileLogger]
    for plugin in originals:
        manager.unregister(plugin)
    logger = MaskingFileLogger(directory)
    manager.register(logger)

    def restore() -> None:
        manager.unregister(logger)
        for plugin in originals:
            manager.register(plugin)

    return restore


def discard_further_results() -> None:
    """Let this process write no more results, because another one finishes its test."""
    for plugin in allure_commons.plugin_manager.get_plugins():
        if isinstance(plugin, MaskingFileLogger):
            plugin.is_muted = True


def mask_for_allure(text: str) -> str:
    """Mask a text, and escape what UTF-8 cannot encode, such as an undecodable file name."""
    return mask(text).encode(errors="backslashreplace").decode()


def mask_title(title: str, parameters: Iterable[tuple[str, object]]) -> str:
    """Remove the secret parameters that a title repeats, as in ``log in with {password}``."""
    for name, value in parameters:
        secret = str(value).strip("'\"")
        if len(secret) >= SHORTEST and is_secret_entry(str(name), secret):
            title = title.replace(secret, REDACTED)
    return title


def _mask_fields(value: Any) -> Any:
    """Mask every text in one of Allure's models, in place."""
    if isinstance(value, str):
        return mask_for_allure(value)
    if isinstance(value, list):
        return [*map(_mask_fields, value)]
    if isinstance(value, ExecutableItem) and value.name:
        parameters = ((parameter.name, parameter.value) for parameter in value.parameters)
        value.name = mask_title(str(value.name), parameters)
    if isinstance(value, Parameter) and (
        value.mode in _HIDDEN or is_secret_entry(str(value.name), str(value.value))
    ):
        value.value = REDACTED
    for field in getattr(value, "__attrs_attrs__", ()):
        if field.name not in _REFERENCES:
            setattr(value, field.name, _mask_fields(getattr(value, field.name)))
    return value
