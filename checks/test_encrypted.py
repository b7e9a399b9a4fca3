"""Check that every encrypted volume is unlocked at boot without anyone typing a passphrase.

Reads /etc/crypttab, the volumes' headers, /sys/class/block, unit files, /etc/initramfs-tools and
/proc/cmdline.
"""

import pytest

from blackstart.checking import BootFactsByHost, Unproven, boot_facts, cite_lines, expect, value_of
from blackstart.facts import CrypttabLine, FstabLine, HostBootFacts
from blackstart.helpers.boot import (
    CUSTOM_UNIT_DIRECTORIES,
    NETWORK_MANAGER_UNIT,
    NETWORKD_UNIT,
    REMOTE_CRYPTSETUP_TARGET,
    STARTED_BY_BOOT_WITHIN_S,
    find_boot_script_running,
    services_using_path_at_boot,
)
from blackstart.helpers.storage import (
    follow_bind_mount,
    fstab_entry_containing,
    has_block_device_source,
    is_mounted_automatically,
    is_network_mount,
    is_required_for_boot,
    resolve_block_device,
)

pytestmark = pytest.mark.check

UNCLEAR_KEYS = {
    "keyscript=": "a keyscript",
    "fido2-device=": "an unattended security token",
    "pkcs11-uri=": "an unattended smart card",
    "try-empty-password": "an empty passphrase",
}
"""crypttab(5) options that may or may not need user interaction, with a description of each."""
CLEVIS_SYSTEMD_ADVICE = (
    "the initrd unlocks only the root volume; other volumes need the package clevis-systemd, with "
    "clevis-luks-askpass.path enabled"
)
CLEVIS_ADVICE = (
    "bind {} to the TPM with Clevis (packages clevis-tpm2 and clevis-initramfs), and rebuild the "
    "initrd; see clevis-luks-bind(1)"
)
CRYPTENROLL_ADVICE = (
    "enrol the TPM for {} with systemd-cryptenroll(1), add the option tpm2-device=auto in "
    "/etc/crypttab, and rebuild the initrd"
)
DHCP_METHODS = ("dhcp", "on", "any", "bootp", "rarp", "both")
YES = ("yes", "true", "on", "1")


def _is_key_on_present_device(key: str, facts: HostBootFacts) -> bool:
    """Return whether a ``/FILE:DEVICE`` key is on a device that is present, such as a USB stick."""
    path, _, spec = key.partition(":")
    if not (path.startswith("/") and spec):
        return False
    value_of(facts.devices)
    value_of(facts.device_links)
    return resolve_block_device(spec, facts) is not None


def _is_unlocked_by_tpm(entry: CrypttabLine) -> bool:
    """Return whether the TPM unlocks the volume without a PIN (crypttab(5), ``tpm2-pin=``)."""
    options = dict(option.partition("=")[::2] for option in entry.options)
    given = entry.chip or "tpm2-device" in options
    return given and options.get("tpm2-pin", "no") not in YES


def _has_derived_key(entry: CrypttabLine) -> bool:
    """Return whether Debian's initrd derives this volume's key from another unlocked volume."""
    scripts = (it.rpartition("/")[2] for it in entry.options if it.startswith("keyscript="))
    return entry.early and any(it.endswith("decrypt_derived") for it in scripts)


def _unattended_unlock_fix(wrong: list[CrypttabLine]) -> str:
    """Return instructions for unlocking these volumes unattended.

    ``nofail`` is not suggested for volumes that the initrd unlocks, because the boot needs them.
    """
    if any(entry.clevis and not entry.key for entry in wrong):
        return CLEVIS_SYSTEMD_ADVICE
    if wrong and all(entry.early for entry in wrong):
        how = CLEVIS_ADVICE if any(entry.debian for entry in wrong) else CRYPTENROLL_ADVICE
        return how.format(wrong[0].device.replace("UUID=", "/dev/disk/by-uuid/"))
    return (
        "bind the volume to a TPM or a Tang server (systemd-cryptenroll, clevis), or add nofail "
        "if nothing needs it"
    )


