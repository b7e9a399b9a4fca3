"""Power over Redfish: one command that cuts and restores, sent once, to a verified controller."""

import json
from base64 import b64encode
from collections.abc import Iterator
from contextlib import nullcontext
from pathlib import Path
from typing import Any

import pytest

from blackstart.drivers.power import PowerDriverSelector
from blackstart.drivers.redfish import RedfishEndpoint, RedfishPowerDriver
from blackstart.errors import DriverError, NotOffered, Rejected, Unreachable, UsageError
from tests.support.servers.sshd import free_port
from tests.support.servers.tls_server import Authority, Reply, Server, serving
from tests.support.vendors.fake_power import Way
from tests.support.vendors.redfish_responses import ACTION, INFO, ROOT, SYSTEM, system

TIMED = f"{SYSTEM}/somewhere/of/its/own"
PASSWORD = "correct-horse"


@pytest.fixture
def controller(authority: Authority, tmp_path: Path) -> Iterator[Server]:
    """A management controller."""
    with serving(authority.issue(tmp_path, "127.0.0.1")) as server:
        root = {"Id": "RootService", "Name": "root", "Systems": {"@odata.id": f"{ROOT}/Systems"}}
        server.answers |= {
            f"GET {ROOT}/": Reply(body=json.dumps(root).encode()),
            f"GET {SYSTEM}": system("On", "ForceOff", "ForceRestart", "PowerCycle"),
            f"POST {ACTION}": Reply(204, "No Content"),
        }
        yield server


def action_info(*offered: str) -> Reply:
    """Where Supermicro's and OpenBMC's controllers list what a reset may be (DSP0266)."""
    kinds = {"Name": "ResetType", "DataType": "String", "AllowableValues": list(offered)}
    body = {"@odata.id": INFO, "Id": "ResetActionInfo", "Name": "Reset", "Parameters": [kinds]}
    return Reply(body=json.dumps(body).encode())


def power(controller: Server, ca: Path) -> RedfishPowerDriver:
    """The driver for it."""
    url = f"https://127.0.0.1:{controller.port}"
    return RedfishPowerDriver({"pve1": RedfishEndpoint(url, "pve1", "drill", PASSWORD, ca)})


def posted(controller: Server) -> list[Any]:
    """The power commands that arrived."""
    return [json.loads(asked.body) for asked in controller.asked if asked.method == "POST"]


@pytest.mark.parametrize("offered", [("On", "ForceOff", "ForceRestart", "PowerCycle"), ()])
def test_a_cycle_is_one_command_that_also_restores(
    offered: tuple[str, ...], controller: Server, authority: Authority
) -> None:
    controller.answers[f"GET {SYSTEM}"] = system(*offered)
    power(controller, authority.ca).power_cycle("pve1")
    assert posted(controller) == [{"ResetType": "PowerCycle"}]


def test_what_it_offers_may_stand_in_its_action_info(
    controller: Server, authority: Authority
) -> None:
    controller.answers[f"GET {SYSTEM}"] = system(INFO)
    controller.answers[f"GET {INFO}"] = action_info("On", "ForceOff", "ForceRestart", "PowerCycle")
    driver = power(controller, authority.ca)
    driver.power_cycle("pve1")
    assert driver.back_on_by("pve1") == "command"
    driver.off("pve1")
    assert posted(controller) == [{"ResetType": "PowerCycle"}, {"ResetType": "ForceOff"}]


@pytest.mark.parametrize("listed_in", ["action", "action info"])
def test_a_warm_reset_is_no_power_cut(
    listed_in: str, controller: Server, authority: Authority
) -> None:
    offered = ("On", "ForceOff", "GracefulRestart", "ForceRestart")
    controller.answers[f"GET {SYSTEM}"] = system(*(offered if listed_in == "action" else (INFO,)))
    controller.answers[f"GET {INFO}"] = action_info(*offered)
    with pytest.raises(Rejected, match="but not PowerCycle"):
        power(controller, authority.ca).power_cycle("pve1")
    assert posted(controller) == []


