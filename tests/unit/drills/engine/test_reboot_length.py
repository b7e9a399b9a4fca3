"""The length of a NAS's last reboot, from its journal."""

from blackstart.drills.engine.reboot_length import logged_reboot_s
from blackstart.predict.forecast.past_boots import BootTimings, PastBoots, ShutdownTimings, TimeSpan


def boot(gap_s: float | None, smbd_s: float, **fields: object) -> BootTimings:
    units = {
        "nfs-server.service": TimeSpan(begun_s=1, done_s=20),
        "smbd.service": TimeSpan(begun_s=1, done_s=smbd_s),
    }
    shutdown = ShutdownTimings(took_s=10)
    return BootTimings(
        began_at=0, gap_s=gap_s, units=units, finished_s=300, shutdown=shutdown, **fields
    )


def test_reboot_lasts_from_the_shutdown_until_the_last_file_server_runs() -> None:
    assert logged_reboot_s(PastBoots(boots=(boot(None, 1), boot(9, 9), boot(55, 30)))) == 95


def test_power_cuts_and_unusual_boots_do_not_count_as_reboots() -> None:
    boots = (boot(None, 1), boot(55, 30), boot(None, 400), boot(55, 900, unusual=("passphrase",)))
    assert logged_reboot_s(PastBoots(boots=boots)) == 95
    assert logged_reboot_s(PastBoots(boots=boots[:1])) == 0
