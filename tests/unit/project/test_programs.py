"""Programs that tests need are fetched without installing anything."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

from tests import programs

# Makes a package as apt-get would download it; its program says what it was started with.
APT = """\
#!/bin/sh
echo "$*" >>{home}/asked
case "$*" in *missing*) echo "E: Unable to locate package missing" >&2; exit 100 ;; esac
for word; do
    case $word in -oDir::Cache=*) cache=${{word#*=}} ;; install) install=yes ;; esac
done
[ -n "$install" ] || exit 0
mkdir -p {home}/made/DEBIAN {home}/made/usr/bin {home}/made/usr/lib/odd
printf 'Package: tool\\nVersion: 1\\nArchitecture: all\\nMaintainer: a <a@lab.test>\\n' \
    >{home}/made/DEBIAN/control
printf '#!/bin/sh\\necho "$LD_LIBRARY_PATH $*"\\n' >{home}/made/usr/bin/tool
chmod 755 {home}/made/usr/bin/tool
touch {home}/made/usr/lib/odd/libodd.so.1
exec dpkg-deb --build {home}/made "$cache/archives/tool.deb" >/dev/null
"""


@pytest.fixture(autouse=True)
def computer(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    if shutil.which("dpkg-deb") is None:
        pytest.skip("packages are unpacked only where there is dpkg: Debian and its kin")
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin/apt-get").write_text(APT.format(home=tmp_path))
    (tmp_path / "bin/apt-get").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}/bin:/usr/bin:/bin")
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "the cache"))
    monkeypatch.setattr(programs, "PACKAGES", {"tool": "tool", "lost": "missing"})
    monkeypatch.setattr(programs, "LARGE", {"browser": "missing-browser"})


def test_what_can_be_had_is_found_and_the_rest_has_a_reason(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    programs.main({})
    assert capsys.readouterr().err == "lost is not to be had: E: Unable to locate package missing\n"
    said = subprocess.run(["tool", "a b"], capture_output=True, text=True, check=True).stdout
    assert said.startswith(f"{tmp_path}/the cache/blackstart/tests/")
    assert said.endswith("/usr/lib/odd a b\n")
    assert programs.without("tool") == ""
    assert programs.without("tool", "lost") == (
        "no lost: tox -e test fetches it, or apt install missing"
    )
    assert len([*programs.cache().iterdir()]) == 2, "the programs, and one tree"
    asked = (tmp_path / "asked").read_text()
    assert all("--download-only" in line for line in asked.splitlines() if "install" in line)
    assert "browser" not in asked


def test_require_fails_only_while_a_program_is_missing() -> None:
    with pytest.raises(SystemExit, match=r"required programs are missing: lost$"):
        programs.main({}, require=True)
    programs.PACKAGES.pop("lost")
    programs.main({}, require=True)


def test_what_is_large_comes_where_ci_is_set(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert programs.without("browser").startswith("no browser: CI=true tox -e test fetches it")
    programs.main({"CI": "true"})
    assert "missing-browser" in (tmp_path / "asked").read_text()


def test_nothing_is_asked_for_what_is_here(tmp_path: Path) -> None:
    programs.main({})
    (tmp_path / "asked").unlink()
    programs.PACKAGES.pop("lost")
    programs.main({})
    assert not (tmp_path / "asked").exists()


def test_without_apt_the_tests_are_skipped(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("PATH", "/nowhere")
    monkeypatch.setattr(programs, "BEYOND", "/nowhere")
    programs.main({})
    assert "tool is not to be had" in capsys.readouterr().err
    assert os.environ["PATH"].endswith("/bin")