def test_a_cycle_whose_answer_was_lost_is_not_sent_again(
    controller: Server, authority: Authority
) -> None:
    controller.answers[f"POST {ACTION}"] = Reply(drop=True)
    with pytest.raises(Unreachable, match="pve1: BMC https://127"):
        power(controller, authority.ca).power_cycle("pve1")
    assert posted(controller) == [{"ResetType": "PowerCycle"}]


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    "body", [b"<html>please log in</html>", b"", b"[]", b"null", b"7", b'{"Actions": null}']
)
@pytest.mark.parametrize("path", [f"{ROOT}/", SYSTEM])
def test_what_is_no_redfish_is_rejected(
    body: bytes, path: str, controller: Server, authority: Authority
) -> None:
    """A login page, a proxy's own answer, firmware that sends null for an empty object."""
    controller.answers[f"GET {path}"] = Reply(body=body)
    driver = power(controller, authority.ca)
    for act in (driver.power_cycle, driver.back_on_by, driver.state):
        with pytest.raises(Rejected, match="pve1: "):
            act("pve1")
    assert posted(controller) == []


def timed(controller: Server) -> None:
    """From now on it offers a timed power-on, wherever it likes."""
    actions = {"Oem": {"#Blackstart.TimedPowerOn": {"target": TIMED}}}
    controller.answers[f"GET {SYSTEM}"] = system(Actions=actions)
    controller.answers[f"POST {TIMED}"] = Reply(204, "No Content")


def test_off_for_a_while_is_one_command_to_where_the_controller_says(
    controller: Server, authority: Authority
) -> None:
    timed(controller)
    driver = power(controller, authority.ca)
    assert driver.back_on_by("pve1") == "timer"
    driver.off_for("pve1", 30.0)
    assert posted(controller) == [{"Seconds": 30.0}]
    assert [asked.path for asked in controller.asked if asked.method == "POST"] == [TIMED]


def test_a_timed_command_whose_answer_was_lost_is_not_sent_again(
    controller: Server, authority: Authority
) -> None:
    timed(controller)
    controller.answers[f"POST {TIMED}"] = Reply(drop=True)
    with pytest.raises(Unreachable):
        power(controller, authority.ca).off_for("pve1", 30.0)
    assert posted(controller) == [{"Seconds": 30.0}]


def test_a_timer_that_is_not_offered_is_not_assumed(
    controller: Server, authority: Authority
) -> None:
    driver = power(controller, authority.ca)
    assert driver.back_on_by("pve1") == "command"
    with pytest.raises(Rejected, match="offers no timed power-on"):
        driver.off_for("pve1", 30.0)
    assert posted(controller) == []


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("offered", [(), ("On", "ForceRestart"), ("ForceOff", "ForceRestart")])
def test_what_may_not_come_on_again_is_not_switched_off(
    offered: tuple[str, ...], controller: Server, authority: Authority
) -> None:
    controller.answers[f"GET {SYSTEM}"] = system(*offered)
    driver = power(controller, authority.ca)
    for ask in (driver.back_on_by, driver.off):
        with pytest.raises(Rejected, match="ForceOff and On are both needed"):
            ask("pve1")
    assert posted(controller) == []


def test_off_is_one_command(controller: Server, authority: Authority) -> None:
    power(controller, authority.ca).off("pve1")
    assert posted(controller) == [{"ResetType": "ForceOff"}]


@pytest.mark.parametrize(("said", "state"), [("On", "on"), ("Off", "off")])
def test_state(said: str, state: str, controller: Server, authority: Authority) -> None:
    controller.answers[f"GET {SYSTEM}"] = system("On", PowerState=said)
    assert power(controller, authority.ca).state("pve1") == state


def test_a_state_in_between_is_neither(controller: Server, authority: Authority) -> None:
    controller.answers[f"GET {SYSTEM}"] = system("On", PowerState="PoweringOn")
    with pytest.raises(Rejected, match="PoweringOn"):
        power(controller, authority.ca).state("pve1")


