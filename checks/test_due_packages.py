"""Check what a full package upgrade would do, and whether the host would boot afterwards.

Runs only with ``verify --before upgrade`` (pytest: ``--due``). Reads ``apt-get -s dist-upgrade`` or
``dnf --assumeno --cacheonly upgrade``, the package database, and packages that are already
downloaded. Package lists are not refreshed. If they are missing or more than a week old, every
check is unproven.
"""

import re
import shlex
from collections import Counter
from collections.abc import Iterable, Mapping

import pytest

from blackstart.checking import (
    BootFactsByHost,
    FindingRootCause,
    Unproven,
    boot_facts,
    expect,
    skip_if_container,
    value_of,
)
from blackstart.facts import (
    HostBootFacts,
    Inventory,
    KernelModuleInUse,
    PackageChange,
    PendingUpgrade,
    UpgradePlan,
)
from blackstart.helpers.boot import next_kernel
from blackstart.helpers.docker import (
    BOOT_RESTART_POLICIES,
    declared_compose_projects,
    docker_facts,
    running_permanent_containers,
)
from blackstart.helpers.findings import Fix, abbreviate_names
from blackstart.helpers.upgrades import (
    NO_PACKAGE_MANAGER_REASON,
    release_skipped_by_upgrade,
    version_series,
    version_sort_key,
    without_epoch,
)

pytestmark = pytest.mark.check

HostDues = Mapping[str, PendingUpgrade]
MIB = 1024 * 1024
KERNEL_GROWTH = 1.1
"""The factor by which a new kernel and initrd are assumed to be larger than the old ones."""
VITAL = re.compile(
    r"proxmox-ve|pve-manager|proxmox-backup-server|openssh-server|systemd|systemd-sysv|udev|sudo"
    r"|(proxmox-default|proxmox)-kernel|raspberrypi-kernel|linux-image-[a-z].*"
    r"|linux-(generic|virtual)(-hwe-.*)?"
    r"|zfsutils-linux|zfs-initramfs|lvm2|mdadm|cryptsetup-initramfs"
)
REPLACEABLE = (
    re.compile(r"grub2?-(pc|efi-(amd64|arm64|x64|aa64))|systemd-boot"),
    re.compile(r"ifupdown2?|netplan\.io|network-manager|NetworkManager"),
)
"""Boot loaders and network managers, which may be removed only if another one is installed."""
OF_ONE_KERNEL = re.compile(r"(linux|proxmox|pve)-.*\d+\.\d+\.\d+.*|kernel(-.*)?|kmod-.*-\d+\.\d+.*")
CORE = ("base-files", "libc6", "glibc", "systemd", "dpkg", "rpm", "proxmox-ve", "pve-manager")
KERNEL_ITSELF = re.compile(r"linux-(image|binary|modules)-(unsigned-)?\d.*|(proxmox|pve)-kernel-.*")
BRANCH = re.compile(r"(?<=nvidia)-\d+")
EXTRA_MERGED = (6, 17)
"""The first kernel version for which Ubuntu may have no linux-modules-extra package."""
NEW_INITRD = re.compile(r".*(initramfs.*|microcode|-dkms)|udev|dracut|linux-firmware|pve-firmware")
"""Packages whose upgrade rebuilds the initrd, which needs space next to the old one."""
NETWORKD = "systemd-networkd.service"
KEEP_FOREIGN_RULES = [(version,) for version in range(200, 247)]
"""systemd versions whose networkd leaves other programs' routing rules alone."""
ENGINES = ("docker-ce", "docker.io", "moby-engine")
DATABASES = (
    # Server packages, their units, and how many version components identify the data format.
    (r"postgresql-server", r"postgresql\.service", 1),
    (r"mariadb-server(-[\d.]+)?", r"(mariadb|mysqld?)(@.*)?\.service", 2),
    (r"mysql(-community)?-server(-[\d.]+)?", r"mysqld?(@.*)?\.service", 2),
    (r"mongodb-org-server", r"mongod\.service", 2),
)


def _pending_upgrade_facts(pending_upgrades: HostDues, host: str) -> PendingUpgrade:
    if host not in pending_upgrades:
        raise Unproven(f"the pending upgrades of {host} were not inspected")
    return pending_upgrades[host]


