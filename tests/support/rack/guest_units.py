"""Build systemd units for the rack's guests."""

UNITS = "etc/systemd/system"
WANTS = f"{UNITS}/multi-user.target.wants"


def unit(name: str, command: str, *, before: str = "") -> str:
    """Shell text: the boot runs this command once, before a unit that waits for it."""
    waits = (
        f"mkdir -p {UNITS}/{before}.requires; ln -s ../{name} {UNITS}/{before}.requires/{name}; "
    )
    text = f"[Unit]\\nBefore={before}\\n[Service]\\nType=oneshot\\nTimeoutStartSec=infinity\\n"
    return (
        f"{waits if before else f'ln -s ../{name} {WANTS}/{name}; '}"
        f"printf '{text}ExecStart={command}\\n' >{UNITS}/{name}"
    )