def _needs_network_key_too_early(entry: CrypttabLine, facts: HostBootFacts) -> bool:
    """Return whether the key file is on a network mount but is needed before the network is up.

    A volume waits for the network only if it has ``_netdev`` (crypttab(5)).
    """
    lines = value_of(facts.fstab)
    holder = fstab_entry_containing(entry.key, lines)
    return (
        not {"_netdev", "nofail", "noauto"} & {*entry.options}
        and holder is not None
        and is_network_mount(follow_bind_mount(holder, lines))
    )


def _fstab_lines_for_volume(entry: CrypttabLine, facts: HostBootFacts) -> list[FstabLine]:
    """Return the fstab lines that mount this encrypted volume at boot, under any device name."""
    path = f"/dev/mapper/{entry.name}"
    lines = [line for line in value_of(facts.fstab) if is_mounted_automatically(line)]
    found = ((line, resolve_block_device(line.spec, facts)) for line in lines)
    return [it for it, device in found if it.spec == path or (device and device.path == path)]


def _contacts_tang_before_network(entry: CrypttabLine, facts: HostBootFacts) -> bool:
    """Return whether the boot tries to unlock a volume through Tang before the network is up.

    NetworkManager starts only after ``cryptsetup.target``. Both it and ifupdown also start only
    after ``local-fs.target``.
    """
    if entry.bound not in ("tang", "shares") or entry.key or entry.early or entry.online:
        return False
    # dracut leaves the network up after unlocking the root; initramfs-tools takes it down.
    online = any(
        it.early and it.bound == "tang" and not it.debian for it in value_of(facts.crypttab)
    )
    active = {unit.name for unit in value_of(facts.units) if unit.active == "active"}
    if online or "noauto" in entry.options or NETWORKD_UNIT in active:
        return False
    awaited = any(
        is_required_for_boot(line) and "_netdev" not in line.options
        for line in _fstab_lines_for_volume(entry, facts)
    )
    return awaited or (
        NETWORK_MANAGER_UNIT in active and not {"_netdev", "nofail"} & {*entry.options}
    )


def _was_unlocked_at_last_boot(entry: CrypttabLine, facts: HostBootFacts) -> bool:
    """Return whether the volume was unlocked early in the last boot, automatically or by hand."""
    name = f"systemd-cryptsetup@{entry.name.replace('-', chr(92) + 'x2d')}.service"
    return any(
        it.name == name and 0 < it.since_s <= STARTED_BY_BOOT_WITHIN_S
        for it in value_of(facts.units)
    )


def _is_netdev_volume_never_unlocked(entry: CrypttabLine, facts: HostBootFacts) -> bool:
    """Return whether nothing unlocks this ``_netdev`` volume at boot.

    That happens if ``remote-cryptsetup.target`` is disabled and no mount refers to the volume's
    device directly (systemd-cryptsetup-generator(8)).
    """
    if (
        "_netdev" not in entry.options
        or "noauto" in entry.options
        or entry.early
        or value_of(facts.unit_file_states).get(REMOTE_CRYPTSETUP_TARGET) != "disabled"
    ):
        return False
    path, units = f"/dev/mapper/{entry.name}", value_of(facts.units)
    own = {it.where for it in units if it.where and it.file.startswith(CUSTOM_UNIT_DIRECTORIES)}
    return not (
        any(it.name == REMOTE_CRYPTSETUP_TARGET and it.wanted_by for it in units)
        or any(it.spec == path for it in _fstab_lines_for_volume(entry, facts))
        or any(it.source == path and it.target in own for it in value_of(facts.mounted))
    )


def _is_volume_needed_at_boot(entry: CrypttabLine, facts: HostBootFacts) -> bool:
    """Return whether the volume is mounted now and something that starts at boot needs it."""
    path = f"/dev/mapper/{entry.name}"
    mounts = [item.target for item in facts.mounted.value or () if item.source == path]
    return any(services_using_path_at_boot(target, facts) for target in mounts)


