"""Loads an inventory and reports all of its problems at once, each with its line and a remedy.

Problems come from the YAML parser, the pydantic model and the cross-reference rules. Only invalid
YAML stops the validation early.
"""

from collections.abc import Iterator
from pathlib import Path

from blackstart.errors import InventoryError
from blackstart.loader.custom_faults import accept_unknown_faults, import_custom_faults
from blackstart.loader.document import UnreadableYamlError, read_yaml
from blackstart.loader.file import (
    format_problems,
    read_text_file,
    validate_document,
    with_line_numbers,
)
from blackstart.model.site import (
    consents,
    contradictions,
    power_switch,
    reboot_command,
    references,
    tolerances,
)
from blackstart.model.site.document import InventoryProblem
from blackstart.model.site.inventory import Inventory
from blackstart.runtime.shipped import example_inventory_path

_TOO_LARGE = (
    "if it is an inventory, leave out guests that need no settings (blackstart finds them by "
    "itself), or split the site into several inventories"
)


def load(path: Path, *, own_faults: bool = True) -> Inventory:
    """Load an inventory file. Raises ``InventoryError``, as ``parse`` does.

    With ``own_faults=False``, no user code is imported and a consent may name any fault, so that a
    broken custom fault cannot stop ``recover``.
    """
    try:
        remedy = f"pass an inventory file (for an example, see {example_inventory_path()})"
        text = read_text_file(path, remedy, too_large=_TOO_LARGE)
    except UnreadableYamlError as error:
        raise InventoryError(format_problems(str(path), [error.problem])) from None
    if own_faults:
        import_custom_faults(path)
    return parse(text, str(path), any_fault=not own_faults)


def parse(text: str, name: str, *, any_fault: bool = False) -> Inventory:
    """Parse the text of an inventory; ``name`` is the file name to use in messages.

    With ``any_fault``, consents to unknown faults are accepted. Raises ``InventoryError`` with one
    line ``FILE:LINE: what is wrong; remedy`` for each problem; problems of the whole file are
    reported at line 1.
    """
    try:
        document = read_yaml(text)
        data = document.data
        if data is None:
            remedy = f"write an inventory (for an example, see {example_inventory_path()})"
            raise UnreadableYamlError(1, f"the file is empty; {remedy}")
        if not isinstance(data, dict):
            what = "the file is not a YAML mapping; begin with `site: NAME`"
            raise UnreadableYamlError(1, f"{what} (for an example, see {example_inventory_path()})")
    except UnreadableYamlError as error:
        raise InventoryError(format_problems(name, [error.problem])) from None
    if any_fault:
        accept_unknown_faults(data)
    inventory, found = validate_document(document, Inventory)
    found += (with_line_numbers(document, problem) for problem in _run_cross_reference_rules(data))
    if inventory is None or found:
        raise InventoryError(format_problems(name, found))
    return inventory


def _run_cross_reference_rules(data: dict[str, object]) -> Iterator[InventoryProblem]:
    for part in (references, contradictions, consents, tolerances, power_switch, reboot_command):
        for rule in part.RULES:
            yield from rule(data)
