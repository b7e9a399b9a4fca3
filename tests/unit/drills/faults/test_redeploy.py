"""A Compose project whose containers may be lost: deployed again as it was, on its own data."""

import subprocess
from pathlib import Path
from typing import Any

import pytest

from blackstart.drills.faults.redeploying import (
    image_ids_command,
    list_container_data_command,
    list_containers_command,
    parse_container,
    plan_redeployment,
)
from blackstart.drills.faults.steps import read_undo
from blackstart.drivers.base import CommandResult
from blackstart.errors import Rejected
from blackstart.model.faults.undo import RedeployComposeProjectStep
from tests.support.hosts.scripted_runner import Rule, scripted
from tests.support.sites.inventories import small_site

from .docker_host import (
    ANONYMOUS,
    CREATED,
    DATABASE,
    DEFINITION,
    STARTED,
    WEB,
    container,
    engine,
    volume,
    written,
)

DECLARED = small_site().compose["web"]
DAY_S = 86400.0


def planned(rules: dict[str, Rule], name: str = "web") -> RedeployComposeProjectStep:
    site, _ = scripted(rules)
    return plan_redeployment(site, name, DECLARED)


def refused(rules: dict[str, Rule]) -> str:
    with pytest.raises(Rejected) as caught:
        planned(rules)
    return str(caught.value)


def changed(service: str, **parts: Any) -> dict[str, Any]:
    """The definition with another service."""
    services = DEFINITION["services"]
    return {**DEFINITION, "services": {**services, service: {**services[service], **parts}}}


class TestAsDeployed:
    """Name, files and environment are those on the containers' labels."""

    def test_compose_redeploy_command_names_the_project_its_files_and_its_running_services(
        self,
    ) -> None:
        again = planned(engine())
        assert again.compose == (
            "docker compose --project-name web --project-directory /opt/web "
            "--file /opt/web/compose.yaml --file /opt/web/prod.yaml --env-file /opt/web/prod.env"
        )
        assert again.command() == f"{again.compose} up --detach db web"
        assert again.proof().count("label=com.docker.compose.project=web ") == 2
        assert read_undo(again.model_dump()) == again

    def test_redeploy_picks_the_compose_project_that_runs_the_declared_services(self) -> None:
        other = container("cache", project="tools")
        assert planned(engine(other, WEB, DATABASE)).project == "web"

    def test_redeploy_picks_by_name_between_two_compose_projects_and_fails_if_neither_matches(
        self,
    ) -> None:
        twin = container("web", project="staging")
        assert planned(engine(twin, WEB, DATABASE)).project == "web"
        site, _ = scripted(engine(twin, WEB, DATABASE))
        with pytest.raises(
            Rejected, match="is ambiguous, because /opt/web has the Compose projects staging, web"
        ):
            plan_redeployment(site, "shop", DECLARED)

    def test_redeploy_resolves_a_symlinked_project_directory(self) -> None:
        moved = container("web", project__working_dir="/srv/web")
        assert planned(engine(moved, real="/srv/web")).directory == "/srv/web"
        assert "is not running" in refused(engine(moved))

    def test_redeploy_resolves_relative_compose_paths_against_the_project(self) -> None:
        old = container("web", project__config_files="a.yml", project__environment_file="")
        again = planned(engine(old))
        assert (again.files, again.environment) == (("/opt/web/a.yml",), ())

    def test_redeploy_quotes_paths_for_the_shell(self) -> None:
        odd = container("web", project__config_files="/opt/web/it's $HOME.yaml")
        words = subprocess.run(
            ["/bin/sh", "-c", f"set -- {planned(engine(odd)).compose}; printf '%s|' \"$@\""],
            capture_output=True,
            text=True,
            check=True,
        ).stdout
        assert "|/opt/web/it's $HOME.yaml|" in words

    @pytest.mark.parametrize(
        "gone",
        [
            container("web", running=False),
            container("web", oneoff="True"),
            container("web", project__working_dir="/opt/other"),
            container("worker"),
        ],
    )
    def test_redeploy_is_rejected_when_a_declared_service_is_not_running(self, gone: str) -> None:
        assert "web is not running: no Compose project in /opt/web" in refused(engine(gone))

    def test_redeploy_is_rejected_when_docker_cannot_be_queried(self) -> None:
        said = refused({"docker inspect": CommandResult(1, "", "docker.service is not active\n")})
        assert (
            said == "box: could not determine which containers belong to web: "
            "docker.service is not active (exit code 1)"
        )

    def test_redeploy_step_stored_without_a_project_name_runs_compose_by_directory(self) -> None:
        old = {"kind": "redeploy", "guest": "box", "directory": "/opt/web", "services": ["web"]}
        again = read_undo(old)
        assert again.command() == "docker compose --project-directory /opt/web up --detach"
        assert "label=com.docker.compose.project.working_dir=/opt/web" in again.proof()


