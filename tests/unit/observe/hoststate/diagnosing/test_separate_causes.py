"""Faults on one host stay apart, and a cause that lasts ends the wait after the settle time."""

from datetime import date
from types import SimpleNamespace

import pytest

from blackstart.model.repairs.units import enable_units
from blackstart.model.site.inventory import Tolerance
from blackstart.observe.hoststate.diagnosing.assessment import assess
from blackstart.observe.hoststate.diagnosing.boot_causes import with_diagnoses
from blackstart.observe.hoststate.guests.model import GuestEvent
from blackstart.observe.hoststate.model import (
    ContainerState,
    FailedCheck,
    FirewallState,
    ListeningPort,
    ListeningPorts,
    MountedFilesystemState,
    ServiceProbeExchange,
    ServiceProbeReply,
    ServiceProbeRequest,
)
from blackstart.observe.hoststate.waiting.wait_policy import RecoveryWaitPolicy
from blackstart.observe.hoststate.waiting.waiter import HostRecoveryWaiter
from tests.support.states.behaviour_states import APP, holding, host, service
from tests.support.states.host_states import address, volume
from tests.support.states.hypervisor_states import node, vm
from tests.support.states.subject_cases import engines, unit, units
from tests.support.verify.scripted_host import VirtualTime

PROXY = "nginx.service"
ADDRESS_CHECK = "containers_are_not_reached_by_dynamic_addresses"
NAT_RULE = "-s 198.51.100.0/24 -o eth0 -j MASQUERADE"


def losses(had, has, *checks):
    before = host({}, **had).model_copy(update={"failed_checks": checks})
    return with_diagnoses(assess("nas", before, host({}, "second", **has))).losses


def sites(status, *upstreams):
    requests = (
        ServiceProbeRequest(
            id=upstream,
            protocol="http",
            endpoint="443/tcp",
            owner=PROXY,
            port=443,
            upstreams=(upstream,),
        )
        for upstream in upstreams
    )
    reply = ServiceProbeReply(status=status, final=status)
    exchanges = {
        request.id: ServiceProbeExchange(question=request, answer=reply) for request in requests
    }
    return {"answers": exchanges}


def blog_at(container_address):
    return engines(blog={"addresses": (container_address,)})


def ports(owner, **programs):
    listeners = {
        f"{number}/tcp": ListeningPort(program=program, unit=owner)
        for program, number in programs.items()
    }
    return {"ports": ListeningPorts(listeners=listeners)}


def container(name, status, **fields):
    state = ContainerState(name=name, image="web", image_id="1", status=status, **fields)
    return {"containers": {name: state}}


def nat_rules(*rules):
    return {"firewall": FirewallState(chains={"iptables nat POSTROUTING": rules})}


@pytest.mark.parametrize(
    ("text", "is_joined"),
    [
        (f"lost at the next boot: the rule `{NAT_RULE}`", True),
        ("port 8080 on eth0 would be blocked for 192.0.2.0/24", False),
        ("a rule for 198.51.100.0.example would be lost", False),
    ],
)
def test_check_without_items_is_joined_only_if_it_names_the_lost_item(text, is_joined):
    check = FailedCheck(name="firewall_lets_the_same_in", problem=text, is_of_host=True)
    (loss,) = losses(nat_rules(NAT_RULE), nat_rules(), check)
    assert bool(loss.predicted_by) is is_joined


def test_warning_that_lists_several_settings_does_not_replace_the_fix_of_a_loss():
    text = f"set by hand: net/ipv4/ip_nonlocal_bind=1; the rule `{NAT_RULE}`"
    check = FailedCheck(name="settings_are_written", problem=text, is_of_host=True, is_warning=True)
    (loss,) = losses(nat_rules(NAT_RULE), nat_rules(), check)
    assert not loss.predicted_by


def test_check_with_another_repair_is_not_the_cause_of_a_missing_restart_policy():
    check = FailedCheck(name="other", problem="", items=("menu",), fix=enable_units("a.service"))
    had, has = (container("menu", status, restart="no") for status in ("running", "exited"))
    (loss,) = losses(had, has, check)
    assert not loss.predicted_by


@pytest.mark.parametrize(("file", "is_named"), [("disabled", False), ("enabled", True)])
def test_edited_file_is_a_suspect_only_while_the_cause_is_unknown(file, is_named):
    had = units({APP: unit()}) | {"edited": ("/etc/app/app.conf",)}
    (loss,) = losses(had, units({APP: unit("inactive", "dead", file=file)}))
    assert ("/etc/app/app.conf" in loss.reason) is is_named


@pytest.mark.parametrize(("age_s", "is_named"), [(100, False), (5, True)])
def test_edited_file_is_a_suspect_only_if_its_service_has_restarted(age_s, is_named):
    before = host({PROXY: service()}, edited=("/etc/nginx/blog.conf",), **sites(200, "192.0.2.7"))
    after = host({PROXY: service(age_s)}, **sites(502, "192.0.2.7"))
    (loss,) = assess("nas", before, after).losses
    assert ("blog.conf" in loss.reason) == is_named


def test_log_line_narrows_the_edited_files():
    before = host({}, edited=("/etc/app/a.conf", "/etc/app/b.conf"), **units({APP: unit()}))
    result = assess("nas", before, host({}, "second", **units({APP: unit("failed", "failed")})))
    (loss,) = result.with_logs({APP: ["app: error in /etc/app/b.conf"]}).losses
    assert loss.reason.endswith("(edited since the previous boot: /etc/app/b.conf)")


