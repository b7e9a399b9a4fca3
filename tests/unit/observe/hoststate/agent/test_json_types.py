"""The declared types of the agent's input agree with the controller's records."""

from blackstart.observe.hoststate.agent.json_types import Question
from blackstart.observe.hoststate.model import ServiceProbeRequest


def test_question_has_each_stored_field():
    assert {*Question.__annotations__} == {*ServiceProbeRequest.model_fields, "wants_addresses"}