class TestDefinition:
    """What is on disk now must start the same again."""

    def test_redeploy_is_rejected_when_compose_rejects_the_definition(self) -> None:
        wrong = CommandResult(15, "", "a warning\nno such file: a.yaml\n")
        said = refused(engine(definition=wrong))
        assert "Compose rejects its definition: no such file: a.yaml; fix the definition" in said

    @pytest.mark.parametrize(
        ("definition", "what"),
        [
            ({**DEFINITION, "volumes": {"data": {"name": "shop_data"}}}, "web_data at /var/lib"),
            ({**DEFINITION, "volumes": {}} | {"x": 1}, None),
            (changed("db", volumes=[]), "web_data at /var/lib/postgresql, /opt/web/wal at /wal"),
            (changed("db", environment={"POSTGRES_DB": ""}), "the variable POSTGRES_DB"),
            (
                {**DEFINITION, "services": {"web": DEFINITION["services"]["web"]}},
                "service db differs from its current definition",
            ),
        ],
    )
    def test_redeploy_is_rejected_when_the_definition_changed_volumes_or_settings(
        self, definition: Any, what: str | None
    ) -> None:
        if what is None:  # without a name of its own a volume is called after the project
            planned(engine(definition=definition))
            return
        said = refused(engine(definition=definition))
        assert what in said
        assert "up --detach db web" in said
        assert "=shop" not in said

    def test_redeploy_falls_back_to_docker_compose_v1_when_the_plugin_is_missing(self) -> None:
        """Its own words (1.29.2): YAML, and volumes as they are written."""
        missing = CommandResult(125, "", "unknown flag: --project-name\n")
        rules = {
            **engine(definition=missing),
            "docker-compose version": "1.29.2",
            "docker-compose --project-name web": """\
services:
  db:
    environment: {POSTGRES_DB: shop}
    volumes: ["data:/var/lib/postgresql:rw", "/opt/web/wal:/wal", /cache]
  web:
    volumes: ["/opt/web/data:/srv:ro"]
version: '3'
volumes:
  data: {}
""",
        }
        again = planned(rules)
        assert again.command().startswith("docker-compose --project-name web --project-directory")
        rules["docker-compose --project-name web"] = "services: {web: {}}"
        assert "service db differs from its current definition" in refused(rules)

    def test_escaped_dollar_in_a_compose_file_does_not_count_as_a_changed_setting(self) -> None:
        paid = container("web", environment=["PRICE=5$"])
        definition = changed("web", environment={"PRICE": "5$$"})
        assert planned(engine(paid, definition=definition)).services == ("web",)