def _volumes_unlocked_by_hand(facts: HostBootFacts) -> list[tuple[FstabLine, str]]:
    """Return the fstab lines whose encrypted volume is unlocked now but is not in crypttab."""
    listed = {entry.name for entry in value_of(facts.crypttab)}
    found = []
    for line in facts.fstab.value or ():
        device = resolve_block_device(line.spec, facts) if has_block_device_source(line) else None
        if device is None or device.kind != "crypt" or line.path == "/":
            continue
        name = device.path.removeprefix("/dev/mapper/")
        if is_mounted_automatically(line) and name not in listed:
            found.append((line, name))
    return found


def _possible_unlockers(facts: HostBootFacts) -> str:
    """List the initrd and custom units that could unlock volumes at boot without crypttab."""
    scripts = (
        unit.name
        for unit in facts.units.value or ()
        if unit.file.startswith(CUSTOM_UNIT_DIRECTORIES)
        and unit.wanted_by
        and (unit.active != "active" or unit.sub == "exited")
    )
    return ", ".join([*["the initrd"] * bool(value_of(facts.initrd_unlocks_volumes)), *scripts])


@pytest.mark.claim(severity="critical", breaks="boot")
def test_no_encrypted_volume_waits_for_a_person(
    host: str, host_boot_facts: BootFactsByHost
) -> None:
    """Every encrypted volume that is needed at boot is unlocked without a typed passphrase.

    Each encrypted volume that fstab mounts must also be listed in crypttab(5).

    Notes: The key may be a file, including one on a USB stick; a TPM without a PIN, named in
    crypttab or in the volume's header (which initramfs-tools ignores); or Clevis, if the header has
    a binding. Clevis in the initrd unlocks only the volumes under the root, /usr and swap, and
    those with the option ``initramfs``. A key from the network or a Tang server needs ``_netdev``
    or ``nofail``, unless systemd-networkd or the initrd brings the network up first. ``_netdev``
    needs ``remote-cryptsetup.target``, which Debian 12 does not enable. A security token is
    unproven.
    """
    facts = boot_facts(host_boot_facts, host)
    entries = value_of(facts.crypttab)
    by_hand = _volumes_unlocked_by_hand(facts)
    if by_hand:
        acts, units = value_of(facts.boot_commands), value_of(facts.units)
        by_hand = [
            it for it in by_hand if not find_boot_script_running(acts, units, "cryptsetup", it[1])
        ]
    if by_hand:
        names = ", ".join(name for _, name in by_hand)
        if others := _possible_unlockers(facts):
            raise Unproven(
                f"{facts.crypttab.source}: there is no entry for encrypted volume "
                f"{names}, but {others} may unlock "
                "it at boot"
            )
        expect(
            False,
            f"encrypted volume {names} will stay locked at boot: unlocked by hand, and "
            "not in crypttab",
            evidence=(*cite_lines(host, [line for line, _ in by_hand]), facts.crypttab.source),
            fix="add the volume to /etc/crypttab, with nofail and a key that is available at boot",
        )
    if not entries:
        pytest.skip(f"no encrypted volume is listed in {facts.crypttab.source}")
    # Clevis answers the passphrase prompt automatically (clevis-luks-unlockers(7)).
    clevis = value_of(facts.unit_file_states).get("clevis-luks-askpass.path") == "enabled"
    wrong = [
        entry
        for entry in entries
        if (not {"noauto", "nofail"} & {*entry.options} or _is_volume_needed_at_boot(entry, facts))
        and not _is_unlocked_by_tpm(entry)
        and not (entry.key.startswith("/dev/") or entry.key_exists)
        and not (
            (clevis or (entry.clevis and entry.early))
            and not entry.key
            and entry.bound != "nothing"
        )
        and not _is_key_on_present_device(entry.key, facts)
    ]
    # Only Debian's initramfs runs a keyscript, which may or may not prompt. A security token may
    # need a PIN or a touch (systemd-cryptenroll(1)).
    unclear = {
        entry: how
        for entry in wrong
        for sign, how in UNCLEAR_KEYS.items()
        if any(it.startswith(sign) for it in entry.options)
    }
    wrong = [entry for entry in wrong if entry not in unclear]
    unlocked = {entry.name for entry in entries} - {entry.name for entry in (*wrong, *unclear)}
    unclear = {
        it: how for it, how in unclear.items() if not (_has_derived_key(it) and it.key in unlocked)
    }
    expect(
        not wrong,
        "; ".join(
            f"at boot, encrypted volume {entry.name} waits for "
            f"{f'the missing key {entry.key}' if entry.key else 'a passphrase'}"
            for entry in wrong
        ),
        evidence=cite_lines(host, wrong),
        fix=_unattended_unlock_fix(wrong),
    )
    asking = [entry for entry in entries if _contacts_tang_before_network(entry, facts)]
    unverified = [
        it for it in asking if it.bound == "shares" or _was_unlocked_at_last_boot(it, facts)
    ]
    early = [entry for entry in entries if entry.key and _needs_network_key_too_early(entry, facts)]
    early += [entry for entry in asking if entry not in unverified]
    expect(
        not early,
        "; ".join(
            f"encrypted volume {it.name} needs the network to reach "
            f"{it.key or 'its Tang server'}, but is unlocked before the network is up"
            for it in early
        ),
        evidence=cite_lines(host, early),
        fix="add _netdev to the volume's options in /etc/crypttab and /etc/fstab, and enable "
        f"{REMOTE_CRYPTSETUP_TARGET}",
    )
    closed = [entry for entry in entries if _is_netdev_volume_never_unlocked(entry, facts)]
    expect(
        not closed,
        f"nothing unlocks {', '.join(it.name for it in closed)} at boot: "
        f"{REMOTE_CRYPTSETUP_TARGET} is disabled",
        evidence=cite_lines(host, closed),
        fix=f"{REMOTE_CRYPTSETUP_TARGET} must be enabled",
    )
    if unverified:
        names = ", ".join(entry.name for entry in unverified)
        raise Unproven(
            f"{facts.crypttab.source}: volume {names} may contact its Tang server "
            "before the network is up"
        )
    if unclear:
        description = ", ".join(f"{how} unlocks {entry.name}" for entry, how in unclear.items())
        raise Unproven(f"{facts.crypttab.source}: cannot tell whether {description} at boot")


