"""Recognises from serial console output that a boot has stopped and needs manual action."""

import re

from blackstart.runtime.redaction import mask_and_shorten

_STOPS = re.compile(
    "|".join(
        (
            r"You are in (?:emergency|rescue) mode",  # emergency.service(8)
            r"(?:Press Enter|Give root password) for maintenance",  # sulogin(8)
            r"Cannot open access to console, the root account is locked",
            r"Entering emergency mode\. Exit the shell to continue",  # dracut
            r"\(initramfs\)",  # initramfs-tools(7)
            r"Dropping to a shell",
            r"grub(?: rescue)?> ?$",
            r"Kernel panic - not syncing",
            r"No bootable (?:device|option)",  # SeaBIOS, OVMF
            r"Shell> ?$",  # the UEFI's own
        )
    )
)
_PROMPT = re.compile(r"\blogin: ?$")
_GOES_ON = re.compile(
    rf"\] Linux version |^Linux version |{_PROMPT.pattern}|Rebooting in \d+ seconds"
)
_WAITS = re.compile(
    r"blocked for more than \d+ seconds|server \S+ not responding|has not responded in"
    r"|A (?:start|stop) job is running|Job \S+ running \(|Waiting for (?:process|guest|\d+ guests)"
)


def find_waiting_console_line(console: str) -> str:
    """Return the last console line that says what the kernel or systemd is waiting for, if any."""
    waiting_line = ""
    for line in console.splitlines():
        if _GOES_ON.search(line):
            waiting_line = ""
        elif _WAITS.search(line):
            waiting_line = line
    return waiting_line


def find_boot_stop_line(console: str) -> str:
    """Return the console line at which the last boot stopped; empty if it did not stop.

    A later boot, a login prompt, or a panic that ends in a reboot means that it went on.
    """
    stop_line = ""
    for line in console.splitlines():
        if _GOES_ON.search(line):
            stop_line = ""
        elif not stop_line and _STOPS.search(line):
            stop_line = mask_and_shorten(line, 200)
    return stop_line


def waits_for_login(console: str) -> bool:
    """Return whether the console's last line is a login prompt."""
    lines = [line for line in console.splitlines() if line.strip()]
    return bool(lines) and _PROMPT.search(lines[-1]) is not None
