"""Services that run, but are not enabled."""

from blackstart.model.repairs.units import ENABLE_SERVICE
from tests.fixes.case import Case, Group, Loss

GROUPS = [
    Group(
        name="disabled-services",
        sudo=True,
        cases=[
            Case(
                name="service-disabled-during-maintenance",
                kinds=[ENABLE_SERVICE],
                setup="serve wiki 8080",
                breaks_later="systemctl disable wiki",
                finding=Loss("wiki.service"),
                request="get home:8080",
            ),
        ],
    ),
]