def _plan_or_skip(pending_upgrades: HostDues, host: str) -> tuple[UpgradePlan, str]:
    """Return apt's or dnf's upgrade plan and its source. Skips the check on a host with neither."""
    fact = _pending_upgrade_facts(pending_upgrades, host).plan
    plan = value_of(fact)
    if not plan.manager:
        pytest.skip(f"{NO_PACKAGE_MANAGER_REASON}: see upgrade_can_be_planned")
    return plan, fact.source


def _require_upgrade_plan(pending_upgrades: HostDues, host: str) -> tuple[UpgradePlan, str]:
    """Return the upgrade plan and its source. Raises ``Unproven`` if planning failed."""
    plan, source = _plan_or_skip(pending_upgrades, host)
    if plan.error:
        problem = f"{plan.manager} cannot plan the upgrade of {host}"
        raise Unproven(
            problem,
            because=FindingRootCause(f"packages of {host}", problem, _broken_plan_fix(plan)),
        )
    return plan, source


def _broken_plan_fix(plan: UpgradePlan) -> str:
    if plan.manager == "dnf":
        return "dnf --assumeno upgrade --nobest  # find the repository that lacks a package"
    return "apt-get -s --fix-broken install  # this previews a repair"


def _hold_advice(plan: UpgradePlan, names: Iterable[str]) -> str:
    """Return instructions for keeping these packages from being upgraded or removed."""
    packages = ", ".join(dict.fromkeys(names))
    if plan.manager == "dnf":
        return f"exclude {packages} from the upgrade"
    return f"hold {packages} with apt-mark(8)"


def _running_unit_names(boot: HostBootFacts) -> list[str]:
    return [it.name for it in value_of(boot.units) if it.sub == "running"]


@pytest.mark.claim(severity="critical", breaks="boot", harms=("upgrade",))
def test_upgrade_can_be_planned(host: str, pending_upgrades: HostDues) -> None:
    """The package lists are at most a week old, and apt or dnf can resolve the upgrade."""
    fact = _pending_upgrade_facts(pending_upgrades, host).plan
    plan = value_of(fact)
    if not plan.manager:
        raise Unproven(
            f"{NO_PACKAGE_MANAGER_REASON}; review pending upgrades with the host's own tools"
        )
    expect(
        not plan.error,
        f"{plan.manager} cannot plan the upgrade: {plan.error}",
        evidence=fact.source,
        fix=_broken_plan_fix(plan),
    )


@pytest.mark.claim(severity="critical", breaks="boot", harms=("upgrade",))
def test_no_package_is_half_installed(host: str, pending_upgrades: HostDues) -> None:
    """No earlier package installation was interrupted.

    The upgrade would stop at the half-installed packages.
    """
    plan, source = _plan_or_skip(pending_upgrades, host)
    command = "dpkg --audit" if plan.manager == "apt" else "dnf check --duplicates"
    expect(
        not plan.unfinished,
        f"a package installation has not finished: {abbreviate_names(plan.unfinished)}",
        evidence=source,
        fix=Fix.advice(
            "wait for the installation if it is still running; otherwise complete it", command
        ),
    )


@pytest.mark.claim(severity="warning", breaks="visibility", harms=("upgrade",))
def test_every_package_source_has_a_list(host: str, pending_upgrades: HostDues) -> None:
    """apt has a package list for every configured source.

    No upgrades come from a source that is gone or that refuses this host.
    """
    plan, source = _plan_or_skip(pending_upgrades, host)
    expect(
        not plan.unlisted,
        f"apt has no package list for {abbreviate_names(plan.unlisted)}, so upgrades "
        "from those sources are missed",
        evidence=source,
        fix=Fix.advice("correct or remove each source that fails", "apt-get update"),
    )


