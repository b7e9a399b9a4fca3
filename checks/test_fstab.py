"""Check that everything in fstab mounts at boot without waiting for a missing device or server.

Reads /etc/fstab, /etc/crypttab, /etc/hosts, cloud-init's templates, lsblk and links under /dev. The
network mount checks recommend ``_netdev,nofail,x-systemd.automount``: the boot does not wait,
and the mount is retried on each access. Containers have no automount, so NFS gets ``bg`` there.
"""

from collections.abc import Iterable, Mapping

import pytest

from blackstart.checking import (
    BootFactsByHost,
    HostBootView,
    Unproven,
    boot_facts,
    cite_lines,
    expect,
    has_independent_resolver,
    skip_if_container,
    value_of,
)
from blackstart.checking.stacked_mounts import find_unordered_sources
from blackstart.facts import FstabLine, HostBootFacts, Inventory
from blackstart.helpers.findings import (
    DAEMON_RELOAD_COMMAND,
    edit_lines_command,
    format_duration,
    join_fixes,
)
from blackstart.helpers.storage import (
    follow_bind_mount,
    fstab_devices,
    fstab_entry_containing,
    has_block_device_source,
    has_mount_timeout,
    invalid_mount_option_fix,
    is_automount,
    is_compatible_fstype,
    is_ip_address,
    is_mounted_automatically,
    is_network_mount,
    is_network_type_known_to_systemd,
    is_numbered_raid_array,
    is_on_only_disk_of_kind,
    is_required_for_boot,
    is_unstable_device_name,
    misspelled_mount_options,
    mount_retry_duration_s,
    mount_servers,
    network_mount_options_fix,
    required_network_mount_fix,
    resolve_block_device,
    visible_mount_at,
)

pytestmark = pytest.mark.check

REQUIRES = ("x-systemd.requires=", "x-systemd.requires-mounts-for=")
RANDOM_KEYS = ("/dev/urandom", "/dev/random", "/dev/hwrng")
NOT_SHOWN = (
    "umask",
    "acl",
    "user_xattr",
    "barrier",
    "data",
    "errors",
    "commit",
    "mode",
    "uid",
    "gid",
)
"""Valid options that /proc/self/mounts renames, or omits when they have their default value."""


def _network_fstab_lines(facts: HostBootFacts) -> list[FstabLine]:
    """Return the network mounts in fstab. Skips the check if there are none."""
    found = [line for line in value_of(facts.fstab) if is_network_mount(line)]
    if not found:
        pytest.skip(f"there is no network mount in {facts.fstab.source}")
    return found


def _block_device_fstab_lines(facts: HostBootFacts) -> list[FstabLine]:
    """Return the fstab entries for block devices. Skips the check if there are none."""
    found = [line for line in value_of(facts.fstab) if has_block_device_source(line)]
    if not found:
        pytest.skip(f"there is no block device in {facts.fstab.source}")
    value_of(facts.devices)
    value_of(facts.device_links)
    return found


def _underlying_fstab_line(line: FstabLine, lines: Iterable[FstabLine]) -> FstabLine:
    """Return the fstab entry that this one really depends on, preferring a network mount.

    Bind mounts and ``x-systemd.requires`` are followed.
    """
    lines = [*lines]
    found = [follow_bind_mount(line, lines)]
    for option in line.options:
        if option.startswith(REQUIRES):
            path = option.partition("=")[2]
            if path.endswith(".mount"):  # systemd.unit(5): dashes stand for slashes
                path = f"/{path.removesuffix('.mount').replace('-', '/')}"
            entry = fstab_entry_containing(path, [it for it in lines if it != line])
            found += [follow_bind_mount(entry, lines)] if entry else []
    return next(filter(is_network_mount, found), found[0])


def _inventory_mount_names(
    inventory: Inventory, host: str, lines: Iterable[FstabLine]
) -> tuple[str, ...]:
    """Return the inventory names of the mounts at the paths of these fstab lines."""
    paths = {line.path for line in lines}
    mounts = inventory.mounts.items()
    return tuple(name for name, item in mounts if item.host == host and item.path in paths)


