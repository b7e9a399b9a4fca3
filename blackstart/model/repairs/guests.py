"""Fixes that start a guest or set one of its options. Each runs on the guest's hypervisor."""

from dataclasses import dataclass
from shlex import quote

from blackstart.model.hypervisors.incus_guests import INCUS_AUTOSTART_KEY, instance_cli_arguments
from blackstart.model.repairs.kind import FixKind, Proof
from blackstart.model.repairs.proxmox import clear_ha_error
from blackstart.model.results.fixes import Fix, FixEffect

START_GUEST = FixKind(
    "start-guest",
    Proof.EXEMPT,
    FixEffect.TEMPORARY,
    assumes="The guest was not stopped on purpose, and no copy of it runs elsewhere.",
    undo="Shut the guest down, or pause it again.",
    starts=True,
)
UNLOCK_GUEST = FixKind(
    "unlock-guest",
    Proof.EXEMPT,
    FixEffect.ADVICE,
    assumes="The task that set the lock has ended, and has left the guest's disks intact.",
    undo="With qm set or pct set, set the option lock to the value that the finding names.",
)
SET_GUEST_OPTION = FixKind(
    "set-guest-option",
    Proof.EXEMPT,
    assumes="The setting is not deliberate, and the guest is not a standby or a spare.",
    undo="Set the option back to the value that the finding names, or remove it if it was not set. "
    "Autostart is off with onboot 0 in Proxmox VE, boot.autostart=false in Incus, and autostart "
    "--disable in libvirt.",
    starts=True,
)


@dataclass(frozen=True, slots=True)
class GuestCommands:
    """Builds the commands and fixes for one guest.

    Attributes:
        manager: ``proxmox``, ``libvirt`` or ``incus``.
        virsh: The virsh command for libvirt, if not that of the system connection.
    """

    manager: str
    guest_id: int | str
    is_vm: bool = True
    virsh: str = ""

    def command(self, verb: str, *arguments: str) -> str:
        """Return a call of the manager's tool, such as ``qm config 100``. Nothing is quoted."""
        target = quote(str(self.guest_id))
        if self.manager == "proxmox":
            tool = "qm" if self.is_vm else "pct"
        elif self.manager == "incus":
            tool, target = "incus", instance_cli_arguments(self.guest_id)
        else:
            tool = self.virsh or f"virsh -c {'qemu' if self.is_vm else 'lxc'}:///system"
        return " ".join([tool, verb, target, *arguments])

    def start(self, status: str = "stopped") -> Fix:
        """Return the fix that makes a ``stopped``, ``paused`` or ``asleep`` guest run."""
        verb = "start"
        if status == "asleep" and self.manager == "libvirt":
            verb = "dompmwakeup"
        elif status in ("paused", "asleep") and self.manager != "incus":
            verb = "resume"
        return START_GUEST.fix(self.command(verb))

    def enable_autostart(self) -> Fix:
        """Return the fix that makes the guest start at boot."""
        if self.manager == "libvirt":
            return SET_GUEST_OPTION.fix(self.command("autostart"))
        if self.manager == "incus":
            return self.set_option(INCUS_AUTOSTART_KEY, "true")
        return self.set_option("onboot", "1")

    def set_option(self, key: str, value: str) -> Fix:
        """Return the fix that sets an option in Proxmox VE or Incus.

        Proxmox VE replaces a property string as a whole, so ``value`` must be complete.
        """
        if self.manager == "incus":
            return SET_GUEST_OPTION.fix(self.command("config set", quote(f"{key}={value}")))
        return SET_GUEST_OPTION.fix(self.command("set", f"--{key}", quote(value)))

    def unset_option(self, key: str) -> Fix:
        """Return the fix that resets an option. For a drive, this could delete its volume."""
        if self.manager == "incus":
            return SET_GUEST_OPTION.fix(self.command("config unset", quote(key)))
        return SET_GUEST_OPTION.fix(self.command("set", "--delete", quote(key)))

    def make_persistent(self) -> Fix:
        """Return advice that keeps Incus from deleting an ephemeral instance when it stops."""
        fix = SET_GUEST_OPTION.fix(self.command("config set", "--property", "ephemeral=false"))
        return fix.as_advice(f"to keep {self.guest_id}")

    def unlock(self) -> Fix:
        """Return advice to remove a lock of Proxmox VE. The caller must say when it is safe."""
        return UNLOCK_GUEST.fix(self.command("unlock"))

    def clear_ha_error(self) -> Fix:
        """Return advice to make the HA manager start a guest on which it has given up."""
        return clear_ha_error(f"{'vm' if self.is_vm else 'ct'}:{self.guest_id}")


def with_pending_note(fix: Fix, *, is_running: bool) -> Fix:
    """Add a note to a change that Proxmox VE does not apply to a running guest."""
    note = "the change is pending until you restart the guest from Proxmox VE"
    return fix.with_note(note) if is_running else fix
