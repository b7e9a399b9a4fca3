"""Check which databases and directories the agent reads, and how it reports a failed read."""

import errno

import pytest

from blackstart.observe.hoststate.agent.data import read_databases, read_directories
from blackstart.observe.hoststate.agent.directories import MOST_PER_OWNER
from blackstart.observe.hoststate.model import DatabaseServer, ServiceDirectoryState
from tests.support.agent.replay import scripted_server
from tests.support.agent.storage_host import ASLEEP, DENIED, HANG, STALE, StorageHost

REDIS = "redis-server.service Redis"
INFO = b"db0:keys=7,expires=2\r\n"
REDIS_REPLIES = {
    b"INFO\r\n": b"$%d\r\n%s\r\n" % (len(INFO), INFO),
    b"CONFIG GET save\r\n": b"*0\r\n",
}


@pytest.fixture
def host(tmp_path, monkeypatch):
    return StorageHost(tmp_path, monkeypatch)


def databases(host, **request):
    report = read_databases(host.services(**request))
    return {key: DatabaseServer(**fields) for key, fields in report.items()}


def directories(host, **request):
    report = read_directories(host.services(**request))
    return {key: ServiceDirectoryState(**fields) for key, fields in report.items()}


def start_redis(host):
    host.start(100, "redis-server *:6379", cwd="/var/lib/redis")
    host.listen(100, 6379)


def test_database_server_is_queried_at_its_own_tcp_listener(host):
    host.start(50, "app")
    host.listen(50, 8080, address="127.0.0.3")
    host.start(100, "redis-server *:6379", cwd="/var/lib/redis")
    host.listen(100, 6379, address="127.0.0.2")
    host.listen(100, 6380, "udp")
    with scripted_server(host, ("127.0.0.2", 6379), REDIS_REPLIES):
        servers = databases(host, exclude_ports=[6380, 8080])
    assert servers == {
        REDIS: DatabaseServer(
            owner="redis-server.service",
            engine="Redis",
            path="/var/lib/redis",
            databases={"0": {"keys": 5}},
            read_only=False,
        )
    }


def test_database_server_in_a_container_is_queried_at_the_containers_first_address(host):
    host.start_pod(100, "redis-server *:6379", addresses=["192.0.2.7", "192.0.2.8"])
    with scripted_server(host, ("192.0.2.7", 6379), REDIS_REPLIES):
        server = databases(host)["container app Redis"]
    assert server.databases["0"].keys == 5


def test_child_of_a_database_server_is_not_another_server(host):
    start_redis(host)
    host.start(101, "redis-server", parent=100, cwd="/srv/child")
    assert databases(host, requests=False)[REDIS].path == "/var/lib/redis"


def test_database_server_without_a_listener_is_skipped(host):
    host.start(100, "redis-server *:6379")
    assert databases(host)[REDIS].skipped == "it has no TCP port that the host can reach"


def test_database_server_that_refuses_the_connection_is_reported_as_failed(host):
    start_redis(host)
    assert databases(host)[REDIS].failed == "Connection refused"


@pytest.mark.parametrize(
    ("options", "refused"),
    [({"requests": False}, False), ({"exclude_ports": [6379]}, False), ({"hold": [REDIS]}, True)],
    ids=["requests off", "port excluded", "login refused earlier"],
)
def test_database_server_is_not_contacted_if_the_request_forbids_it(host, options, refused):
    start_redis(host)
    server = databases(host, **options)[REDIS]
    assert (server.skipped, server.refused, server.failed) == ("requests are off", refused, "")


def test_database_below_an_excluded_path_is_skipped(host):
    start_redis(host)
    assert databases(host, exclude_paths=["/var/lib"])[REDIS].skipped == "compare.exclude_paths"


def test_database_on_a_sleeping_disk_is_skipped(host):
    start_redis(host)
    host.mount_sleeping_disk("/var/lib/redis")
    assert databases(host)[REDIS].skipped == ASLEEP