def _runs_cloud_init(facts: HostBootFacts) -> bool:
    """Return whether cloud-init runs at boot, as opposed to only having left its files behind."""
    return any(
        unit.name.startswith("cloud-init") and unit.active == "active"
        for unit in value_of(facts.units)
    )


def _is_served_by_own_guest(inventory: Inventory, host: str, lines: Iterable[FstabLine]) -> bool:
    """Return whether one of the host's own guests serves one of these mounts."""
    guests = inventory.guests_of(host)
    own = {name for guest in guests.values() for name in (str(guest.address), *guest.names)}
    return any(server in own | {*guests} for line in lines for server in mount_servers(line))


@pytest.mark.claim(severity="warning", breaks="boot")
def test_fstab_is_understood(host: str, host_boot_facts: BootFactsByHost) -> None:
    """Every fstab line has all required fields, and no option contains a carriage return.

    Notes: Other files are not searched for carriage returns.
    """
    boot = HostBootView(host_boot_facts, host)
    wrong = boot.malformed_fstab_lines
    boot.expect(
        not wrong,
        "; ".join(f"{line.where} is malformed: {line.text}" for line in wrong),
        lines=wrong,
        fix=edit_lines_command(wrong, "correct the line", then="findmnt --verify"),
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_mount_options_are_valid(host: str, host_boot_facts: BootFactsByHost) -> None:
    """The kernel accepts the mount options of every fstab entry that is required at boot or in use.

    Notes: The kernel parses the options of local file systems without mounting anything, which
    needs root, Perl and a driver with the fsconfig(2) interface. Without these, an option that the
    current mount does not show is unproven if fstab changed since the boot. A misspelled common
    option, such as ``defualts``, always fails, also for NFS. Not checked: CIFS and FUSE options,
    and options that conflict with each other or with the file system on the disk.
    """
    boot = HostBootView(host_boot_facts, host)
    lines = [
        line
        for line in boot.fstab
        if is_required_for_boot(line)
        or (is_mounted_automatically(line) and visible_mount_at(boot.mounted, line.path))
    ]
    _expect_valid_options(boot, {line: [*misspelled_mount_options(line)] for line in lines})
    parsed = [
        (line, it) for it in boot.suspect_fstab_options for line in lines if it.line == line.line
    ]
    _expect_valid_options(
        boot, {line: [it.name for at, it in parsed if at == line and it.rejected] for line in lines}
    )
    unchecked = [
        f"{it.name} ({line.where})"
        for line, it in parsed
        if it.name not in (*NOT_SHOWN, *_current_mount_options(boot, line))
    ]
    if unchecked:
        raise Unproven(
            f"could not test whether the kernel accepts the mount option {', '.join(unchecked)}; "
            "that needs root, Perl and a recent driver"
        )


def _current_mount_options(boot: HostBootView, line: FstabLine) -> list[str]:
    mount = visible_mount_at(boot.mounted, line.path)
    return [option.partition("=")[0] for option in mount.options] if mount else []


def _expect_valid_options(boot: HostBootView, invalid: Mapping[FstabLine, list[str]]) -> None:
    lines = [line for line, names in invalid.items() if names]
    boot.expect(
        not lines,
        "; ".join(
            f"{line.path} would not be mounted: {line.fstype} rejects the option "
            f"{', '.join(invalid[line])} in {line.where}"
            for line in lines
        ),
        lines=lines,
        fix=join_fixes(
            invalid_mount_option_fix(line, name, boot.facts)
            for line in lines
            for name in invalid[line]
        ),
        items=(line.path for line in lines),
    )


@pytest.mark.claim(
    severity="critical", breaks="boot", incident="2026-04-13-nas-mounts-after-power-loss"
)
def test_network_mount_names_its_server_by_address(
    host: str, host_boot_facts: BootFactsByHost, inventory: Inventory
) -> None:
    """A network mount refers to its server by IP address, or by a name in /etc/hosts.

    Any other name needs a DNS server, which may be a guest that is itself waiting for this mount.
    An /etc/hosts line that cloud-init removes at each boot (``manage_etc_hosts``) does not count.

    Notes: Entries with ``noauto`` are exempt.
    """
    facts = boot_facts(host_boot_facts, host)
    lines = [line for line in _network_fstab_lines(facts) if is_mounted_automatically(line)]
    entries = value_of(facts.hosts_file)
    if any(entry.is_lost_at_boot for entry in entries) and _runs_cloud_init(facts):
        entries = tuple(entry for entry in entries if not entry.is_lost_at_boot)
    local = {name.lower() for entry in entries for name in entry.names}
    unclear = [line for line in lines if not mount_servers(line)]
    named = {
        line: [
            server
            for server in mount_servers(line)
            if not is_ip_address(server) and server.lower() not in local
        ]
        for line in lines
    }
    wrong = [line for line, names in named.items() if names]
    expect(
        not wrong,
        "; ".join(
            f"{line.path} is mounted from the DNS name {', '.join(named[line])}, so the "
            "mount fails if DNS is "
            "not up yet at boot"
            for line in wrong
        ),
        evidence=cite_lines(host, wrong),
        fix=edit_lines_command(
            wrong, "replace the server's name with its IP address", then=DAEMON_RELOAD_COMMAND
        ),
        touches=_inventory_mount_names(inventory, host, wrong),
        harms=("cold-start",) if has_independent_resolver(facts, inventory, host) else None,
        items=(line.path for line in wrong),
    )
    if unclear:
        raise Unproven(
            "cannot identify the server in these fstab lines: "
            f"{', '.join(cite_lines(host, unclear))}"
        )


@pytest.mark.claim(
    severity="critical", breaks="boot", incident="2026-04-13-nas-mounts-after-power-loss"
)
def test_network_mount_is_not_required(
    host: str, host_boot_facts: BootFactsByHost, inventory: Inventory
) -> None:
    """Network mounts have ``nofail``, so the host boots even if the NAS is down.

    This also applies to ``bind`` and ``loop`` mounts from a network mount, and to mounts that
    depend on one through ``x-systemd.requires``.

    Notes: ``noauto``, ``x-systemd.automount`` and the NFS option ``bg`` also pass.
    """
    boot = HostBootView(host_boot_facts, host)
    _network_fstab_lines(boot.facts)
    lines = boot.fstab
    sources = {
        line: _underlying_fstab_line(line, lines) for line in lines if is_required_for_boot(line)
    }
    wrong = [line for line, source in sources.items() if is_network_mount(source)]
    boot.expect(
        not wrong,
        f"the boot requires {', '.join(line.path for line in wrong)}, so it hangs or fails if the "
        "file server is down",
        lines=wrong,
        fix=required_network_mount_fix(wrong, boot.facts),
        touches=_inventory_mount_names(inventory, host, wrong),
        # A plain reboot is safe as long as the server stays up.
        harms=None
        if _is_served_by_own_guest(inventory, host, map(sources.__getitem__, wrong))
        else ("cold-start",),
        items=(line.path for line in wrong),
    )


@pytest.mark.claim(
    severity="warning", breaks="delay", incident="2026-04-13-nas-mounts-after-power-loss"
)
def test_network_mount_is_bounded(
    host: str, host_boot_facts: BootFactsByHost, inventory: Inventory
) -> None:
    """Network mounts wait for the network, and have a timeout or are mounted on demand.

    Otherwise an unreachable server delays the boot by 90 s for each mount. ``x-systemd.automount``
    mounts on demand.

    Notes: ``_netdev`` is needed only if systemd does not recognise the type as a network file
    system. Not checked: the server's grace period, which NAS drills measure.
    """
    boot = HostBootView(host_boot_facts, host)
    lacking = {
        line: [
            *(
                ["_netdev"]
                * (not ("_netdev" in line.options or is_network_type_known_to_systemd(line)))
            ),
            *(["a mount timeout"] * (not has_mount_timeout(line))),
        ]
        for line in _network_fstab_lines(boot.facts)
        if is_mounted_automatically(line) and not is_automount(line)
    }
    wrong = [line for line, options in lacking.items() if options]
    boot.expect(
        not wrong,
        "; ".join(
            f"network mount {line.path} lacks {' and '.join(lacking[line])}"
            + ", and stays unmounted if its server boots later than this host"
            * ("nofail" in line.options and not has_mount_timeout(line))
            for line in wrong
        ),
        lines=wrong,
        fix=network_mount_options_fix(wrong, boot.facts),
        touches=_inventory_mount_names(inventory, host, wrong),
        items=(line.path for line in wrong),
    )


def _format_retry_period(seconds: float) -> str:
    return f"for {format_duration(seconds)}" if seconds else "once"


@pytest.mark.claim(
    severity="warning", breaks="boot", incident="2026-04-13-nas-mounts-after-power-loss"
)
def test_network_mount_outlasts_the_boot_of_its_server(
    host: str, host_boot_facts: BootFactsByHost, inventory: Inventory
) -> None:
    """After a power cut, a network mount is retried until its server has had time to boot.

    That time is the server's ``boot_budget``. A mount that gives up earlier has to be mounted by
    hand.

    Notes: ``x-systemd.automount`` and ``bg`` retry long enough.
    """
    facts = boot_facts(host_boot_facts, host)
    lines = [line for line in _network_fstab_lines(facts) if is_mounted_automatically(line)]
    names = {name.lower(): it.address for it in value_of(facts.hosts_file) for name in it.names}
    budgets = {
        str(node.address): node.boot_budget
        for name, node in inventory.nodes.items()
        if name != host and "boot_budget" in node.model_fields_set
    }
    waits = {
        line: budgets[address]
        for line in lines
        for server in mount_servers(line)
        if (address := names.get(server.lower(), server)) in budgets
    }
    if not waits:
        pytest.skip(
            "no server of this host's network mounts has a boot_budget (inventory: "
            "nodes), the time that its boot may take"
        )
    wrong = [line for line, needed_s in waits.items() if mount_retry_duration_s(line) < needed_s]
    expect(
        not wrong,
        "; ".join(
            f"mounting {line.path} is tried only "
            f"{_format_retry_period(mount_retry_duration_s(line))}, "
            f"but its server may take {format_duration(waits[line])} to boot"
            for line in wrong
        ),
        evidence=(*cite_lines(host, wrong), "inventory: boot_budget"),
        fix=network_mount_options_fix(wrong, facts),
        touches=_inventory_mount_names(inventory, host, wrong),
        items=(line.path for line in wrong),
    )


@pytest.mark.claim(severity="critical", breaks="boot", incident="hypervisor-down")
def test_disk_is_named_by_what_it_is(host: str, host_boot_facts: BootFactsByHost) -> None:
    """Disks are identified by UUID, label or id, not by kernel name.

    /dev/sdb may be a different disk after a reboot, and so may /dev/md0 if it has no entry in
    ``mdadm.conf``.

    Notes: Covers fstab and crypttab, including names such as /dev/dm-1 and /dev/bcache1. Entries
    with ``noauto`` are exempt.
    """
    facts = boot_facts(host_boot_facts, host)
    volumes = value_of(facts.crypttab)

    def may_change(spec: str) -> bool:
        return is_unstable_device_name(spec) and not is_on_only_disk_of_kind(
            spec, facts.devices.value or ()
        )

    lines = [
        line
        for line in value_of(facts.fstab)
        if is_mounted_automatically(line) and any(map(may_change, fstab_devices(line)))
    ]
    locked = [
        entry for entry in volumes if "noauto" not in entry.options and may_change(entry.device)
    ]
    arrays = [
        line
        for line in value_of(facts.fstab)
        if is_mounted_automatically(line) and is_numbered_raid_array(line.spec)
    ]
    below = [
        entry
        for entry in volumes
        if "noauto" not in entry.options and is_numbered_raid_array(entry.device)
    ]
    if (arrays or below) and not value_of(facts.mdadm_conf_array_uuids):
        lines, locked = lines + arrays, locked + below
    found = [f"{line.path} uses {', '.join(fstab_devices(line))}" for line in lines]
    found += [f"{entry.name} uses {entry.device}" for entry in locked]
    expect(
        not found,
        f"{'; '.join(found)}, and such a device name may refer to a different disk after a reboot",
        evidence=cite_lines(host, (*lines, *locked)),
        fix="lsblk -o NAME,UUID,LABEL; "
        + edit_lines_command(
            (*lines, *locked), "replace the device name with UUID=...", then=DAEMON_RELOAD_COMMAND
        ),
    )


def _is_uuid_of_random_key_swap(spec: str, facts: HostBootFacts) -> bool:
    """Return whether ``spec`` is the UUID of encrypted swap that is reformatted at each boot.

    Swap with a random key gets a new UUID every time (crypttab(5), swap).
    """
    device = resolve_block_device(spec, facts)
    made = {f"/dev/mapper/{it.name}" for it in facts.crypttab.value or () if it.key in RANDOM_KEYS}
    return device is not None and device.path in made and "uuid" in spec.lower()


@pytest.mark.claim(severity="critical", breaks="boot", incident="hypervisor-down")
def test_required_device_is_there(host: str, host_boot_facts: BootFactsByHost) -> None:
    """Every device that the boot requires exists now.

    A missing device delays the boot by 90 s and then makes it fail.

    Notes: Includes swap devices. For mount units, only whether something starts them is checked.
    """
    facts = boot_facts(host_boot_facts, host)
    skip_if_container(facts)
    lines = _block_device_fstab_lines(facts)
    wanted = [(line, spec) for line in lines for spec in fstab_devices(line)]
    wrong = [
        (line, spec)
        for line, spec in wanted
        if is_required_for_boot(line)
        and (resolve_block_device(spec, facts) is None or _is_uuid_of_random_key_swap(spec, facts))
    ]
    expect(
        not wrong,
        "the boot would wait for a missing device: "
        f"{', '.join(f'{spec} ({line.path})' for line, spec in wrong)}",
        evidence=(*cite_lines(host, (line for line, _ in wrong)), facts.devices.source),
        fix=edit_lines_command(
            (line for line, _ in wrong),
            "correct the line (for swap with a random key, use /dev/mapper/NAME), or add nofail",
            then=DAEMON_RELOAD_COMMAND,
        ),
        items=(line.path for line, _ in wrong),
    )


@pytest.mark.claim(
    severity="critical", breaks="boot", incident="2026-04-13-nas-mounts-after-power-loss"
)
def test_declared_type_is_the_real_one(host: str, host_boot_facts: BootFactsByHost) -> None:
    """The file system type in fstab matches the type on the disk.

    Otherwise the mount fails.
    """
    facts = boot_facts(host_boot_facts, host)
    skip_if_container(facts)
    wrong, unknown = [], []
    for line in _block_device_fstab_lines(facts):
        found = resolve_block_device(fstab_devices(line)[0], facts)
        if found is not None and not found.fstype:
            # An empty drive has no file system type, which matters only if it is mounted at boot.
            unknown += [line] * is_mounted_automatically(line)
        elif found is not None and not is_compatible_fstype(line.fstype, found.fstype):
            wrong.append((line, found.fstype))
    expect(
        not wrong,
        "; ".join(
            f"{line.path} will not be mounted: it is {real}, but fstab says {line.fstype}"
            for line, real in wrong
        ),
        evidence=(*cite_lines(host, (line for line, _ in wrong)), facts.devices.source),
        fix=edit_lines_command(
            (line for line, _ in wrong), "correct the file system type", then=DAEMON_RELOAD_COMMAND
        ),
        items=(line.path for line, _ in wrong),
    )
    if unknown:
        specs = ", ".join(line.spec for line in unknown)
        raise Unproven(f"{facts.devices.source}: no file system type is reported for {specs}")


@pytest.mark.claim(severity="warning", breaks="boot")
def test_mounts_wait_for_their_sources(host: str, host_boot_facts: BootFactsByHost) -> None:
    """A mount that combines directories of other mounts is mounted after those.

    systemd mounts them all at once. An overlay, or a mergerfs pool whose pattern matches
    directories on its disks, then starts without the files of a slow disk.
    """
    boot = HostBootView(host_boot_facts, host)
    early = [*find_unordered_sources(boot.fstab, boot.units)]
    boot.expect(
        not early,
        "; ".join(
            f"{line.path} may be mounted before {', '.join(paths)}, and then lacks the files there"
            for line, paths in early
        ),
        lines=[line for line, _ in early],
        fix=join_fixes(
            edit_lines_command(
                [line],
                f"add {','.join(REQUIRES[1] + path for path in paths)} to its options",
                then=DAEMON_RELOAD_COMMAND,
            )
            for line, paths in early
        ),
        items=(line.path for line, _ in early),
    )