@pytest.mark.parametrize(("said", "sent"), [("On", []), ("Off", [{"ResetType": "On"}])])
def test_power_on_is_fine_when_it_is_on(
    said: str, sent: list[object], controller: Server, authority: Authority
) -> None:
    controller.answers[f"GET {SYSTEM}"] = system("On", PowerState=said)
    power(controller, authority.ca).power_on("pve1")
    assert posted(controller) == sent


def test_the_restore_policy(controller: Server, authority: Authority) -> None:
    controller.answers[f"GET {SYSTEM}"] = system("On", PowerRestorePolicy="LastState")
    assert power(controller, authority.ca).restore_policy("pve1") == "LastState"
    controller.answers[f"GET {SYSTEM}"] = system("On")
    with pytest.raises(Rejected, match="does not report PowerRestorePolicy"):
        power(controller, authority.ca).restore_policy("pve1")


ILO_5 = ("On", "ForceOff", "GracefulShutdown", "ForceRestart", "Nmi", "PushPowerButton")


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("said", "policy"),
    [("PowerOn", "AlwaysOn"), ("RemainOff", "AlwaysOff"), ("Restore", "LastState")],
)
def test_the_restore_policy_of_ilo_has_a_name_of_its_own(
    said: str, policy: str, controller: Server, authority: Authority
) -> None:
    ilo = {"Oem": {"Hpe": {"PowerAutoOn": said}}}
    controller.answers[f"GET {SYSTEM}"] = system(*ILO_5, **ilo)
    assert power(controller, authority.ca).restore_policy("pve1") == policy


def test_ilo_without_a_power_cycle_leaves_it_to_ipmi(
    controller: Server, authority: Authority
) -> None:
    controller.answers[f"GET {SYSTEM}"] = system(*ILO_5)
    redfish, ipmi = power(controller, authority.ca), Way("ipmi", hosts=("pve1",))
    PowerDriverSelector((redfish, ipmi)).power_cycle("pve1")
    assert (posted(controller), ipmi.done) == ([], ["state", "power_cycle"])


def test_a_cycle_whose_answer_was_lost_is_not_left_to_ipmi(
    controller: Server, authority: Authority
) -> None:
    controller.answers[f"POST {ACTION}"] = Reply(drop=True)
    ipmi = Way("ipmi", hosts=("pve1",))
    with pytest.raises(Unreachable, match="closed before the response"):
        PowerDriverSelector((power(controller, authority.ca), ipmi)).power_cycle("pve1")
    assert (len(posted(controller)), ipmi.done) == (1, [])


