"""The checks skip a container with an open terminal only if nothing marks it as a service."""

import pytest

from blackstart.observe.collect.host.docker import _FIELDS, _parse_container


@pytest.mark.parametrize(
    ("policy", "project", "is_temporary"),
    [("no", "", True), ("", "", True), ("always", "", False), ("no", "games", False)],
)
def test_restart_policy_or_compose_project_marks_a_service(policy, project, is_temporary):
    record = dict.fromkeys(_FIELDS) | {field: True for field in _FIELDS if "OpenStdin" in field}
    record |= {".Name": "/console", ".State.Status": "running"}
    record[".HostConfig.RestartPolicy.Name"] = policy
    record['index .Config.Labels "com.docker.compose.project"'] = project
    assert _parse_container([*record.values()], {}, "", ()).is_temporary is is_temporary