def _classify_removed_packages(
    plan: UpgradePlan, boot: HostBootFacts
) -> tuple[dict[str, str], list[str]]:
    """Split the packages that the upgrade removes into vital ones and others.

    Each vital one maps to a description for the message. Renamed packages and old kernels are in
    neither group.
    """
    vital, others = {}, []
    added = [it.name for it in plan.to("install")]
    for it in plan.to("remove"):
        if it.renamed:
            continue
        if it.kernel or it.name in plan.installonly or OF_ONE_KERNEL.fullmatch(it.name):
            if it.kernel and not plan.kernels and it.kernel == value_of(boot.kernels).running:
                vital[it.name] = f"{it.name} (the running kernel)"
        elif units := () if it.successor else plan.units_of(it.name, _running_unit_names(boot)):
            vital[it.name] = f"{it.name} (running: {abbreviate_names(units)})"
        elif VITAL.fullmatch(it.name) or any(
            kind.fullmatch(it.name) and not any(map(kind.fullmatch, added)) for kind in REPLACEABLE
        ):
            vital[it.name] = it.name
        else:
            others.append(it.name)
    return vital, others


@pytest.mark.claim(severity="critical", breaks="boot", harms=("upgrade",))
def test_upgrade_removes_nothing_vital(
    host: str, pending_upgrades: HostDues, host_boot_facts: BootFactsByHost
) -> None:
    """The upgrade does not remove Proxmox VE, the kernel, the boot loader, ssh or the package of a
    running service.

    Notes: A package that is replaced by a new one does not count as removed.
    """
    plan, source = _require_upgrade_plan(pending_upgrades, host)
    vital, _ = _classify_removed_packages(plan, boot_facts(host_boot_facts, host))
    expect(
        not vital,
        f"the upgrade would remove {abbreviate_names(vital.values())}",
        evidence=source,
        fix="check whether a package source is missing or points to another release; until then, "
        + _hold_advice(plan, vital),
    )


@pytest.mark.claim(severity="warning", breaks="boot", harms=("upgrade",))
def test_upgrade_removes_nothing_else(
    host: str, pending_upgrades: HostDues, host_boot_facts: BootFactsByHost
) -> None:
    """The upgrade removes no packages, except old kernels and renamed packages."""
    plan, source = _require_upgrade_plan(pending_upgrades, host)
    _, others = _classify_removed_packages(plan, boot_facts(host_boot_facts, host))
    expect(
        not others,
        f"the upgrade would remove {abbreviate_names(others)}",
        evidence=source,
        fix=f"keep the packages that you still need; for example, {_hold_advice(plan, others[:1])}",
    )


@pytest.mark.claim(severity="warning", breaks="boot", harms=("upgrade",))
def test_upgrade_holds_nothing_back(host: str, pending_upgrades: HostDues) -> None:
    """The upgrade holds no package back at its old version.

    Notes: Phased updates do not count. Not checked: packages hidden by dnf's ``exclude`` and
    ``versionlock``.
    """
    plan, source = _require_upgrade_plan(pending_upgrades, host)
    why = "dnf --assumeno upgrade --best"
    if plan.manager == "apt":
        why = f"apt-mark showhold; {shlex.join(['apt-get', '-s', 'install', *plan.held[:1]])}"
    expect(
        not plan.held,
        f"the upgrade would hold back {abbreviate_names(plan.held)}",
        evidence=source,
        fix=f"check whether that is intended: {why}",
    )


@pytest.mark.claim(severity="warning", breaks="data", harms=("upgrade",))
def test_upgrade_downgrades_nothing(host: str, pending_upgrades: HostDues) -> None:
    """The upgrade downgrades no package.

    An older version may not be able to read data that the newer one wrote.
    """
    plan, source = _require_upgrade_plan(pending_upgrades, host)
    older = plan.to("downgrade")
    expect(
        not older,
        f"the upgrade would downgrade {abbreviate_names(f'{it.name} to {it.new}' for it in older)}",
        evidence=source,
        fix="correct the package pin or the priority of the source; until then, "
        + _hold_advice(plan, (package.name for package in older)),
    )


def _changes_from_other_releases(plan: UpgradePlan) -> list[PackageChange]:
    return [it for it in plan.incoming if it.release]


def _has_mixed_releases(plan: UpgradePlan) -> bool:
    """Return whether the base system moves to another release while some sources do not."""
    return len(plan.releases) > 1 and any(
        it.name in CORE for it in _changes_from_other_releases(plan)
    )


