"""The test IDs of service drills, and whether the command line could select them."""

import hashlib
import re

import pytest

lazy from blackstart.observe.services.model import HostService, HostServices


def id_for_name(host: str, name: str) -> str:
    """Return ``HOST-NAME`` in the characters that ``-k`` accepts."""
    return f"{host}-" + re.sub(r"[^\w.-]", "-", name.replace("\\x2d", "-"))


def id_for_service(services: HostServices, service: HostService) -> str:
    """Return a service's ID. It has a suffix only if another running service shares the ID."""
    plain = id_for_name(services.host, service.short_name)
    rivals = [
        other
        for other in services.running
        if other is not service
        and id_for_name(services.host, other.short_name).lower() == plain.lower()
    ]
    if not rivals:
        return plain
    if all(other.kind != service.kind for other in rivals):
        return f"{plain}-container" if service.kind == "container" else plain
    return f"{plain}-{hashlib.sha256(service.key.encode()).hexdigest()[:6]}"


def required_keywords(config: pytest.Config) -> list[str]:
    """Return the terms of ``-k``, of which a test must match one; nothing if it has a ``not``."""
    terms = re.findall(r"[^\s()]+", config.getoption("keyword").lower())
    return [] if "not" in terms else [term for term in terms if term not in ("and", "or")]


def could_be_selected(function: pytest.Function) -> bool:
    """Return whether the command line may select a test of this function, whatever its ID."""
    config, node_id = function.config, function.nodeid.lower()
    if all("::" in argument for argument in config.args):
        wanted = (argument.partition("[")[0].split("::")[1:] for argument in config.args)
        names = {node.name for node in function.listchain()}
        if not any(names.issuperset(parts) for parts in wanted):
            return False
    terms = required_keywords(config)
    return not terms or any(
        not term.startswith("test_") or term.partition("[")[0] in node_id for term in terms
    )


def keywords_for_unread_host(item: pytest.Item, host: str) -> set[str]:
    """Return the terms of ``-k`` that might have matched a service of a host that was not read."""
    start = f"{item.name.partition('[')[0]}[{host}-".lower()
    terms = required_keywords(item.config)
    return {term for term in terms if term.startswith(start) or not term.startswith("test_")}
