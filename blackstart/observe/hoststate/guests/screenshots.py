"""Read the screens of the virtual machines whose boot seems to have failed."""

import base64
import re
import zlib
from contextlib import suppress
from urllib.parse import quote

from blackstart.observe.hoststate.guests.boot import KERNEL_BYTES, has_booted, missing_signs
from blackstart.observe.hoststate.guests.boot_errors import GUEST_DEAD_ENDS
from blackstart.observe.hoststate.guests.model import GuestState, RecognisedConsoleScreen
from blackstart.observe.hoststate.guests.png import to_ppm
from blackstart.observe.hoststate.guests.screen import (
    CELL_HEIGHT,
    UEFI_CELL_HEIGHT,
    screen_lines,
    to_png,
)
from blackstart.runtime.directories import user_state_directory

FIRST_SCREENSHOT_S = 45
LAST_LINES = 6
"""An error further up has been followed by something else."""
_LOGIN_PROMPT = re.compile(r"(?<![Ll]ast )\blogin:")
_KERNEL_MESSAGE = re.compile(r"\[ *\d+\.\d+\](?!.*Kernel (panic|Offset))")


def needs_screenshot(old: GuestState, new: GuestState) -> bool:
    """Return whether a machine's boot seems to have failed."""
    if not (new.is_vm and new.is_seen_running) or new.activity.agent or old.is_temporary:
        return False
    if new.process == old.process:
        return bool(missing_signs(old, new))
    return (new.age_s or 0) >= FIRST_SCREENSHOT_S and not has_booted(old, new)


def read_screen(host: str, guest: GuestState, encoded: str) -> RecognisedConsoleScreen:
    """Recognise the probe's screenshot, and keep the picture only if it shows a failed boot."""
    image = to_ppm(zlib.decompress(base64.b64decode(encoded))) if encoded else b""
    lines = screen_lines(image)
    for height in (UEFI_CELL_HEIGHT, CELL_HEIGHT):
        if not any(re.search(r"[A-Za-z]{4}", line) for line in lines):
            lines = screen_lines(image, search=True, cell_height=height)
    lines = [line for line in lines if not _KERNEL_MESSAGE.match(line)]
    for line in reversed(lines[-LAST_LINES:]):
        if _LOGIN_PROMPT.search(line):
            return RecognisedConsoleScreen(has_login_prompt=True)
        for dead_end in GUEST_DEAD_ENDS:
            # A system without a display driver leaves the firmware's output on the screen.
            is_stale = dead_end.in_firmware and guest.activity.nic_driver
            if not is_stale and (match := re.search(dead_end.pattern, line)):
                return RecognisedConsoleScreen(line=match[0], file=_save(host, guest, image))
    return RecognisedConsoleScreen()


def with_screen(
    guest: GuestState, screen: RecognisedConsoleScreen, previous: GuestState | None
) -> GuestState:
    """Add a screen. Firmware that retries clears its error, so the ``previous`` one is kept."""
    read_bytes = guest.activity.read_bytes
    has_kernel = guest.activity.nic_driver or read_bytes is None or read_bytes >= KERNEL_BYTES
    if (
        previous
        and previous.process == guest.process
        and not has_kernel
        and screen == RecognisedConsoleScreen()
    ):
        screen = previous.screen or screen
    return guest.model_copy(update={"screen": screen})


def _save(host: str, guest: GuestState, image: bytes) -> str:
    """Replace the guest's previous picture, and return the path; nothing if that fails."""
    path = user_state_directory() / "screens" / quote(f"{host}-{guest.id}.png", safe="")
    with suppress(OSError):
        path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        path.write_bytes(to_png(image))
        return str(path)
    return ""
