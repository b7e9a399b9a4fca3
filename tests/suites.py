"""The split between the fast tests (``tox -e test``) and ``tox -e integration``.

An integration test starts a real server, systemd, QEMU, a browser, Allure or a package installer,
needs the whole program in a new Python process, or is an exhaustive sweep.
Every test that is not listed here is a fast one, so none can be left out of both suites.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from pathlib import Path

ROOT = Path(__file__).parents[1]

INTEGRATION = (
    # systemd, Docker, libvirt and Incus. These take longest, so they start first.
    "tests/machine",
    # Whole runs of drills or checks, each in a process of its own
    "tests/simulation/test_example_inventories.py",
    "tests/simulation/test_ten_drills.py",
    "tests/unit/plugin/test_record_state_machine.py::test_each_problem_outlasts_the_pass_of_a_namesake",
    "tests/unit/plugin/test_xdist.py",
    "tests/unit/project/test_stored.py::test_released_checks_and_scenarios_are_collected",
    "tests/unit/project/test_stored.py::test_released_checks_judge_a_site",
    "tests/unit/project/test_stored.py::test_released_scenarios_pass_in_the_simulation",
    # Every drill, killed at each of its steps
    "tests/simulation/test_kill_sweep.py",
    # A browser, and Allure on Node.js
    "tests/unit/reports/test_browser.py",
    "tests/unit/reports/test_review.py::test_allure_counts_latest_results_and_has_earlier_runs_as_history",
    "tests/unit/reports/test_report.py::test_report_is_rendered_from_drill_journals_without_allure_results",
    "tests/unit/reports/test_report.py::test_rendering_the_report_again_counts_each_drill_once",
    "tests/unit/reports/test_report.py::test_report_combines_live_results_with_a_crashed_drill_of_the_same_run",
    "tests/unit/reports/test_report.py::test_report_command_prints_the_location_of_the_report_and_how_to_open_it",
    # An installed package, pip and apt
    "tests/unit/project/test_wheel.py",
    "tests/unit/runtime/test_installation.py::test_the_printed_command_installs_with_pip_and_without",
    "tests/unit/cli/test_verify.py::test_installed_package_runs_its_checks_without_a_checkout",
    "tests/unit/copies/twin/change/test_in_twin.py",
    "tests/unit/copies/twin/upgrade/test_install.py",
    "tests/unit/copies/twin/upgrade/test_release.py",
    "tests/unit/predict/upgrades/test_collect_guest.py",
    "tests/unit/predict/upgrades/test_pending.py::TestRealApt",
    # QEMU
    "tests/unit/observe/hoststate/guests/test_probe.py::test_screen_of_a_proxmox_vm_with_an_empty_disk_reads_no_bootable_device",
    # sshd
    "tests/contract/test_first_contact_go.py",
    "tests/contract/test_first_contact_hosts.py",
    "tests/contract/test_host_away.py",
    "tests/contract/test_pvesh.py::test_with_only_a_login_guests_are_discovered_and_judged",
    "tests/contract/test_pvesh.py::test_discover_with_a_token_tries_ssh",
    "tests/contract/test_verify_hosts.py",
    "tests/unit/cli/test_looking.py",
    "tests/unit/cli/test_new_user.py",
    "tests/unit/observe/discover/test_hosts.py",
    "tests/unit/observe/doctor/test_doctor_hosts.py",
    "tests/unit/drivers/test_ssh.py",
    "tests/unit/drivers/test_ssh_connection.py",
    "tests/unit/drivers/test_ssh_drops.py",
    "tests/unit/observe/suites/test_drill.py",
    "tests/unit/observe/suites/test_run.py",
    "tests/unit/connect/test_ssh_config.py",
    # Network namespaces
    "tests/unit/observe/hoststate/clients/test_lab.py",
    # etcd
    "tests/contract/test_etcd.py",
    # IPMI servers
    "tests/contract/test_ipmi_console.py",
    "tests/contract/test_ipmi_driver.py",
    "tests/contract/test_ipmi_rack.py",
    "tests/unit/drivers/test_ipmi.py",
    # A Dask cluster, an MQTT broker, QEMU, and real file systems
    "tests/unit/plugin/test_engine.py",
    "tests/unit/cli/twins/test_engine.py",
    "tests/unit/drivers/test_mqtt.py",
    "tests/unit/copies/twin/test_machine.py",
    "tests/unit/copies/twin/guests/test_sibling.py",
    "tests/unit/copies/twin/site/test_sandbox.py",
    "tests/unit/copies/twin/change/test_isolation.py",
    "tests/unit/copies/twin/frozen/test_btrfs.py",
    "tests/unit/drills/faults/test_fill_memory.py",
    # New Python processes: real signals, a real terminal, and imports that start from nothing
    "tests/unit/cli/test_stopped_terminal.py",
    "tests/unit/cli/twins/test_terminal.py",
    "tests/unit/cli/test_verify_isolation.py::test_python_files_in_the_working_directory_do_not_shadow_modules_that_verify_imports",
    "tests/unit/practice/replay/test_broken_off.py",
    "tests/unit/runtime/test_children.py",
    "tests/unit/runtime/test_extras.py",
    "tests/unit/test_pace.py::test_the_bounds_of_a_process_follow_the_computer",
    "tests/simulation/test_simulated_drills.py::test_simulation_contacts_no_host_reads_no_secret_and_writes_only_reports",
)
"""Directories, files, and single functions or classes, relative to the repository's root."""


def is_integration(name: str) -> bool:
    """Return whether a relative path or a pytest node ID is covered by ``INTEGRATION``."""
    return name in INTEGRATION or name.startswith(_PREFIXES)


_PREFIXES = tuple(entry + separator for entry in INTEGRATION for separator in ("/", "::", "["))


def is_integration_path(path: Path) -> bool:
    """Return whether all tests at an absolute path are integration tests."""
    return path.is_relative_to(ROOT) and is_integration(str(path.relative_to(ROOT)))


def files_in(arguments: Iterable[str]) -> Iterator[Path]:
    """Yield the test files that pytest's path arguments name."""
    for argument in arguments:
        place = Path(argument.partition("::")[0]).resolve()
        yield from sorted(place.rglob("test_*.py")) if place.is_dir() else [place]


def integration_files(arguments: Iterable[str]) -> list[Path]:
    """Return the files among these arguments that have integration tests, in the listed order."""
    given = set(files_in(arguments))
    listed = dict.fromkeys(files_in(str(ROOT / entry) for entry in INTEGRATION))
    return [file for file in listed if file in given]
