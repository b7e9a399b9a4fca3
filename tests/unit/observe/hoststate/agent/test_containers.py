"""Test how the agent reads containers, with the recorded replies of Docker and Podman."""

import json
import os
import pwd
from types import SimpleNamespace

import pytest

from blackstart.observe.hoststate.agent import main
from blackstart.observe.hoststate.agent.containers import engine_jobs, key_by_image
from blackstart.observe.hoststate.agent.processes import list_processes
from blackstart.observe.hoststate.model import RunningContainer
from tests.support.agent.fake_host import agent_request
from tests.support.agent.replay import http_server, recording

DOCKER_NAMES = ("wiki_app_1", "wiki_db_1", "zigbee", "backup", "preview", "migrate")
UNNAMED, UNNAMED_OF_UNIT = "wizardly_wozniak", "nostalgic_hermann"
ROUTER, SERVICE = "traefik.http.routers", "traefik.http.services"
USERS = {
    0: SimpleNamespace(pw_name="root", pw_dir="/root"),
    1000: SimpleNamespace(pw_name="alice", pw_dir="/home/alice"),
}


class DockerEngine:
    """Serves the recorded documents, which a test may edit first."""

    def __init__(self):
        self.containers = {
            name: json.loads(recording(f"docker/{name}.json")) for name in DOCKER_NAMES
        }
        self.networks = json.loads(recording("docker/networks.json"))
        self.requested_paths = []

    def respond(self, path):
        documents = {f"/containers/{name}/json": body for name, body in self.containers.items()}
        documents["/networks"] = self.networks
        self.requested_paths.append(path)
        if documents.get(path):
            return 200, json.dumps(documents[path]).encode()
        return 404, recording("docker/gone.json")

    def read(self, *names):
        return engine_jobs([], {name: name for name in names})["docker"]()

    def read_one(self, name):
        return self.read(name)[name]


class PodmanEngine:
    """Runs a conmon for each recorded container, and installs a ``podman`` that prints them."""

    def __init__(self, host):
        self.host = host
        documents = json.loads(recording("podman/inspect.json"))
        self.containers = {document["Name"]: document for document in documents}
        self.conmon = recording("podman/conmon.txt").decode()
        self.identity_changes = []

    def start(self, *names, uid=0, environment="/root:"):
        documents = [self.containers[name] for name in names]
        for document in documents:
            command = self.conmon.replace(self.containers["photo_album"]["Id"], document["Id"])
            self.host.start(document["State"]["ConmonPid"], command.splitlines(), uid=uid)
        output = self.host.write("/inspect.json", json.dumps(documents))
        ids = " ".join(sorted(document["Id"] for document in documents))
        self.host.install(
            "podman",
            f'[ "$*" = "container inspect -- {ids}" ] || exit 125\n'
            f'[ "$HOME:$XDG_RUNTIME_DIR" = "{environment}" ] || exit 125\n'
            f"cat '{output}'",
        )

    def read(self, *names):
        self.start(*names)
        return engine_jobs(list_processes(), {})["podman 0"]()


@pytest.fixture
def docker(host):
    engine = DockerEngine()
    with http_server(engine.respond) as address:
        host.servers["/var/run/docker.sock"] = address
        yield engine


@pytest.fixture
def podman(host, monkeypatch):
    engine = PodmanEngine(host)
    monkeypatch.setattr(pwd, "getpwuid", USERS.__getitem__)
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    monkeypatch.setattr(os, "setgid", lambda gid: engine.identity_changes.append(("gid", gid)))
    monkeypatch.setattr(os, "setuid", lambda uid: engine.identity_changes.append(("uid", uid)))
    return engine