def test_a_list_of_commands_that_cannot_be_read_is_none(
    controller: Server, authority: Authority
) -> None:
    controller.answers[f"GET {SYSTEM}"] = system(INFO)
    controller.answers[f"GET {INFO}"] = Reply(404, "Not Found")
    driver = power(controller, authority.ca)
    with pytest.raises(NotOffered, match="offers nothing"):
        driver.off("pve1")
    driver.power_cycle("pve1")
    assert posted(controller) == [{"ResetType": "PowerCycle"}]


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    "target", [f"https://ilo.example.net{ACTION}", ACTION, ACTION.removeprefix("/")]
)
def test_a_command_goes_to_this_controller_whatever_its_link_says(
    target: str, controller: Server, authority: Authority
) -> None:
    reset = {"target": target, "ResetType@Redfish.AllowableValues": ["PowerCycle"]}
    controller.answers[f"GET {SYSTEM}"] = system(Actions={"#ComputerSystem.Reset": reset})
    power(controller, authority.ca).power_cycle("pve1")
    assert controller.lines()[-1] == f"POST {ACTION}"


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("status", [301, 302, 307, 308])
def test_no_redirect_is_followed_with_the_password(
    status: int, controller: Server, authority: Authority, tmp_path: Path
) -> None:
    with serving(authority.issue(tmp_path, "127.0.0.1")) as other:
        elsewhere = Reply(status, "Elsewhere", location=f"https://127.0.0.1:{other.port}/")
        controller.answers[f"POST {ACTION}"] = elsewhere
        with pytest.raises(Rejected, match="redirects to another server"):
            power(controller, authority.ca).power_cycle("pve1")
        assert other.asked == []
    assert posted(controller) == [{"ResetType": "PowerCycle"}]


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("status", [301, 302, 303, 307, 308])
@pytest.mark.parametrize("location", [f"{SYSTEM}/", "pve1/", f"https://127.0.0.1:PORT{SYSTEM}/"])
def test_a_read_follows_a_redirect_within_the_origin(
    status: int, location: str, controller: Server, authority: Authority
) -> None:
    location = location.replace("PORT", str(controller.port))
    controller.answers[f"GET {SYSTEM}/"] = controller.answers[f"GET {SYSTEM}"]
    controller.answers[f"GET {SYSTEM}"] = Reply(status, "Moved", location=location)
    assert power(controller, authority.ca).state("pve1") == "on"


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("status", [301, 302, 303, 307, 308])
def test_a_command_is_repeated_only_if_the_redirect_says_it_was_not_processed(
    status: int, controller: Server, authority: Authority
) -> None:
    controller.answers[f"POST {ACTION}"] = Reply(status, "Moved", location=f"{ACTION}/")
    controller.answers[f"POST {ACTION}/"] = Reply(204, "No Content")
    repeated, ipmi = status in (307, 308), Way("ipmi", hosts=("pve1",))
    with nullcontext() if repeated else pytest.raises(Rejected, match="not sent again"):
        PowerDriverSelector((power(controller, authority.ca), ipmi)).power_cycle("pve1")
    assert posted(controller) == [{"ResetType": "PowerCycle"}] * (1 + repeated)
    assert ipmi.done == []


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    "location",
    [
        "http://127.0.0.1:PORT/other",
        "https://127.0.0.2:PORT/other",
        "//127.0.0.2:PORT/other",
        "https://127.0.0.1:PORT@127.0.0.2:PORT/other",
        "https://127.0.0.1:nonsense/other",
        "",
        SYSTEM,
    ],
)
def test_a_foreign_or_endless_redirect_leaves_the_command_to_ipmi(
    location: str, controller: Server, authority: Authority
) -> None:
    location = location.replace("PORT", str(controller.port))
    controller.answers[f"GET {SYSTEM}"] = Reply(308, "Moved", location=location)
    redfish, ipmi = power(controller, authority.ca), Way("ipmi", hosts=("pve1",))
    with pytest.raises(NotOffered, match="redirects"):
        redfish.state("pve1")
    PowerDriverSelector((redfish, ipmi)).power_cycle("pve1")
    assert {*controller.lines()} == {f"GET {ROOT}/", f"GET {SYSTEM}"}
    assert ipmi.done == ["state", "power_cycle"]


def test_the_login_is_the_declared_one_whatever_the_environment_has(
    controller: Server, authority: Authority, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "netrc").write_text("machine 127.0.0.1 login other password other\n")
    monkeypatch.setenv("NETRC", str(tmp_path / "netrc"))
    monkeypatch.setenv("HTTPS_PROXY", "http://127.0.0.1:1")
    assert power(controller, authority.ca).state("pve1") == "on"
    login = f"Basic {b64encode(f'drill:{PASSWORD}'.encode()).decode()}"
    assert {asked.headers["Authorization"] for asked in controller.asked} == {login}


def test_a_whole_path_names_the_system_too(controller: Server, authority: Authority) -> None:
    url = f"https://127.0.0.1:{controller.port}{ROOT}/"
    driver = RedfishPowerDriver(
        {"pve1": RedfishEndpoint(url, SYSTEM, "drill", PASSWORD, authority.ca)}
    )
    assert driver.state("pve1") == "on"


def refusal(driver: RedfishPowerDriver) -> DriverError:
    """What asking for the state raises; it must raise, and not tell the password."""
    with pytest.raises(DriverError) as caught:
        driver.state("pve1")
    assert PASSWORD not in str(caught.value)
    return caught.value


