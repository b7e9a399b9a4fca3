"""The management controller, asked by OpenStack's own client (sushy) over real HTTPS."""

import asyncio
import ssl
import threading
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
import requests
import sushy
from aiohttp import web
from sushy import auth, exceptions

from blackstart.practice.rack import pki
from blackstart.practice.rack.power import PowerState
from blackstart.practice.rack.redfish import USER, make_bmc_app
from blackstart.practice.rack.topology import RackTopology
from tests.support.rack.fake_machine import RecordedMachine
from tests.support.rack.small_topology import SMALL

PASSWORD = "correct horse"
SYSTEM = "/redfish/v1/Systems/one"
RESET = f"{SYSTEM}/Actions/ComputerSystem.Reset"


@dataclass
class Served:
    """A management controller on a loopback port."""

    machine: RecordedMachine
    url: str
    ca: Path

    def client(self, password: str = PASSWORD) -> sushy.main.Sushy:
        basic = auth.BasicAuth(USER, password)
        return sushy.Sushy(
            self.url,
            auth=basic,
            verify=str(self.ca),
            server_side_retries=0,
            root_prefix="/redfish/v1/",
        )

    def request(self, method: str, path: str, **kwargs: object) -> requests.Response:
        return requests.request(
            method,
            self.url + path,
            auth=(USER, PASSWORD),
            verify=str(self.ca),
            timeout=10,
            **kwargs,
        )


@pytest.fixture(scope="module")
def secrets(tmp_path_factory: pytest.TempPathFactory) -> Path:
    directory = tmp_path_factory.mktemp("pki") / "secrets"
    topology: RackTopology = SMALL
    pki.generate_secrets(directory, topology)
    return directory


@pytest.fixture
def served(secrets: Path) -> Iterator[Served]:
    machine = RecordedMachine()
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    tls.load_cert_chain(secrets / "one-bmc.crt", secrets / "one-bmc.key")
    loop = asyncio.new_event_loop()
    runner = web.AppRunner(make_bmc_app(machine, PASSWORD))
    loop.run_until_complete(runner.setup())
    site = web.TCPSite(runner, "127.0.0.1", 0, ssl_context=tls)
    loop.run_until_complete(site.start())
    port = runner.addresses[0][1]
    thread = threading.Thread(target=loop.run_forever)
    thread.start()
    yield Served(machine, f"https://127.0.0.1:{port}", secrets / "ca.crt")
    loop.call_soon_threadsafe(loop.stop)
    thread.join(10)
    loop.run_until_complete(runner.cleanup())
    loop.close()


def test_sushy_client_reads_the_system_and_power_state_from_the_redfish_stand_in(
    served: Served,
) -> None:
    system = served.client().get_system(SYSTEM)
    assert system.identity == "one"
    assert system.power_state == sushy.PowerState.ON
    assert sushy.ResetType.FORCE_OFF in system.get_allowed_reset_system_values()
    assert [member.identity for member in served.client().get_system_collection().get_members()]


def test_sushy_client_finds_the_redfish_manager_of_the_system(served: Served) -> None:
    managers = served.client().get_system(SYSTEM).managers
    assert [manager.identity for manager in managers] == ["BMC"]
    assert managers[0].manager_type == sushy.ManagerType.BMC


@pytest.mark.parametrize(
    ("before", "kind", "pressed"),
    [
        ("On", sushy.ResetType.FORCE_OFF, "off"),
        ("Off", sushy.ResetType.ON, "on"),
        ("On", sushy.ResetType.FORCE_RESTART, "reset"),
        ("On", sushy.ResetType.GRACEFUL_SHUTDOWN, "press"),
        ("On", sushy.ResetType.POWER_CYCLE, "cycle"),
    ],
)
def test_each_redfish_reset_type_triggers_the_matching_power_action(
    served: Served, before: PowerState, kind: sushy.ResetType, pressed: str
) -> None:
    served.machine.state = before
    served.client().get_system(SYSTEM).reset_system(kind)
    assert served.machine.pressed == [pressed]