def test_compose_service_is_described_completely(docker):
    document = docker.containers["wiki_app_1"]
    assert docker.read_one("wiki_app_1") == {
        "created": "2027-01-05T11:36:01.061242157Z",
        "anonymous_volumes": [],
        "engine": "docker",
        "id": document["Id"],
        "name": "wiki_app_1",
        "image": "busybox:1.35",
        "image_id": document["Image"].removeprefix("sha256:")[:12],
        "pid": document["State"]["Pid"],
        "user": "",
        "restart": "unless-stopped",
        "health": "",
        "one_off": False,
        "on_demand": False,
        "published": {
            "8000/tcp": [("0.0.0.0", 8080), ("::", 8080)],
            "8443/tcp": [("127.0.0.1", 8443)],
        },
        "addresses": {"172.28.0.2": "172.28.0.1", "172.27.0.2": "172.27.0.1"},
        "prefix_lengths": {"172.28.0.2": 24, "172.27.0.2": 16},
        "networks": ["wiki_back", "wiki_front"],
        "is_internal": False,
        "aliases": ["app", "wiki_app_1"],
        "dns": ["192.0.2.53"],
        "peers": ["172.28.0.10"],
        "volumes": {
            "/config": "/srv/wiki/config",
            "/uploads": "/var/lib/docker/volumes/wiki_uploads/_data",
        },
        "routes": [
            ("Host(`traefik.example.org`)", []),
            ("Host(`metrics.example.org`)", ["192.0.2.9:9100"]),
            ("Host(`wiki.example.org`)", ["wiki_app_1:8000"]),
        ],
        "disposable": (),
        "logs": "",
        "devices": [],
        "fixed_addresses": [],
        "contested_addresses": (),
        "starts_as_root": False,
    }


def test_docker_container_is_listed_under_its_stable_key(docker):
    containers = engine_jobs([], {"backup": "unnamed-busybox-1"})["docker"]()
    assert {key: record["name"] for key, record in containers.items()} == {
        "unnamed-busybox-1": "backup"
    }


def test_containers_that_have_stopped_or_were_removed_are_left_out(docker):
    assert [*docker.read("migrate", "gone", "zigbee")] == ["zigbee"]


def test_container_on_the_host_network_has_its_device_and_no_address(docker):
    container = docker.read_one("zigbee")
    assert container["devices"] == ["/dev/zero"]
    assert (container["networks"], container["addresses"]) == (["host"], {})


def test_address_that_compose_sets_is_fixed(docker):
    assert docker.read_one("wiki_db_1")["fixed_addresses"] == ["172.28.0.10"]


def test_address_in_the_command_is_a_peer(docker):
    assert docker.read_one("backup")["peers"] == ["172.27.0.2"]


@pytest.mark.parametrize(
    ("name", "restart", "one_off"),
    [
        ("wiki_db_1", "always", False),
        ("zigbee", "on-failure", False),
        ("backup", "remove", True),
        ("preview", "remove", False),
    ],
)
def test_docker_container_is_one_off_only_with_rm_and_without_ports(docker, name, restart, one_off):
    container = docker.read_one(name)
    assert (container["restart"], container["one_off"]) == (restart, one_off)


@pytest.mark.parametrize(
    ("user", "is_root"),
    [("", True), ("root", True), ("0:20", True), ("1000:0", False), ("rootless", False)],
)
def test_configured_user_decides_whether_a_container_starts_as_root(docker, user, is_root):
    docker.containers["zigbee"]["Config"]["User"] = user
    assert docker.read_one("zigbee")["starts_as_root"] is is_root


def test_sablier_label_marks_a_container_as_on_demand(docker):
    assert docker.read_one("preview")["on_demand"] is True


def test_container_is_internal_only_if_all_of_its_networks_are(docker):
    docker.containers["wiki_app_1"]["NetworkSettings"]["Ports"] = {}
    containers = docker.read("wiki_db_1", "wiki_app_1", "backup")
    assert [name for name, record in containers.items() if record["is_internal"]] == ["wiki_db_1"]


def test_container_without_a_network_is_not_internal(docker):
    docker.containers["wiki_db_1"]["NetworkSettings"]["Networks"] = {}
    assert docker.read_one("wiki_db_1")["is_internal"] is False


def test_container_is_still_read_if_docker_does_not_list_its_networks(docker):
    docker.networks = None
    assert docker.read_one("wiki_db_1")["is_internal"] is False


def test_networks_are_not_requested_if_no_container_can_be_internal(docker):
    assert len(docker.read("wiki_app_1", "zigbee", "preview")) == 3
    assert "/networks" not in docker.requested_paths