def _release_skipped_by_upgrade(plan: UpgradePlan) -> str:
    """Return the release that the base system would skip, or an empty string."""
    targets = (it.release for it in _changes_from_other_releases(plan) if it.name in CORE)
    skipped = (release_skipped_by_upgrade(plan.release, it, plan.release_numbers) for it in targets)
    return next(filter(None, skipped), "")


def _describe_package_origin(changes: Iterable[PackageChange]) -> str:
    """Describe which source these packages come from, listing base system packages first."""
    ordered = sorted(changes, key=lambda it: it.name not in CORE)
    return f"{abbreviate_names(it.name for it in ordered)} would come from {ordered[0].source}"


def _package_source_paths(plan: UpgradePlan) -> str:
    return (
        "/etc/apt/sources.list and sources.list.d" if plan.manager == "apt" else "/etc/yum.repos.d"
    )


@pytest.mark.claim(severity="critical", breaks="boot", harms=("upgrade",))
def test_due_packages_are_of_one_release(host: str, pending_upgrades: HostDues) -> None:
    """The upgrade neither skips a distribution release nor mixes two releases.

    Releases are mixed when the base system moves to a new release while some sources stay on the
    old one.

    Notes: Ubuntu may move to the next LTS, and Fedora two releases ahead. Only Debian, Ubuntu,
    Proxmox and Raspbian sources count. With dnf, the tag in a package's version (``el9``, ``fc42``)
    identifies its release.
    """
    plan, source = _require_upgrade_plan(pending_upgrades, host)
    if _has_mixed_releases(plan):
        expect(
            False,
            f"the package sources mix the releases {abbreviate_names(plan.releases)}: "
            f"{_describe_package_origin(_changes_from_other_releases(plan))}",
            evidence=source,
            fix=f"use a single release in {_package_source_paths(plan)} (the host has "
            f"{plan.release}), and refresh the package lists",
        )
    if skipped := _release_skipped_by_upgrade(plan):
        expect(
            False,
            f"the upgrade from {plan.release} would skip release {skipped}, which is not "
            f"supported: {_describe_package_origin(_changes_from_other_releases(plan))}",
            evidence=source,
            fix=f"use release {skipped} in {_package_source_paths(plan)}, upgrade and reboot; "
            "then move to the next release",
        )


@pytest.mark.claim(severity="warning", breaks="boot", harms=("upgrade",))
def test_upgrade_keeps_the_release(host: str, pending_upgrades: HostDues) -> None:
    """No package comes from a different release of the distribution.

    An example is a Debian 13 package on a Debian 12 host. A source that uses ``stable`` moves to
    each new release automatically.
    """
    plan, source = _require_upgrade_plan(pending_upgrades, host)
    foreign = _changes_from_other_releases(plan)
    if foreign and not _has_mixed_releases(plan) and not _release_skipped_by_upgrade(plan):
        releases = abbreviate_names(it.release for it in foreign)
        expect(
            False,
            f"the host has release {plan.release}, but the upgrade includes packages "
            f"from {releases}: "
            f"{_describe_package_origin(foreign)}",
            evidence=source,
            fix=f"if that is intended, follow the release notes of {releases}; otherwise use "
            f"{plan.release} in {_package_source_paths(plan)}",
        )


@pytest.mark.claim(severity="critical", breaks="boot", harms=("upgrade",))
def test_release_checker_finds_no_obstacle(host: str, pending_upgrades: HostDues) -> None:
    """``pve8to9`` reports no failure before an upgrade from Proxmox VE 8 to 9.

    Notes: It runs once a package source uses trixie, without ``--full``, and with the host's files
    read-only. Its warnings are not reported.
    """
    due = _pending_upgrade_facts(pending_upgrades, host)
    checker = value_of(due.checker)
    if not checker:
        pytest.skip(f"no pending release upgrade has a known checker ({due.checker.source})")
    obstacles = value_of(due.obstacles)
    expect(
        not obstacles,
        f"{checker} reports failures: {'; '.join(obstacles)}",
        evidence=due.obstacles.source,
        fix=f"follow the checker's advice until it reports no failure: {checker} --full",
    )


