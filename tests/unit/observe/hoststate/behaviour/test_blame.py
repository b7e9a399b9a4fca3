"""Which service and which log line a finding names."""

import pytest

from blackstart.observe.hoststate.behaviour.templates import level_of, message_of, template_digest
from blackstart.observe.hoststate.diagnosing.assessment import assess
from blackstart.observe.hoststate.losses.logs import LONGEST_LINE, clean
from blackstart.observe.hoststate.model import (
    DatabaseServer,
    ServiceProbeExchange,
    ServiceProbeReply,
    ServiceProbeRequest,
)
from tests.support.states.behaviour_states import (
    APP,
    connected,
    host,
    judge,
    listening,
    logging,
    service,
)
from tests.support.states.subject_cases import unit, units

DB = "db.service"


def site(status, boot_id, **logs):
    question = ServiceProbeRequest(
        id="q",
        protocol="http",
        endpoint="80/tcp",
        owner="proxy.service",
        port=80,
        name="blog.lan",
        upstreams=("unix//run/app.sock",),
    )
    fields = {"proxy": {}, "app": listening("/run/app.sock"), "db": {}}
    return host(
        {f"{name}.service": service(**own, **logs.get(name, {})) for name, own in fields.items()},
        boot_id,
        answers={
            "q": ServiceProbeExchange(
                question=question, answer=ServiceProbeReply(status=status, final=status)
            )
        },
        databases={"db": DatabaseServer(owner=DB, engine="MySQL")},
        edited=("/etc/db/tuning.cnf",),
    )


@pytest.mark.parametrize(
    ("logs", "ending"),
    [
        (
            {"db": logging("Access denied", 99.5)},
            "and db logs: “Access denied” (edited since the previous boot: /etc/db/tuning.cnf)",
        ),
        ({"db": logging("Access denied", 50)}, "behind it is app"),
        ({"app": logging("Fatal error: typo", 99.5)}, "app, which logs: “Fatal error: typo”"),
        ({"proxy": logging("error: dial tcp 127.0.0.1:8123", 99.5)}, "behind it is app"),
    ],
)
def test_http_error_report_names_the_backend_service_and_quotes_only_a_related_log_line(
    logs, ending
):
    (loss,) = assess("nas", site(200, "first"), site(500, "second", **logs)).losses
    assert loss.reason.endswith(ending)
    assert loss.problem.fix.endswith(DB if "db logs" in ending else APP)


@pytest.mark.parametrize("client", ["active", "failed"])
def test_broken_client_service_is_reported_as_a_consequence_of_the_failed_database(client):
    before = host({APP: service(**connected(peer=DB)), DB: service()})
    running = {APP: service()} if client == "active" else {}
    after = host(running, "second", **units({APP: unit(client), DB: unit("failed")}))
    (loss,) = assess("nas", before, after).losses
    assert (loss.problem.subject, len(loss.consequences)) == (DB, 1)


def test_failed_unit_is_not_explained_by_an_error_that_it_always_logs():
    before = host({APP: service(**logging("plugin 3: No such file or directory"))})
    after = host({}, "second", **units({APP: unit("failed")}))
    log = ["app: plugin 4: No such file or directory", "app: invalid option"]
    (loss,) = assess("nas", before, after).with_logs({APP: log}).losses
    assert loss.reason.endswith("invalid option”")
    assert loss.log == ("app: invalid option",)


def test_secrets_are_redacted_from_a_quoted_error_log_line():
    (loss,) = judge(connected(), logging("error: access denied, password=hunter22")).losses
    assert "access denied" in loss.reason
    assert "hunter22" not in loss.reason


@pytest.mark.parametrize("end", ["the disk is gone", "Permission denied" + " more" * 200])
def test_shortened_log_line_keeps_the_reason_at_its_end(end):
    line = clean("word " * 200 + end)
    assert len(line) <= LONGEST_LINE
    assert end[:16] in line


@pytest.mark.parametrize(
    ("first", "second", "is_same"),
    [
        ("3 Jan 10:00:01 - job 7 failed", "14 Feb 11:12:13 - job 8a3f failed", True),
        ("\x1b[31mcannot read /a/b\x1b[0m", "cannot read /c", True),
        ('{"msg":"failed","id":"abc"}', '{"msg":"failed","id":"xyz', True),
        ("open /a: Permission denied", "open /a: No such file", False),
    ],
)
def test_log_template_ignores_times_numbers_and_paths(first, second, is_same):
    assert (template_digest(message_of(first)) == template_digest(message_of(second))) is is_same


@pytest.mark.parametrize(
    ("message", "level"),
    [
        ("ERROR bad settings", "severe"),
        ("could not open the port", "severe"),
        ("[Warning] login failed", "warning"),
        ("INFO retrying failed jobs", "info"),
        ("finished with 0 errors", "info"),
        ("finished, failed=0", "info"),
    ],
)
def test_explicit_log_level_takes_precedence_over_the_wording_of_the_line(message, level):
    assert level_of(message) == level