def test_traefik_router_without_a_port_label_uses_the_lowest_exposed_port(docker):
    assert docker.read_one("preview")["routes"] == [
        ("Host(`preview.example.org`)", ["preview:443"])
    ]


def test_traefik_router_without_a_service_label_uses_the_service_of_its_container(docker):
    labels = docker.containers["preview"]["Config"]["Labels"]
    labels[f"{SERVICE}.web.loadbalancer.server.port"] = "8080"
    labels["traefik.tcp.routers.ssh.rule"] = "HostSNI(`*`)"
    labels[f"{ROUTER}.preview.entrypoints"] = "websecure"
    routes = docker.read_one("preview")["routes"]
    assert routes == [("Host(`preview.example.org`)", ["preview:8080"])]


def test_podman_container_is_described_completely(podman):
    document = podman.containers["photo_album"]
    assert podman.read("photo_album")["photo_album"] == {
        "created": "2027-01-05T11:38:08.494066542Z",
        "anonymous_volumes": [],
        "engine": "podman",
        "id": document["Id"],
        "name": "photo_album",
        "image": "localhost/busybox:1.35",
        "image_id": document["Image"][:12],
        "pid": document["State"]["Pid"],
        "user": "",
        "restart": "always",
        "health": "healthy",
        "one_off": False,
        "on_demand": False,
        "published": {"8000/tcp": [("0.0.0.0", 2283)]},
        "addresses": {"10.88.0.50": "10.88.0.1"},
        "prefix_lengths": {"10.88.0.50": 16},
        "networks": ["podman"],
        "is_internal": False,
        "aliases": ["photo_album"],
        "dns": ["192.0.2.53"],
        "peers": [],
        "volumes": {
            "/photos": "/srv/photos",
            "/thumbnails": "/var/lib/containers/storage/volumes/thumbnails/_data",
        },
        "routes": [],
        "disposable": (),
        "logs": "",
        "devices": ["/dev/zero"],
        "fixed_addresses": ["10.88.0.50"],
        "contested_addresses": (),
        "starts_as_root": False,
    }
    assert podman.identity_changes == []


def test_health_is_read_from_the_key_of_podman_3(podman):
    state = podman.containers["photo_album"]["State"]
    state["Healthcheck"] = state.pop("Health")
    assert podman.read("photo_album")["photo_album"]["health"] == "healthy"


def test_pod_member_has_the_ports_of_the_pod_and_the_infra_container_is_left_out(podman):
    (infra,) = (name for name in podman.containers if name.endswith("-infra"))
    containers = podman.read(infra, "cloud-app")
    assert [*containers] == ["cloud-app"]
    member = containers["cloud-app"]
    assert member["published"] == {"80/tcp": [("0.0.0.0", 8090)]}
    assert (member["restart"], member["health"], member["fixed_addresses"]) == ("no", "", [])


def test_podman_containers_with_generated_names_are_keyed_by_image(podman):
    containers = podman.read(UNNAMED, UNNAMED_OF_UNIT)
    assert {key: record["name"] for key, record in containers.items()} == {
        "unnamed-busybox-1": UNNAMED,
        "unnamed-busybox-2": UNNAMED_OF_UNIT,
    }


def test_podman_container_keeps_its_name_if_its_command_is_unknown(podman):
    del podman.containers[UNNAMED]["Config"]["CreateCommand"]
    assert podman.read(UNNAMED)[UNNAMED]["one_off"] is False


@pytest.mark.parametrize(
    ("policy", "one_off"),
    [("", True), ("on-failure", True), ("always", False), ("unless-stopped", False)],
)
def test_unnamed_podman_container_is_one_off_unless_it_is_always_restarted(podman, policy, one_off):
    podman.containers[UNNAMED]["HostConfig"]["RestartPolicy"]["Name"] = policy
    assert podman.read(UNNAMED)["unnamed-busybox-1"]["one_off"] is one_off


def test_podman_container_of_a_systemd_unit_is_not_one_off_despite_rm(podman):
    container = podman.read(UNNAMED_OF_UNIT)["unnamed-busybox-1"]
    assert (container["restart"], container["one_off"]) == ("remove", False)


