"""The fix for a container's configuration error, and the weight of a test that did not run."""

from types import SimpleNamespace
from typing import Any

import pytest

from blackstart.checking.container_configs import container_config_fix
from blackstart.errors import Unproven
from blackstart.model.results.finding import Severity
from blackstart.plugin.checks import finding_of


@pytest.mark.parametrize(
    ("path", "expected"),
    [
        ("/etc/nginx/nginx.conf", "+4 /srv/conf/nginx.conf"),
        ("/etc/nginx/sites/wiki", "+4 /srv/wiki.conf"),
        ("/etc/nginx/../../../root/.profile", "in the configuration of container proxy"),
    ],
)
def test_the_fix_names_the_file_on_the_host(path: str, expected: str) -> None:
    places = {"/srv/conf": "/etc/nginx", "/srv/wiki.conf": "/etc/nginx/sites/wiki"}
    docker = SimpleNamespace(containers=[SimpleNamespace(name="proxy", places=places)])
    facts: Any = SimpleNamespace(docker=SimpleNamespace(value=docker))
    fix = container_config_fix("proxy", f'host not found in upstream "wiki" in {path}:4', facts)
    assert expected in fix
    assert "the name wiki" in fix


@pytest.mark.parametrize(
    ("blocks", "severity"), [(True, Severity.CRITICAL), (False, Severity.WARNING)]
)
def test_a_gap_need_not_block(
    request: pytest.FixtureRequest, blocks: bool, severity: Severity
) -> None:
    assert (
        finding_of(request.node, Unproven("not tested", blocks=blocks), "lab").severity is severity
    )
