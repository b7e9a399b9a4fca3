"""Try a host's upgrade: after the twin's usual boots, upgrade it, reboot it, and compare again."""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace

from blackstart.copies.twin.blame.examiner import TwinFailureDiagnoser, clean
from blackstart.copies.twin.boot import TwinBootResult
from blackstart.copies.twin.loss import (
    OTHER_KERNEL,
    RESEMBLES,
    UPGRADE_BOOTS,
    UPGRADE_INSTALLS,
    UPGRADE_KEEPS,
    TwinLimitation,
    TwinRegression,
)
from blackstart.copies.twin.trial import TwinRunSettings, boot_until_confirmed
from blackstart.copies.twin.upgrade import attribution, devices, install
from blackstart.copies.twin.upgrade.modifying import ModifyingTwinTrial
from blackstart.copies.twin.upgrade.release import codename, switch_release
from blackstart.drivers.ssh.connection import SshTarget
from blackstart.drivers.ssh.runner import SshRunner
from blackstart.errors import DriverError, Unproven
from blackstart.observe.hoststate.comparing.compare import compare
from blackstart.observe.hoststate.reading.host_reader import HostStateReader
from blackstart.pace import paced
from blackstart.predict.upgrades.model import PendingGuestUpgrade
from blackstart.predict.upgrades.pending import DEB_KERNEL, IN_PLACE_KERNEL
from blackstart.runtime.echoes import without_excerpts

PROXMOX = "proxmox-ve"
PACKAGE_S = 5.0
"""The time that each package adds to the inventory's ``upgrade_budget``."""