@pytest.mark.parametrize("publishes", [True, False])
def test_named_podman_container_with_rm_is_one_off_unless_it_publishes_a_port(podman, publishes):
    document = podman.containers["cloud-app"]
    document["HostConfig"]["AutoRemove"] = True
    if not publishes:
        document["NetworkSettings"]["Ports"] = {}
    assert podman.read("cloud-app")["cloud-app"]["one_off"] is not publishes


def test_podman_container_that_was_just_removed_does_not_hide_the_others(host, podman):
    podman.start("cloud-app", UNNAMED)
    output = host.write("/remaining.json", json.dumps([podman.containers["cloud-app"]]))
    host.install("podman", f"cat '{output}'; exit 125")
    assert [*engine_jobs(list_processes(), {})["podman 0"]()] == ["cloud-app"]


def test_rootless_podman_is_queried_as_its_user(host, podman):
    podman.start("cloud-app", uid=1000, environment="/home/alice:/run/user/1000")
    pid = podman.containers["cloud-app"]["State"]["ConmonPid"]
    host.write(f"/proc/{pid}/status", "Uid:\t1000\t1000\nGid:\t100\t100\n")
    containers = engine_jobs(list_processes(), {})["podman 1000"]()
    assert containers["cloud-app"]["user"] == "alice"
    assert podman.identity_changes == [("gid", 100), ("uid", 1000)]


def test_root_with_another_group_queries_the_system_podman(host, podman):
    podman.start("cloud-app")
    pid = podman.containers["cloud-app"]["State"]["ConmonPid"]
    host.write(f"/proc/{pid}/status", "Uid:\t0\t0\nGid:\t100\t100\n")
    assert engine_jobs(list_processes(), {})["podman 0"]()["cloud-app"]["user"] == ""
    assert podman.identity_changes == []


def test_no_engine_is_queried_without_a_running_container(host):
    host.start(20, "dockerd")
    host.start(21, "conmon -c 1234 --exit-dir /var/run/crio/exits")
    host.start(22, "less --exit-command podman")
    assert engine_jobs(list_processes(), {}) == {}


@pytest.mark.parametrize(
    ("image", "taken", "key"),
    [
        ("redis", [], "unnamed-redis-1"),
        ("images.example.org:5000/team/redis:7", [], "unnamed-redis-1"),
        ("redis@sha256:0123", ["unnamed-redis-1", "unnamed-redis-3"], "unnamed-redis-2"),
    ],
)
def test_key_by_image_has_the_image_name_and_the_first_free_number(image, taken, key):
    assert key_by_image(image, taken) == key


def test_controller_accepts_the_report_of_both_engines(docker, podman):
    podman.start("photo_album")
    report = main.read(agent_request(containers={"wiki_db_1": "wiki-db"}, requests=False))
    containers = {key: RunningContainer(**fields) for key, fields in report["containers"].items()}
    assert containers["wiki-db"].fixed_addresses == ("172.28.0.10",)
    assert containers["photo_album"].published == {"8000/tcp": (("0.0.0.0", 2283),)}
    assert containers["photo_album"].health == "healthy"


@pytest.mark.parametrize(
    ("address", "ip_range", "is_contested"),
    [("172.28.0.2", "", True), ("172.28.0.3", "", False), ("172.28.0.2", "172.28.0.128/25", False)],
)
def test_fixed_address_is_contested_if_docker_would_hand_it_out(
    docker, address, ip_range, is_contested
):
    for name, own in (("wiki_db_1", address), ("wiki_app_1", "172.28.0.9")):
        docker.containers[name]["HostConfig"]["RestartPolicy"]["Name"] = "always"
        docker.containers[name]["NetworkSettings"]["Networks"]["wiki_back"]["IPAddress"] = own
    (network,) = (network for network in docker.networks if network["Name"] == "wiki_back")
    network["IPAM"]["Config"][0]["IPRange"] = ip_range

    containers = docker.read("wiki_app_1", "wiki_db_1")

    assert containers["wiki_db_1"]["contested_addresses"] == [address] * is_contested