class TestImages:
    """A redeployment must not run another version on the project's data."""

    @pytest.mark.parametrize(
        ("local_id", "problem"),
        [("sha256:new", "is not the one in use"), ("", "is not on the host")],
    )
    def test_tag_that_names_another_image_is_rejected(self, local_id: str, problem: str) -> None:
        rules = engine(WEB, definition=changed("web", image="shop:2"))
        rules["docker image inspect"] = f"shop:2 {local_id}\n"
        assert f"the image shop:2 of the service web {problem}" in refused(rules)

    @pytest.mark.parametrize("policy", [None, "missing", "never"])
    def test_any_tag_of_the_running_image_is_accepted(self, policy: str | None) -> None:
        rules = engine(WEB, definition=changed("web", image="shop:stable", pull_policy=policy))
        rules["docker image inspect"] = "shop:stable sha256:web\n"
        assert planned(rules).services == ("web",)

    @pytest.mark.parametrize("policy", ["always", "build", "daily", "every_12h"])
    def test_policy_that_pulls_or_builds_is_rejected(self, policy: str) -> None:
        definition = changed("db", pull_policy=policy)
        assert f"db has `pull_policy: {policy}`" in refused(engine(definition=definition))

    def test_finished_job_with_a_new_image_is_rejected(self) -> None:
        job = container("db", running=False, restarts="no")
        assert "image db:2" in refused(engine(WEB, job, definition=changed("db", image="db:2")))

    def test_required_dependency_without_a_container_is_rejected(self) -> None:
        optional, required = (
            changed("web", depends_on={"db": {"required": value}}) for value in (False, True)
        )
        assert planned(engine(WEB, definition=optional)).services == ("web",)
        assert "depends on db, which has no container" in refused(engine(WEB, definition=required))


class TestData:
    """What is in no volume with a name goes with the containers."""

    @pytest.mark.parametrize(
        "line",
        [
            written("/var/lib/postgresql/base/1", STARTED + DAY_S),
            written("/tmp/x", STARTED + DAY_S),
            written("/run/postgresql/pid", STARTED + DAY_S),
            written("/var/log/db.log", STARTED + DAY_S),
            written("/app/cache", STARTED + DAY_S, kind="directory"),
            written("/app/default.conf", CREATED + 5),
            written("/app/code.py", CREATED - DAY_S, STARTED + 2),
            written("/app/code.py", CREATED - DAY_S, CREATED + 2),
            written("/etc/passwd", STARTED + 2),
        ],
    )
    def test_files_in_volumes_or_temp_directories_do_not_block_deleting_a_container(
        self, line: str
    ) -> None:
        assert planned(engine(data=line)).project == "web"

    @pytest.mark.parametrize(
        "line",
        [
            written("/app/shop.sqlite", STARTED + DAY_S),
            written("/app/shop.sqlite", STARTED + 2),
            written("/app/shop.sqlite", CREATED + DAY_S, STARTED + 2),
            written("/etc/app.conf", STARTED + DAY_S),
            written("/app/import.csv", CREATED - DAY_S, STARTED + DAY_S),
            written("/var/library", STARTED + DAY_S),
        ],
    )
    def test_container_deletion_is_rejected_when_data_is_in_the_writable_container_layer(
        self, line: str
    ) -> None:
        said = refused(engine(data=line))
        assert f"(db: {line.strip().rpartition('root')[2]})" in said
        assert "`volumes:`" in said

    def test_container_deletion_is_rejected_when_an_anonymous_volume_has_data(self) -> None:
        kept = container("web", volume(ANONYMOUS, "/data"))
        assert planned(engine(kept)).project == "web"
        full = f"web-web-1 volume /var/lib/docker/volumes/{ANONYMOUS}/_data\n"
        assert "(web: /data)" in refused(engine(kept, data=full))

    def test_data_loss_check_inspects_crashed_containers_but_skips_finished_one_off_jobs(
        self,
    ) -> None:
        crashed = container("mail", running=False, code=1)
        data = "web-mail-1 /var\nweb-mail-1 /var/spool\nweb-mail-1 /var/spool/letter\n"
        assert "(mail: /var/spool/letter)" in refused(engine(WEB, crashed, data=data))
        done = parse_container(container("migrate", running=False, restarts="no"))
        assert "ended web-migrate-1" not in list_container_data_command([done])
        assert "ended web-mail-1" in list_container_data_command([parse_container(crashed)])

    def test_refusal_to_delete_a_container_with_data_lists_three_files_and_counts_the_rest(
        self,
    ) -> None:
        data = "".join(written(f"/app/{n}", STARTED + DAY_S) for n in range(5))
        assert "(db: /app/0, /app/1, /app/2 and 2 more)" in refused(engine(data=data))

    def test_container_deletion_is_rejected_when_docker_diff_fails(self) -> None:
        said = refused(engine() | {"docker diff": 1})
        assert "could not determine whether web keeps data in its containers" in said