def test_database_in_an_empty_dir_volume_is_skipped(host):
    host.start_pod(100, "redis-server *:6379", disposable=["/data"])
    host.link("/proc/100/cwd", "/data/redis")
    assert databases(host)["container app Redis"].skipped == "its data is in an emptyDir"


@pytest.mark.parametrize(("unit", "count"), [("app.service", 1), ("systemd-homed.service", 0)])
def test_directories_of_system_services_are_not_read(host, unit, count):
    host.start(100, "app --data /srv/app", unit=unit)
    host.write("/srv/app/page", "text")
    assert len(directories(host)) == count


def test_nfs_export_is_read_once_for_all_its_clients(host):
    host.write("/proc/fs/nfsd/threads", "8\n")
    host.write("/var/lib/nfs/etab", "/srv/media\t192.0.2.1(rw)\n/srv/media\t192.0.2.2(ro)\n")
    host.write("/srv/media/film.mkv", "film")
    (export,) = directories(host).values()
    assert (export.owner, export.role) == ("nfs-server.service", "NFS export /srv/media")
    assert (export.path, export.files) == ("/srv/media", 1)


def test_smb_shares_are_read_unless_their_path_is_relative_or_has_a_variable(host):
    shares = {"media": "/srv/media", "homes": "/srv/%U", "relative": "srv"}
    config = "".join(f"[{name}]\npath = {path}\n" for name, path in shares.items())
    host.write("/etc/samba/smb.conf", config)
    host.write("/srv/media/film.mkv", "film")
    host.mkdir("/srv/%U")
    host.start(100, "smbd")
    host.listen(100, 445)
    files = {key: directory.files for key, directory in directories(host).items()}
    assert files == {"smbd.service SMB share media": 1}


def test_web_root_is_read_with_the_permissions_of_the_last_worker(host):
    host.write("/etc/nginx/nginx.conf", "http { server { listen 80; root /srv/www; } }")
    host.write("/srv/www/index.html", "page")
    host.write("/srv/www/private.html", "page", mode=0o600)
    host.path("/srv/www").chmod(0o755)
    host.write("/srv/keys/key", "key", mode=0o600)
    host.start(100, "nginx --keys /srv/keys")
    host.listen(100, 80)
    for pid, program, parent in [
        (101, "nginx", 100),
        (102, "nginx", 100),
        (103, "nginx", 102),
        (104, "logger", 100),
    ]:
        host.start(pid, program, unit="nginx.service", parent=parent)
    host.write("/proc/102/status", "Uid:\t54321\nGid:\t54321\nGroups:\nCapEff:\t0\n")
    unreadable = {state.role: state.unreadable for state in directories(host).values()}
    assert unreadable == {"web root /srv/www": 1, "option --keys": 0}


def test_directory_with_two_names_is_read_under_the_first(host):
    host.start(100, "app --data /srv/app --store /srv/app")
    host.mkdir("/srv/app")
    assert [*directories(host)] == ["app.service option --data"]


def test_subdirectory_is_read_separately_only_if_the_service_names_it(host):
    host.start(100, "app --data /srv/app --media /srv/app/media")
    host.open_file(100, "/srv/app/index/main")
    host.mkdir("/srv/app/media")
    host.mkdir("/srv/app/index")
    assert [state.path for state in directories(host).values()] == ["/srv/app", "/srv/app/media"]


def test_paths_inside_volumes_and_empty_dirs_are_not_read_separately(host):
    command = "app --data /data/app --spool /spool/app --plugins /plugins"
    host.start_pod(100, command, volumes={"/data": "/srv/app"}, disposable=["/spool"])
    for path in ("/data/app", "/spool/app", "/plugins"):
        host.mkdir(f"/proc/100/root{path}")
    assert [state.role for state in directories(host).values()] == [
        "volume /data",
        "option --plugins",
    ]