def _pending_kernel_or_skip(plan: UpgradePlan, boot: HostBootFacts) -> str:
    """Return the pending kernel that would boot next. Skips the check if there is none."""
    if not plan.kernels:
        pytest.skip("no kernel upgrade is pending")
    skip_if_container(boot)
    if replacing := [it.kernel for it in plan.incoming if it.in_place]:
        return replacing[0]
    kernels = value_of(boot.kernels)
    # dnf makes each new kernel the default.
    pinned = kernels.pinned if plan.manager == "apt" else ""
    then = kernels.model_copy(update={"images": kernels.images + plan.kernels, "pinned": pinned})
    release = next_kernel(then)
    if release is None or release not in plan.kernels:
        pytest.skip(
            f"{release} would boot, not {abbreviate_names(plan.kernels)} ({boot.kernels.source})"
        )
    return release


def _kernel_package(plan: UpgradePlan, release: str) -> PackageChange:
    """Return the package in the upgrade plan that provides this kernel release."""
    return next(it for it in plan.incoming if it.kernel == release)


def _is_kernel_package(package: str, plan: UpgradePlan, release: str) -> bool:
    """Return whether an installed package is the kernel itself rather than extra modules."""
    return package == _kernel_package(plan, release).name or bool(KERNEL_ITSELF.fullmatch(package))


def _missing_headers_package(plan: UpgradePlan, release: str) -> str:
    """Return this kernel's headers package if it is neither installed nor pending, else ""."""
    there = [*plan.for_kernels]
    there += [
        it.name if plan.manager == "apt" else f"{it.name}-{without_epoch(it.new)}.{it.arch}"
        for it in plan.incoming
    ]
    kernel = _kernel_package(plan, release)
    if kernel.in_place:
        flavour = kernel.name.removeprefix("linux-image-")
        name = f"{kernel.name}-headers" if flavour == kernel.name else f"linux-headers-{flavour}"
        return "" if name in there or f"{name}={kernel.new}" in there else name
    if plan.manager == "dnf":
        name = f"{kernel.name.removesuffix('-core')}-devel-{release.partition('+')[0]}"
        return "" if name in there else name
    if any(it.endswith(f"-headers-{release}") for it in there):
        return ""
    return f"{'proxmox' if release.endswith('-pve') else 'linux'}-headers-{release}"


def _missing_package_for_module(
    module: KernelModuleInUse, plan: UpgradePlan, now: str, release: str
) -> str | None:
    """Return the package that the new kernel still needs in order to have this module.

    Returns an empty string if none is needed, and ``None`` if that cannot be determined.
    """
    package, due = module.package, {it.name for it in plan.incoming}
    by_akmods = package.startswith("kmod-") and any(
        it.startswith("akmod-") and package.startswith(it[1:].rsplit("-", 2)[0])
        for it in plan.for_kernels
    )
    if by_akmods or not (package or module.file.startswith("kernel/")):
        # Debian's DKMS and VirtualBox rebuild these modules. Others were installed by hand.
        rebuilt = plan.manager == "dnf" or module.file.startswith(("updates/dkms/", "misc/"))
        return _missing_headers_package(plan, release) or ("" if rebuilt else None)
    if not package or _is_kernel_package(package, plan, release):
        return ""
    if now in package:
        wanted = package.replace(now, release)
        merged = (
            "-modules-extra-" in package
            and version_series(now, 2) < version_series(release, 2) >= EXTRA_MERGED
        )
        # Ubuntu moves users of an old branch of NVIDIA's driver to a newer one.
        comes = any(BRANCH.sub("", it) == BRANCH.sub("", wanted) for it in due)
        return "" if comes else None if merged else wanted
    if package.startswith("kernel"):
        return "" if package in due else f"{package}-{release}"
    # Red Hat keeps the module ABI stable within a minor release, such as el9_4.
    minor = re.search(r"\.el\d+(_\d+)?\.", now)
    stem = re.sub(r"-\d.*", "", package)
    return "" if (minor and minor[0] in release) or any(it.startswith(stem) for it in due) else None


def _modules_dropped_by_kernel(plan: UpgradePlan, release: str) -> list[str]:
    """Return the in-tree modules in use that the downloaded kernel packages do not contain."""
    own = [it.name for it in plan.incoming if release in it.name and "-modules-" in it.name]
    own = own or [it.name for it in plan.incoming if it.kernel == release]
    if not {*own} <= {*plan.inspected}:
        return []
    return [
        it.name
        for it in plan.modules
        if not it.shipped
        and it.file.startswith("kernel/")
        and (
            _is_kernel_package(it.package, plan, release) if it.package else "nvidia" not in it.file
        )
    ]