@pytest.mark.parametrize(
    ("state", "kind"), [("On", "On"), ("Off", "ForceOff"), ("Off", "GracefulShutdown")]
)
def test_redfish_reset_that_conflicts_with_the_power_state_is_rejected(
    served: Served, state: PowerState, kind: str
) -> None:
    served.machine.state = state
    answer = served.request("POST", RESET, json={"ResetType": kind})
    assert answer.status_code == 409
    details = answer.json()["error"]["@Message.ExtendedInfo"][0]
    assert details["MessageId"] == "Blackstart.1.0.PowerStateConflict"
    assert served.machine.pressed == []


def test_sushy_client_gets_an_http_error_for_a_rejected_reset(served: Served) -> None:
    with pytest.raises(exceptions.HTTPError) as refused:
        served.client().get_system(SYSTEM).reset_system(sushy.ResetType.ON)
    assert refused.value.status_code == 409


@pytest.mark.parametrize(
    ("body", "key"),
    [
        ({}, "ActionParameterMissing"),
        ({"ResetType": "Explode"}, "ActionParameterValueNotInList"),
        (["On"], "MalformedJSON"),
    ],
)
def test_invalid_redfish_reset_body_gets_http_400_with_a_specific_error_code(
    served: Served, body: object, key: str
) -> None:
    answer = served.request("POST", RESET, json=body)
    assert answer.status_code == 400
    assert answer.json()["error"]["code"].endswith(key)


def test_redfish_requires_a_password_except_at_the_service_root(served: Served) -> None:
    root = requests.get(served.url + "/redfish/v1/", verify=str(served.ca), timeout=10)
    assert root.status_code == 200
    bare = requests.get(served.url + SYSTEM, verify=str(served.ca), timeout=10)
    assert bare.status_code == 401
    assert "WWW-Authenticate" in bare.headers
    with pytest.raises(exceptions.AccessError):
        served.client("wrong").get_system(SYSTEM)


def test_unauthenticated_redfish_reset_has_no_effect(served: Served) -> None:
    bare = requests.post(
        served.url + RESET, json={"ResetType": "ForceOff"}, verify=str(served.ca), timeout=10
    )
    assert bare.status_code == 401
    assert served.machine.pressed == []


def test_the_power_restore_policy_is_read_and_written(served: Served) -> None:
    answer = served.request("PATCH", SYSTEM, json={"PowerRestorePolicy": "LastState"})
    assert answer.json()["PowerRestorePolicy"] == "LastState"
    assert served.client().get_system(SYSTEM).json["PowerRestorePolicy"] == "LastState"
    assert served.request("PATCH", SYSTEM, json={"PowerRestorePolicy": "x"}).status_code == 400
    assert served.request("PATCH", SYSTEM, json={"Name": "x"}).status_code == 400
    assert served.machine.restore_policy == "LastState"


def test_redfish_stand_in_schedules_a_delayed_power_on(served: Served) -> None:
    actions = served.client().get_system(SYSTEM).json["Actions"]["Oem"]
    target = actions["#Blackstart.TimedPowerOn"]["target"]
    for wrong in ({}, {"Seconds": "5"}, {"Seconds": 0}, {"Seconds": 4000}, {"Seconds": True}):
        assert served.request("POST", target, json=wrong).status_code == 400
    assert served.request("POST", target, json={"Seconds": 5}).status_code == 204
    assert served.machine.pressed == ["off for 5"]


def test_redfish_stand_in_can_acknowledge_and_ignore_exactly_one_command(served: Served) -> None:
    manager = served.client().get_manager("/redfish/v1/Managers/BMC")
    target = manager.json["Actions"]["Oem"]["#Blackstart.SwallowNextPowerCommand"]["target"]
    assert served.request("POST", target, json={}).status_code == 204
    system = served.client().get_system(SYSTEM)
    system.reset_system(sushy.ResetType.FORCE_OFF)
    assert served.machine.pressed == []
    system.reset_system(sushy.ResetType.FORCE_OFF)
    assert served.machine.pressed == ["off"]


def test_unknown_redfish_resource_or_method_gets_the_standard_error_response(
    served: Served,
) -> None:
    assert served.request("GET", "/redfish/v1/Nothing").json()["error"]["code"] == (
        "Base.1.18.ResourceMissingAtURI"
    )
    assert served.request("DELETE", SYSTEM).status_code == 405