class TwinUpgradeTrial(ModifyingTwinTrial):
    """The twin of one host, which is also upgraded.

    Attributes:
        release: The codename of the release to upgrade to; empty for the pending packages.
        upgrade: What apt planned in the twin.
        prompts: The questions that a person would have had to answer.
        booted_kernel: The kernel of the upgraded twin.
    """

    BOOT_KIND = "upgrade"

    def __init__(
        self,
        name: str,
        target: SshTarget,
        runner: SshRunner,
        settings: TwinRunSettings,
        release: str = "",
    ) -> None:
        super().__init__(name, target, runner, settings)
        self.release = release
        self.upgrade: PendingGuestUpgrade | None = None
        self.prompts: tuple[str, ...] = ()
        self.booted_kernel = ""
        self._supported: dict[str, str] = {}

    def _modify(self) -> bool:
        before = (*self.losses,)
        try:
            if self._install(before):
                self._reboot_and_compare(before)
        except (Unproven, DriverError, OSError) as error:
            check = UPGRADE_BOOTS if self._rebooting else UPGRADE_INSTALLS
            lack = TwinLimitation(str(error).removeprefix(f"{self.name}: "))
            self.losses.append(
                TwinRegression(check, "trial", "the upgrade's test did not finish", lack=lack)
            )
            return False
        return UPGRADE_INSTALLS in self.compared

    def _install(self, before: Sequence[TwinRegression]) -> bool:
        """Upgrade the twin, and report whether it should reboot."""
        budget_s = self.settings.inventory.rehearse.upgrade_budget
        with self.session() as session:
            if self.release:
                switch_release(session, self.release, paced(budget_s) * session.slowness)
            upgrade = self.upgrade = install.plan(session)
            if PROXMOX in upgrade.removed:
                text = f"the upgrade would remove {PROXMOX}, so Proxmox VE's apt hook aborts it"
                fix = "enable a Proxmox VE repository for the same release, then: apt-get update"
                self.losses.append(TwinRegression(UPGRADE_INSTALLS, PROXMOX, text, fix=fix))
                return False
            if not upgrade.is_empty:
                modules = self.expected.baseline.state.modules.value
                self._supported = devices.supported(session, modules.devices if modules else {})
                timeout_s = paced(budget_s + PACKAGE_S * len(upgrade.packages)) * session.slowness
                earlier = Counter(self.machine.network.unanswered)
                result = install.install(session, upgrade, timeout_s)
                self.prompts = tuple(map(clean, result.log.asked))
                if result.failed:
                    self.losses.append(self._failed_package(result, before, earlier))
                    return False
                for name in result.removed_manual:
                    text = f"{name} was installed manually, and the upgrade removes it"
                    fix = f"if you do not need {name}, mark it as automatically installed"
                    self.losses.append(TwinRegression(UPGRADE_KEEPS, name, text, fix=fix))
            if self.release and (reached := codename(session)) != self.release:
                raise Unproven(
                    f"the twin still runs {reached}, not {self.release}",
                    fix=f"check that the apt sources of {self.name} name {reached} as their "
                    "suite, and that no pin or hold keeps base-files back",
                )
        self.compared.add(UPGRADE_INSTALLS)
        return not upgrade.is_empty

    def _failed_package(
        self,
        result: install.AptInstallResult,
        before: Sequence[TwinRegression],
        earlier: Counter[str],
    ) -> TwinRegression:
        package, last = str(result.log.package), result.log.words.split(" | ")
        output = "\n".join([*result.output, *last])
        examiner = TwinFailureDiagnoser(self.machine, self.expected.baseline.state)
        dropped = Counter(self.machine.network.unanswered) - earlier
        lack = attribution.lack_of_script(output, before, self.machine.plan, dropped)
        return TwinRegression(
            UPGRADE_INSTALLS,
            package,
            f"the upgrade fails in {package}",
            cause="; ".join(map(clean, last)),
            evidence=tuple(
                f"dpkg: {clean(line)}" for line in without_excerpts(result.output or last)
            ),
            lack=lack or examiner.lack_of_machine(f"{output}\n{result.kernel_errors}"),
        )

    def _reboot_and_compare(self, before: Sequence[TwinRegression]) -> None:
        def reboot() -> TwinBootResult:
            outcome = self.reboot()
            return replace(outcome, losses=(*attribution.new_losses(outcome.losses, before),))

        self._rebooting = True
        losses, logged_in = boot_until_confirmed(reboot), self.last.logged_in
        self.losses += (attribution.as_upgrade_loss(it, logged_in=logged_in) for it in losses)
        if logged_in:
            self.losses += [*self._examine_kernel()]
            self.compared |= {UPGRADE_BOOTS, UPGRADE_KEEPS}
        elif not losses:
            raise Unproven("the upgraded twin accepts no login, as in a boot before the upgrade")

    def _examine_kernel(self) -> Iterator[TwinRegression]:
        """Yield a loss if the new kernel was not booted, or lacks a driver that the host uses."""
        if self.kernel is not None:
            for package in self.upgrade.packages if self.upgrade else ():
                if DEB_KERNEL.fullmatch(package.name) or IN_PLACE_KERNEL.fullmatch(package.name):
                    text = f"the kernel of {package.name} was not booted"
                    yield TwinRegression(UPGRADE_BOOTS, package.name, text, lack=OTHER_KERNEL)
            return
        with self.session() as session:
            now = HostStateReader(session.runner, self.name, parts=("system",)).read()
            supported = devices.supported(session, self._supported)
        if now.system.value is None:
            raise Unproven(f"the upgraded twin's kernel could not be read: {now.system.error}")
        self.booted_kernel = clean(now.system.value.kernel)
        for alias, driver in self._supported.items():
            if alias not in supported:
                text = f"the kernel has no driver for the host's {driver} device ({alias[:22]})"
                yield TwinRegression(UPGRADE_KEEPS, alias, f"after the upgrade, {text}")
        if waiting := clean(compare(self.expected.baseline.state, now).waiting_kernel):
            lack = TwinLimitation(f"the boot loader still starts {self.booted_kernel}", minor=True)
            yield TwinRegression(
                RESEMBLES, waiting, f"the new kernel {waiting} was not booted", lack=lack
            )