def _uses_dhcp(setting: str) -> bool:
    """Return whether a kernel ``ip=`` setting gets its address from a DHCP or BOOTP server.

    The setting is ``CLIENT:SERVER:GATEWAY:MASK:NAME:DEVICE:METHOD``, or just a method.
    """
    fields = setting.split(":")
    if len(fields) == 1:
        return setting in ("", *DHCP_METHODS)
    method = "".join(fields[6:7])
    return method in DHCP_METHODS or not (fields[0] or method)


@pytest.mark.claim(severity="warning", breaks="boot", harms=("cold-start",))
def test_remote_unlock_has_its_own_address(host: str, host_boot_facts: BootFactsByHost) -> None:
    """An initrd that is unlocked over ssh has a static IP address.

    The initrd gives up on DHCP after less than five minutes and never retries. After a power cut,
    the router may take longer than that.

    Notes: Applies to Dropbear. The initrd tries DHCP for 265 s.
    """
    facts = boot_facts(host_boot_facts, host)
    settings = value_of(facts.initrd_ssh_ip_settings)
    if not settings:
        pytest.skip(f"the initrd does not include Dropbear ({facts.initrd_ssh_ip_settings.source})")
    typed = [
        it.name
        for it in value_of(facts.crypttab)
        if it.early
        and not (it.key or _is_unlocked_by_tpm(it))
        and (not it.clevis or it.bound == "nothing")
    ]
    last = settings[-1]
    static = "ADDRESS::GATEWAY:NETMASK::INTERFACE:off"
    expect(
        not (typed and _uses_dhcp(last.text)),
        f"volume {', '.join(typed)} is unlocked over ssh, but the initrd gets no "
        "address if the DHCP "
        "server starts late",
        evidence=(
            *cite_lines(host, [last] if last.text else []),
            facts.initrd_ssh_ip_settings.source,
        ),
        fix=f"add ip={static} to the kernel command line"
        if last.file == "/proc/cmdline"
        else f"set IP={static} in {last.file}, and rebuild the initrd",
    )
