"""The dnf part of ``due.sh``, run by a real shell with stand-ins for rpm and dnf."""

from blackstart.drivers.sections import run_section, shell_section
from blackstart.predict.upgrades import collect as due
from blackstart.predict.upgrades.package_plan import read_plan
from tests.support.hosts.local_runner import LocalRunner, tool

RPM = r"""
case "$*" in
-qa*) printf 'have %s noarch %s\n' board-linux 1-1 board-linux 2-1 \
    own 1-1 own 2-1 lib 1-1 lib 2-1 ;;
*'installonly %{NAME}'*--whatprovides\ kernel\ *)
    printf '%s\n' 'installonly board-linux' 'no package provides kernel-PAE'
    case " $* " in *' own '*) echo 'installonly own' ;; esac
    exit 1 ;;
*PROVIDENAME*--whatprovides*)
    printf 'kernel board-linux %s\n' 'other 2' 'kernel-uname-r 2-1.noarch+64k' ;;
esac
"""
DNF = r"""
printf '%s\n' 'Installing:' ' board-linux  noarch  3-1  base  5 M' 'Operation aborted.'
"""


def test_dnf_kernels_and_installonly_packages_are_found_by_their_provides(tmp_path):
    tool(tmp_path, "rpm", RPM)
    tool(tmp_path, "dnf", DNF)
    (tmp_path / "etc/dnf").mkdir(parents=True)
    (tmp_path / "etc/dnf/dnf.conf").write_text("[main]\ninstallonlypkgs = another,own\n")
    script = due._SH("dnf")
    for place in ("/var/", "/usr/lib/sysimage", "/etc/dnf"):
        script = script.replace(place, f"{tmp_path}{place}")
    section = shell_section("due", 60, f"{due._SHARED}date '+updated %s'\n{script}")
    plan = read_plan(run_section(LocalRunner(tmp_path), "a1", section, timeout_s=60))
    assert plan.unfinished == ("lib",)
    assert plan.installonly == ("board-linux", "own")
    assert plan.kernels == ("3-1.noarch+64k",)