def test_refused_credentials_are_named_without_the_password(
    controller: Server, authority: Authority
) -> None:
    controller.answers[f"GET {SYSTEM}"] = Reply(401, "Unauthorized", b"{}")
    assert "refuses the login of user drill" in str(refusal(power(controller, authority.ca)))


def test_an_error_comes_with_the_controllers_words(
    controller: Server, authority: Authority
) -> None:
    said = {"error": {"code": "Base.1.0.GeneralError", "message": "the fan is on fire"}}
    controller.answers[f"POST {ACTION}"] = Reply(409, "Conflict", json.dumps(said).encode())
    with pytest.raises(Rejected, match="409: the fan is on fire"):
        power(controller, authority.ca).power_cycle("pve1")


def test_a_missing_system_is_rejected(controller: Server, authority: Authority) -> None:
    controller.answers[f"GET {SYSTEM}"] = Reply(404, "Not Found", b"{}")
    assert isinstance(refusal(power(controller, authority.ca)), Rejected)


def test_a_certificate_of_another_ca_is_refused(
    controller: Server, authority: Authority, tmp_path: Path
) -> None:
    other = Authority.make(tmp_path, "other CA")
    error = refusal(power(controller, other.ca))
    assert isinstance(error, Unreachable)
    assert "certificate verify failed" in str(error)
    assert controller.asked == []


def test_a_controller_that_is_gone_is_unreachable(authority: Authority) -> None:
    error = refusal(power(Server(free_port()), authority.ca))
    assert isinstance(error, Unreachable)
    assert "Connection refused" in str(error)


def test_a_password_is_never_sent_in_the_clear() -> None:
    with pytest.raises(UsageError, match="is not https"):
        RedfishPowerDriver(
            {"pve1": RedfishEndpoint("http://10.0.0.1", "1", "drill", PASSWORD, None)}
        )


def test_hosts_without_a_controller(controller: Server, authority: Authority) -> None:
    driver = power(controller, authority.ca)
    assert (driver.supports("pve1"), driver.supports("pve2")) == (True, False)
    with pytest.raises(Rejected, match="declares no Redfish BMC"):
        driver.power_cycle("pve2")


def test_a_controllers_text_never_shows_the_password() -> None:
    assert PASSWORD not in repr(RedfishEndpoint("https://10.0.0.1", "1", "drill", PASSWORD, None))


def test_the_restore_policy_of_ilo_4(controller: Server, authority: Authority) -> None:
    ilo = {"Oem": {"Hp": {"PowerAutoOn": "RemainOff"}}, "PowerRestorePolicy": None}
    controller.answers[f"GET {SYSTEM}"] = system(*ILO_5, **ilo)
    assert power(controller, authority.ca).restore_policy("pve1") == "AlwaysOff"


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("asked", "status", "message", "by_ipmi"),
    [
        (f"POST {ACTION}", 400, "Base.1.15.ActionParameterValueNotInList", True),
        (f"POST {ACTION}", 501, "", True),
        (f"GET {SYSTEM}", 403, "SMC.1.0.OemLicenseNotPassed", True),
        (f"POST {ACTION}", 403, "Base.1.0.InsufficientPrivilege", False),
        (f"POST {ACTION}", 400, "Base.1.0.GeneralError", False),
        (f"POST {ACTION}", 500, "Base.1.0.ActionNotSupported", False),
    ],
)
def test_only_a_missing_feature_is_left_to_ipmi(
    *,
    asked: str,
    status: int,
    message: str,
    by_ipmi: bool,
    controller: Server,
    authority: Authority,
) -> None:
    error = {"error": {"@Message.ExtendedInfo": [{"MessageId": message}]}}
    controller.answers[f"GET {SYSTEM}"] = system()
    controller.answers[asked] = Reply(status, "No", json.dumps(error).encode())
    ipmi = Way("ipmi", hosts=("pve1",))
    with nullcontext() if by_ipmi else pytest.raises(Rejected):
        PowerDriverSelector((power(controller, authority.ca), ipmi)).power_cycle("pve1")
    assert ("power_cycle" in ipmi.done) == by_ipmi
