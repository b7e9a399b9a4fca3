"""When a container began, beside its engine."""

import pytest

from blackstart.observe.collect.host.docker import seconds_before_ready

READY = "Sun 2026-12-20 15:17:41.250000 UTC"


@pytest.mark.parametrize(
    ("started", "ready", "lead"),
    [
        ("2026-12-20T15:17:40.123456789Z", READY, 1.126544),
        ("2026-12-20T15:17:40.5Z", READY, 0.75),
        ("2026-12-20T15:31:41.25Z", READY, -840.0),
        ("0001-01-01T00:00:00Z", READY, None),
        (None, READY, None),
        ("2026-12-20T15:17:40.5Z", "", None),
    ],
)
def test_a_container_that_its_engine_started_began_first(
    started: str | None, ready: str, lead: float | None
) -> None:
    assert seconds_before_ready(started, ready) == lead