class TestInTheShell:
    """The questions themselves, with a small docker(1) and everything else real."""

    def run(self, root: Path, question: str, **answers: str) -> CommandResult:
        cases = "".join(f"{name}) {body} ;;\n" for name, body in answers.items())
        for name, text in (("docker", f"case $1 in\n{cases}esac"), ("systemctl", "exit 0")):
            (root / name).write_text(f"#!/bin/sh\n{text}\n")
            (root / name).chmod(0o755)
        done = subprocess.run(
            ["/bin/sh", "-c", question],
            env={"PATH": f"{root}:/usr/bin:/bin"},
            capture_output=True,
            text=True,
            timeout=60,
            check=False,
        )
        return CommandResult(done.returncode, done.stdout, done.stderr)

    def test_image_listing_prints_no_id_for_a_missing_image(self, tmp_path: Path) -> None:
        command = image_ids_command(["here:1", "$(gone)"])
        result = self.run(tmp_path, command, image='[ "$6" = here:1 ] && echo sha256:1')
        assert (result.ok, result.stdout) == (True, "$(gone) \nhere:1 sha256:1\n")

    def test_container_listing_passes_all_containers_to_one_docker_inspect_call(
        self, tmp_path: Path
    ) -> None:
        question = list_containers_command(str(tmp_path))
        seen = self.run(tmp_path, question, ps="echo one; echo two", inspect='echo "$@"')
        assert seen.stdout.splitlines()[0] == str(tmp_path)
        assert seen.stdout.rstrip().endswith("one two")
        assert self.run(tmp_path, question, ps="exit 1").exit_code == 1
        assert self.run(tmp_path, question, ps=":").stdout == f"{tmp_path}\n"

    def test_search_for_data_in_a_container_lists_added_files_and_nonempty_volumes(
        self, tmp_path: Path
    ) -> None:
        (tmp_path / "a file").write_text("x")
        (tmp_path / "kept").mkdir()
        (tmp_path / "empty").mkdir()
        (tmp_path / "kept/x").write_text("x")
        alive = parse_container(DATABASE)
        question = list_container_data_command([alive]).replace("4711", "self")
        question += f"\nkept c '{tmp_path}/kept'; kept c '{tmp_path}/empty'"
        diff = f"printf 'C /tmp\\nA {tmp_path}/a file\\nD /gone\\nA /lost\\n'"
        seen = self.run(tmp_path, question, diff=diff)
        written_at = int((tmp_path / "a file").stat().st_mtime)
        lines = seen.stdout.splitlines()
        assert f"web-db-1 {written_at}" in lines[1]
        assert lines[1].endswith(f"regular file:/proc/self/root{tmp_path}/a file")
        assert lines[2:] == [f"c volume {tmp_path}/kept"]

    def test_search_for_data_in_a_container_exits_1_when_the_container_is_gone(
        self, tmp_path: Path
    ) -> None:
        question = list_container_data_command([parse_container(DATABASE)]).replace(
            "4711", "nobody"
        )
        assert self.run(tmp_path, question, diff="echo A /x").exit_code == 1
        assert self.run(tmp_path, question, diff="exit 1").exit_code == 1
