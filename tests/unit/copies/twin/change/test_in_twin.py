"""Scripts and downloads, with this computer's shell and apt below a private root as the twin."""

import json
import shutil
import tarfile

import pytest

from blackstart.copies.twin.change import diagnosis, downloads, runs
from blackstart.copies.twin.change.model import TwinChangeCommand
from blackstart.errors import Unproven
from tests.support.copies.twin_host import wait_until
from tests.support.servers.repositories import Registry
from tests.unit.copies.twin.upgrade.conftest import system  # noqa: F401 - a fixture

pytestmark = pytest.mark.integration


@pytest.fixture
def twin(system):  # noqa: F811
    return system


def run_script(twin, text, apt=None):
    file, echoed = twin.root / "change.sh", []
    file.write_text(text)
    with runs.script(file, twin.session(), echoed.append) as run:
        wait_until(lambda: (apt and downloads.serve(apt) and False) or run.has_ended())
    assert echoed == [*run.output]
    return run


def test_change_script_runs_with_its_shebang_interpreter_and_empty_stdin(twin):
    run = run_script(twin, "#!/bin/bash\necho ${BASH:+bash} $BLACKSTART_TWIN >&2; cat; exit 7\n")
    assert (run.exit_code, [*run.output]) == (7, ["bash nas"])


def test_change_script_can_update_apt_lists_and_install_a_package_when_downloads_are_enabled(twin):
    twin.offer(twin.package("other", "1"))
    shutil.rmtree(twin.root.parent / "debian/dists")
    twin.publish("old", twin.package("album", "2", "Depends: lib"), twin.package("lib", "1"))
    for file in (twin.root / "var/lib/apt/lists").glob("*_*"):
        file.unlink()
    apt = downloads.offer_packages(twin.session())
    run = run_script(twin, "apt-get update && apt-get install -y album", apt)
    assert (run.exit_code, twin.versions) == (0, ["album=2", "lib=1"]), run.output
    assert {"album-2.deb", "lib-1.deb"} <= {*apt.fetched}


def test_apt_source_added_by_a_change_script_is_never_fetched_and_the_result_is_unproven(twin):
    twin.offer(twin.package("other", "1"))
    apt = downloads.offer_packages(twin.session())
    twin.write("etc/apt/sources.list", f"deb [trusted=yes] {twin.server.url}/admin old main\n")
    run = run_script(twin, "apt-get update", apt)
    assert not [it for it in twin.requested if "admin" in it]
    loss = diagnosis.failure_of(run, TwinChangeCommand(script=twin.root, packages=True), "nas", ())
    assert "only from the host's present sources" in loss.lack.reason


@pytest.fixture
def docker(twin, monkeypatch):
    """Replace the docker client with one that keeps the archive, and return that file."""
    registries = {"IndexConfigs": {}, "InsecureRegistryCIDRs": ["127.0.0.0/8"]}
    info = json.dumps(["https://default.invalid/v1/", registries, "x86_64"])
    parts = {
        "engine": f"echo '{info}'; echo linux/amd64\n",
        "load": f"cp image.tar {twin.root}/loaded.tar\n",
    }
    monkeypatch.setattr(downloads, "SH", parts.get)
    return twin.root / "loaded.tar"


def test_container_image_is_downloaded_from_the_registry_and_loaded_into_the_twin(twin, docker):
    Registry(twin.server).index("app", "2", "linux/arm64", "linux/amd64")
    name = f"127.0.0.1:{twin.server.port}/app:2"
    downloads.load_image(twin.session(), name, 0, 120)
    with tarfile.open(docker) as archive:
        assert json.load(archive.extractfile("manifest.json"))[0]["RepoTags"] == [name]


def test_image_download_raises_unproven_when_the_registry_does_not_have_the_image(twin, docker):
    with pytest.raises(Unproven, match="check its name and tag"):
        downloads.load_image(twin.session(), f"127.0.0.1:{twin.server.port}/typo", 0, 120)