@pytest.mark.claim(severity="critical", breaks="boot", harms=("upgrade",))
def test_due_kernel_has_the_modules_in_use(
    host: str, pending_upgrades: HostDues, host_boot_facts: BootFactsByHost
) -> None:
    """The pending kernel will have the drivers and modules that are in use now.

    DKMS and akmods need its headers, and module packages must be upgraded along with it.

    Notes: The kernel's own modules are looked up in its .deb if that is already downloaded
    (``apt-get -d dist-upgrade``), and are otherwise assumed to exist. Whether DKMS can compile a
    module shows only after the upgrade, in ``next_kernel_has_the_modules_in_use``.
    """
    plan, source = _require_upgrade_plan(pending_upgrades, host)
    boot = boot_facts(host_boot_facts, host)
    release, now = _pending_kernel_or_skip(plan, boot), value_of(boot.kernels).running
    needs = {
        it.name: _missing_package_for_module(it, plan, now, release)
        for it in plan.modules
        if not it.shipped
    }
    packages = [*dict.fromkeys(filter(None, needs.values()))]
    expect(
        not packages,
        f"kernel {release} would be installed without {abbreviate_names(packages)}, so "
        "it would have no "
        "module " + abbreviate_names(name for name, package in needs.items() if package),
        evidence=source,
        fix=f"before the reboot, install {', '.join(packages)}",
    )
    dropped = _modules_dropped_by_kernel(plan, release)
    expect(
        not dropped,
        f"the downloaded kernel {release} has no module {abbreviate_names(dropped)}, "
        "which is in use now",
        evidence=source,
        fix=f"keep booting {now} until a new kernel has the module: "
        + _hold_advice(
            plan, (package.name for package in plan.incoming if package.kernel == release)
        ),
    )
    if unsure := [name for name, package in needs.items() if package is None]:
        raise Unproven(
            f"{source}: no known package provides the module {abbreviate_names(unsure)} "
            f"for {release}; "
            "verify again between the upgrade and the reboot"
        )


@pytest.mark.claim(severity="critical", breaks="boot", harms=("upgrade",))
def test_due_kernel_gets_an_initrd(
    host: str, pending_upgrades: HostDues, host_boot_facts: BootFactsByHost
) -> None:
    """If the running kernel has an initrd, the upgrade builds one for the pending kernel."""
    plan, source = _require_upgrade_plan(pending_upgrades, host)
    boot, ground = (
        boot_facts(host_boot_facts, host),
        _pending_upgrade_facts(pending_upgrades, host).ground,
    )
    release, kernels = _pending_kernel_or_skip(plan, boot), value_of(boot.kernels)
    package = _kernel_package(plan, release)
    # A Raspberry Pi's firmware loads a kernel that is not among the images.
    seen = kernels.running in kernels.images or package.name.startswith("raspberrypi")
    if seen and kernels.running not in kernels.initrds:
        pytest.skip(f"the running kernel {kernels.running} has no initrd ({boot.kernels.source})")
    creators = {*value_of(ground).initrd_makers} - {it.name for it in plan.to("remove")}
    creators |= {it.name for it in plan.to("install")} & {"initramfs-tools", "dracut"}
    expect(
        bool(creators),
        f"kernel {release} would be installed, but no hook in /etc/kernel would build its initrd",
        evidence=(source, ground.source),
        fix="restore the hook of initramfs-tools or dracut, or build the initrd before the reboot",
    )