@pytest.mark.parametrize(
    ("had", "has"),
    [
        (container("menu", "running"), container("menu", "exited", restart="always")),
        (nat_rules(NAT_RULE), nat_rules()),
    ],
)
def test_files_of_another_subsystem_are_no_suspects(had, has):
    (loss,) = losses(had | {"edited": ("/etc/docker/daemon.json", "/etc/nftables.conf")}, has)
    assert "edited" not in loss.reason


def test_sites_of_a_proxy_with_different_servers_have_their_own_causes():
    upstreams = ("172.28.0.3", "192.0.2.7")
    check = FailedCheck(name=ADDRESS_CHECK, problem="blog is at 172.28.0.3", items=(PROXY,))
    had = sites(200, *upstreams) | blog_at("172.28.0.3") | {"edited": ("/etc/nginx/mime.types",)}
    moved, other = losses(had, sites(502, *upstreams) | blog_at("172.28.0.2"), check)
    assert (moved.predicted_by, other.predicted_by) == ((ADDRESS_CHECK,), ())
    assert ("mime.types" in moved.reason, "mime.types" in other.reason) == (False, True)


@pytest.mark.parametrize(("server", "causes"), [("127.0.0.1", 1), ("192.0.2.10", 1), ("blog", 2)])
def test_upstream_follows_from_a_lost_port_only_on_the_same_host(server, causes):
    common = address("192.0.2.10/24") | blog_at("172.28.0.3")
    had = common | sites(200, f"{server}:8080") | ports(APP, app=8080)
    assert len(losses(had, common | sites(502, f"{server}:8080") | ports(APP))) == causes


def test_upstream_without_a_port_follows_from_its_stopped_container():
    had = sites(200, "blog") | blog_at("172.28.0.3") | container("blog", "running")
    (loss,) = losses(had, sites(502, "blog") | engines() | container("blog", "exited"))
    assert loss.problem.subject == "blog"


def untolerated(path, had, has):
    entry = Tolerance(path=f"hosts/nas/{path}", reason="retired", until=date.max)
    result = assess("nas", host({}, **had), host({}, "second", **has), tolerate=[entry])
    return [loss.problem.part for loss in result.losses]


def test_tolerated_container_does_not_cover_a_site_whose_upstream_has_no_port():
    had = sites(200, "blog") | blog_at("172.28.0.3") | container("blog", "running")
    has = sites(502, "blog") | engines() | container("blog", "exited")
    assert untolerated("containers/blog", had, has) == ["answers"]


def test_tolerated_mount_does_not_cover_a_guest_that_needs_it():
    event = GuestEvent(kind="failed", text="volume does not exist")
    stopped = vm(status="stopped", process="", event=event, disk_paths=("/srv/data/disk.raw",))
    mounts = {"/srv/data": MountedFilesystemState(source="/dev/sdb1", type="ext4")}
    before = node(vm(), parts={"mounts": mounts})
    after = node(stopped, parts={"mounts": {}})
    entry = Tolerance(path="hosts/nas/mounts/srv/data", reason="retired", until=date.max)
    (loss,) = assess("nas", before, after, tolerate=[entry]).losses
    assert loss.problem.part == "guests"


def test_each_program_of_cron_is_one_loss_without_a_second_fix_in_a_warning():
    had = ports("cron.service", plotter=8174, weather=8102) | {"programs": {"plotter": "cron"}}
    after = host({}, "second", programs={}, **ports("cron.service"))
    result = assess("nas", host({}, **had), after)
    assert (len(result.losses), result.warnings) == (2, ())


def player(engine="docker", **fields):
    return engines(player={"engine": engine}) | volume(**fields)


DEAD = {"error": "transport endpoint is not connected", "detached": True}
MOVED_ADDRESS = (
    sites(200, "172.28.0.3") | blog_at("172.28.0.3"),
    sites(502, "172.28.0.3") | blog_at("172.28.0.2"),
)


@pytest.mark.extended(keep=2)
@pytest.mark.parametrize("boot", ["first", "second"])
@pytest.mark.parametrize(
    ("had", "has", "next_job_s", "end_s"),
    [
        pytest.param(player(), player(**DEAD), 3600, 30, id="dead mount"),
        pytest.param(player(), player(**DEAD), 0, 300, id="a job may restart the container"),
        pytest.param(player(), player(error="host is down"), 3600, 300, id="server is down"),
        pytest.param(player("kubernetes"), player("kubernetes", **DEAD), 3600, 300, id="pod"),
        pytest.param(*MOVED_ADDRESS, 3600, 30, id="moved address"),
        pytest.param(
            MOVED_ADDRESS[0], MOVED_ADDRESS[1] | blog_at("172.28.0.3"), 3600, 300, id="slow server"
        ),
    ],
)
def test_wait_ends_after_the_settle_time_only_if_nothing_can_heal(
    boot, had, has, next_job_s, end_s
):
    daemon = service(processes={"sshfs": {"accounts": {"root": {}}}}, **holding("/dev/fuse"))
    services = {"mount-films.service": daemon}
    running = units({"mount-films.service": unit(local=True, age_s=100)})
    before = host(services, **had | running)
    after = host(services, boot, more={"upcoming": {"next_job_s": next_job_s}}, **has | running)
    reader = SimpleNamespace(host="nas", read=lambda *_, **__: after)
    clock = VirtualTime()
    policy = RecoveryWaitPolicy(300, hold_s=0, settle_s=30)
    waiter = HostRecoveryWaiter(
        reader, before, lambda state: assess("nas", before, state), policy, clock.monotonic
    )
    assert waiter.run(clock.sleep, lambda _: None).losses
    assert clock.now == end_s
