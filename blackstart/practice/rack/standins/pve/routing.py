"""Route requests to the Proxmox VE stand-in's endpoints."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from .accounts import AuthenticatedToken
from .errors import NotImplementedHere
from .node import FakeProxmoxNode

_PLACEHOLDER = re.compile(r"\{(\w+)\}")


@dataclass(frozen=True, slots=True)
class PveApiRequest:
    """An API request that has passed all checks; ``values`` has its path, query and
    form as text.
    """

    node: FakeProxmoxNode
    identity: AuthenticatedToken
    values: Mapping[str, str]


@dataclass(frozen=True, slots=True)
class PaginatedResult:
    """A part of a longer list, with the length of the whole list."""

    data: Sequence[Any]
    total: int


@dataclass(frozen=True, slots=True)
class PveRoute:
    """One HTTP method on one API path.

    ``needs`` is an ACL path followed by privileges, any one of which the caller must have there.
    The ACL path may use the placeholders of the API path.
    """

    method: str
    path: str
    handler: Callable[[PveApiRequest], Any]
    parameters: tuple[str, ...] = ()
    needs: tuple[str, ...] = ()


class PveApiRouter:
    """Finds the endpoint for a request's method and path."""

    def __init__(self, endpoints: Sequence[PveRoute]) -> None:
        self.endpoints = tuple(endpoints)
        self._patterns = [(_path_pattern(endpoint.path), endpoint) for endpoint in endpoints]

    def find(self, method: str, path: str) -> tuple[PveRoute, dict[str, str]]:
        """Return the endpoint and the parameters in its path; raises ``NotImplementedHere``."""
        for pattern, endpoint in self._patterns:
            match = pattern.fullmatch(path)
            if match and endpoint.method == method:
                return endpoint, match.groupdict()
        raise NotImplementedHere(f"Method '{method} {path}' not implemented")


def _path_pattern(path: str) -> re.Pattern[str]:
    return re.compile(_PLACEHOLDER.sub(r"(?P<\1>[^/]+)", path))