@pytest.mark.claim(severity="critical", breaks="boot", harms=("upgrade",))
def test_upgrade_has_room(host: str, pending_upgrades: HostDues) -> None:
    """There is enough disk space for the downloads, the packages, and each new kernel and initrd.

    Notes: A new kernel is assumed to be 10% larger than the running one. dnf 4 does not report how
    much packages grow. Not checked: proxmox-boot-tool partitions, which are not mounted.
    """
    plan, source = _require_upgrade_plan(pending_upgrades, host)
    fact = _pending_upgrade_facts(pending_upgrades, host).ground
    ground = value_of(fact)
    image, initrd = (ground.sizes.get(it, 0) for it in ("image", "initrd"))
    # dnf removes the oldest kernel before it makes the new initrd.
    freed = {it.kernel for it in plan.to("remove") if it.kernel and plan.manager == "dnf"}
    boot = len(plan.kernels) * image + max(len(plan.kernels) - len(freed), 0) * initrd
    if not plan.kernels and any(NEW_INITRD.fullmatch(it.name) for it in plan.incoming):
        boot = initrd
    needs = {
        "/usr": max(plan.growth, 0),
        "/var/cache": plan.download,
        "/boot": int(boot * KERNEL_GROWTH),
    }
    needs |= dict.fromkeys(ground.copies, needs["/boot"] * bool(plan.kernels))
    by_device: Counter[str] = Counter()
    for space in ground.spaces:
        by_device[space.device] += needs.get(space.path, 0)
    full = {
        it.device: f"{it.path} has {it.free // MIB} MiB free, and the upgrade needs "
        f"{-(-by_device[it.device] // MIB)} MiB"
        for it in reversed(ground.spaces)
        if it.free < by_device[it.device]
    }
    old = "apt-get -s autoremove" if plan.manager == "apt" else "rpm -q kernel-core"
    expect(
        not full,
        "; ".join(full.values()),
        evidence=(source, fact.source),
        fix=f"free up space; to list old kernels that could be removed: {old}",
    )
    devices = {it.path: it.device for it in ground.spaces}
    if plan.kernels and not image and devices.get("/boot") not in (None, devices.get("/usr")):
        raise Unproven(
            "the running kernel is not in /boot, so the size of the new one cannot be estimated; "
            "check the free space: df -h /boot"
        )


@pytest.mark.claim(severity="warning", breaks="boot", harms=("upgrade",))
def test_upgrade_keeps_changed_configuration(host: str, pending_upgrades: HostDues) -> None:
    """The upgrade brings no new version of a configuration file that you have changed.

    dpkg would stop and prompt, even for a deleted file, and rpm would rename your file to
    ``.rpmsave``.

    Notes: The result is definite only if the .deb is already downloaded, and never for files
    managed by ucf or rpm.
    """
    plan, source = _require_upgrade_plan(pending_upgrades, host)
    certain = [f"{it.path} ({it.package})" for it in plan.edited if it.certain]
    expect(
        not certain,
        f"the upgrade would ask whether to replace your {abbreviate_names(certain)}",
        evidence=source,
        fix="keep your versions when dpkg asks, and merge each .dpkg-dist file afterwards",
    )
    if plan.edited:
        files = abbreviate_names(f"{it.path} ({it.package})" for it in plan.edited)
        advice = (
            "download the packages so that they can be compared: apt-get -d dist-upgrade"
            if plan.manager == "apt"
            else "look for .rpmsave files after the upgrade"
        )
        raise Unproven(
            f"you have changed or deleted {files}, and the upgrade may bring a new version; "
            f"{advice}"
        )


@pytest.mark.claim(severity="warning", breaks="delay", harms=("upgrade",))
def test_upgrade_restarts_nothing_that_others_need(
    host: str, pending_upgrades: HostDues, host_boot_facts: BootFactsByHost
) -> None:
    """Services that the upgrade restarts do not interrupt other services or remove routing rules.

    A restart also restarts every service that requires the restarted one. Restarting
    systemd-networkd can remove the routing policy rules of a tunnel or another program.

    Notes: The maintainer scripts of the installed version show whether a package restarts its
    services. Not checked: restarts by needrestart.
    """
    plan, source = _require_upgrade_plan(pending_upgrades, host)
    boot = boot_facts(host_boot_facts, host)
    active = [it for it in _running_unit_names(boot) if it.endswith(".service")]
    restarted = plan.restarted(active)
    along = {
        unit.name: others
        for unit in value_of(boot.units)
        if unit.name in restarted
        and (others := [it for it in unit.required_by if it in active and it not in restarted])
    }
    expect(
        not along,
        "; ".join(
            f"the upgrade restarts {name}, which also restarts {abbreviate_names(it)}"
            for name, it in along.items()
        ),
        evidence=(source, boot.units.source),
        fix="upgrade at a time when these services may be interrupted",
    )
    if NETWORKD not in restarted or any(
        it.name == "systemd" and version_series(it.new, 1) in KEEP_FOREIGN_RULES
        for it in plan.incoming
    ):
        return
    fact = _pending_upgrade_facts(pending_upgrades, host).rules
    rules, up = value_of(fact), {it.name for it in value_of(boot.units) if it.active == "active"}
    tunnels = [it for it in rules.tunnels if f"wg-quick@{it}.service" in up]
    whose = (
        f"of {abbreviate_names(tunnels)}"
        if tunnels
        else f"with priority {abbreviate_names(rules.priorities)}"
    )
    expect(
        not (rules.removed and (tunnels or rules.priorities)),
        f"the upgrade restarts {NETWORKD}, which removes the routing policy rules {whose}; that "
        "traffic would then use the main routing table",
        evidence=(source, fact.source),
        fix="before the upgrade, set ManageForeignRoutingPolicyRules=no under [Network] in "
        "/etc/systemd/networkd.conf.d/keep-rules.conf (needs systemd 249)",
    )