def test_limit_of_directories_per_owner_does_not_count_volumes(host):
    paths = [f"/app/{number}" for number in range(MOST_PER_OWNER + 1)]
    host.start_pod(100, ["app", *paths], volumes={"/data": "/srv/app"})
    for path in ("/data", *paths):
        host.mkdir(f"/proc/100/root{path}")
    assert [state.path for state in directories(host).values()] == ["/data", *paths[:-1]]


def test_missing_path_leaves_the_host_only_if_the_baseline_has_it(host):
    host.start(100, "app --token /s3cr3t --data /srv/app")
    (directory,) = directories(host, paths={"app.service": {"option --data": "/srv/app"}}).values()
    assert (directory.path, directory.kind, directory.unused) == ("/srv/app", "missing", False)


def test_directory_that_a_service_no_longer_names_is_still_read(host):
    host.start(100, "app")
    host.write("/srv/app/page", "text")
    host.mkdir("/srv/old")
    baseline = {"option --data": "/srv/app", "working directory": "/srv/old"}
    (directory,) = directories(host, paths={"app.service": baseline}).values()
    assert (directory.role, directory.unused, directory.files) == ("option --data", True, 1)


def start_service_with_link(host, target, options=""):
    host.start(100, f"app --data /srv/app {options}")
    host.link("/srv/app/uploads", target)
    host.write(f"{target}/photo.jpg", "photo")


@pytest.mark.parametrize("baseline_target", [None, "/mnt/new", "/mnt/old"])
def test_link_in_a_data_directory_is_read_at_its_current_target(host, baseline_target):
    start_service_with_link(host, "/mnt/new")
    host.mkdir("/mnt/old")
    role = "link /srv/app/uploads"
    baseline = {"app.service": {role: baseline_target}} if baseline_target else {}
    link = directories(host, paths=baseline)[f"app.service {role}"]
    assert (link.owner, link.role, link.path) == ("app.service", role, "/mnt/new")
    assert (link.files, link.unused) == (1, False)


def test_link_to_a_directory_that_the_service_names_is_not_read_twice(host):
    start_service_with_link(host, "/mnt/new", "--uploads /mnt/new")
    roles = [state.role for state in directories(host).values()]
    assert roles == ["option --data", "option --uploads"]


def test_links_in_an_unused_directory_are_not_followed(host):
    host.start(100, "app")
    host.link("/srv/app/uploads", "/mnt/new")
    host.mkdir("/mnt/new")
    baseline = {"app.service": {"option --data": "/srv/app"}}
    assert [*directories(host, paths=baseline)] == ["app.service option --data"]


def test_links_in_a_container_are_not_followed(host):
    host.start_pod(100, "app", volumes={"/data": "/srv/app"})
    host.link("/proc/100/root/data/uploads", "/uploads")
    host.mkdir("/proc/100/root/uploads")
    assert [*directories(host)] == ["container app volume /data"]


@pytest.mark.parametrize(
    ("error", "outcome"),
    [
        (HANG, {"error": "a read hangs"}),
        (STALE, {"error": "stale file handle"}),
        (DENIED, {"skipped": "permission denied"}),
        (OSError(errno.ESRCH, "No such process"), {"skipped": "no such process"}),
    ],
)
def test_failure_to_enter_the_working_directory_does_not_affect_other_paths(host, error, outcome):
    host.start(100, "app --data /srv/app", cwd="/srv/work")
    host.write("/srv/app/page", "text")
    host.fail("chdir", "/srv/work", error)
    states = directories(host)
    assert states["app.service working directory"] == ServiceDirectoryState(
        owner="app.service", role="working directory", path="/srv/work", **outcome
    )
    assert states["app.service option --data"].files == 1


def test_hung_share_does_not_affect_the_other_paths_of_its_service(host):
    host.start(100, "app --media /mnt/nas --data /srv/app")
    host.write("/srv/app/page", "text")
    host.mount("/mnt/nas", "nfs4", "nas:/media")
    host.fail("statvfs", "/mnt/nas", HANG)
    share, local = directories(host).values()
    assert (share.error, share.is_remote) == ("a read hangs", True)
    assert (local.error, local.files) == ("", 1)