@pytest.mark.claim(severity="warning", breaks="delay", harms=("upgrade",))
def test_upgrade_keeps_containers_up(
    host: str, pending_upgrades: HostDues, host_boot_facts: BootFactsByHost, inventory: Inventory
) -> None:
    """Docker has no pending upgrade, or has ``live-restore`` enabled.

    Otherwise the upgrade restarts Docker, which stops every container.
    """
    plan, source = _require_upgrade_plan(pending_upgrades, host)
    due = [it.name for it in plan.incoming if it.name in ENGINES and it.name in plan.restarting]
    if not due:
        return
    containers = running_permanent_containers(docker_facts(boot_facts(host_boot_facts, host)))
    ground = _pending_upgrade_facts(pending_upgrades, host).ground
    down = [it.name for it in containers if it.restart_policy not in BOOT_RESTART_POLICIES]
    expect(
        value_of(ground).live_restore,
        f"upgrading {due[0]} restarts Docker, which stops "
        f"{abbreviate_names(it.name for it in containers)}"
        + f"; Docker would not start {abbreviate_names(down)} again"
        * bool(down),
        evidence=(source, ground.source),
        fix='set "live-restore": true in /etc/docker/daemon.json, and reload Docker',
        touches=declared_compose_projects(inventory, host),
    )


def _data_format_version(version: str, numbers: int) -> str:
    return ".".join(map(str, version_series(version, numbers)))


@pytest.mark.claim(severity="critical", breaks="data", harms=("upgrade",))
def test_upgrade_keeps_the_database_format(
    host: str, pending_upgrades: HostDues, host_boot_facts: BootFactsByHost
) -> None:
    """The upgrade does not change the major version of a running database server.

    After such a change, PostgreSQL, MariaDB, MySQL or MongoDB rejects its data or converts it
    irreversibly.

    Notes: Debian installs a new PostgreSQL alongside the old one, which is a finding only if the
    old one is removed.
    """
    plan, source = _require_upgrade_plan(pending_upgrades, host)
    units = _running_unit_names(boot_facts(host_boot_facts, host))
    changing = {
        it.name: f"{it.name} would be removed while its database cluster is running"
        for it in plan.to("remove")
        if (match := re.fullmatch(r"postgresql-([\d.]+)", it.name))
        and any(unit.startswith(f"postgresql@{match[1]}-") for unit in units)
    }
    for packages, service, numbers in DATABASES:
        changes = [it for it in plan.changes if re.fullmatch(packages, it.name)]
        old = {_data_format_version(it.old, numbers): it.name for it in changes if it.old}
        new = {_data_format_version(it.new, numbers) for it in changes if it.new} - {*old}
        if new and any(re.fullmatch(service, it) for it in units):
            newest = max(new, key=version_sort_key)
            changing |= {
                it: f"{it} would go from version {now} to {newest}, which changes its data format"
                for now, it in old.items()
            }
    expect(
        not changing,
        "; ".join(changing.values()),
        evidence=source,
        fix=f"migrate the data separately, from a dump; until then, {_hold_advice(plan, changing)}",
    )
