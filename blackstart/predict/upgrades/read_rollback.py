"""Read a host's rollback options: its boot menu, and the snapshots of its root file system."""

import re
from collections.abc import Mapping

from blackstart.drivers.sections import HIDDEN, ScriptSectionOutput, ShellScriptFile, shell_section
from blackstart.drivers.timeouts import observe
from blackstart.model.values.observed import Observed
from blackstart.predict.upgrades.rollback import BootMenu, RootVolume

_SH = ShellScriptFile(__file__)
SECTIONS = (
    shell_section("menu", 15, HIDDEN + _SH("menu"), source="grub.cfg, loader/entries"),
    shell_section(
        "root", 20, _SH("root"), source="/proc/self/mounts, zfs list, btrfs subvolume, lvs"
    ),
)
_GRUB_ENTRY = re.compile(r"gnulinux-(.+)-advanced-.*")
_BOOT_COUNTER = re.compile(r"\+\d+(-\d+)?(?=\.(conf|efi)$)")
"""The boot counter, which is in an entry's file name but not in its id (Boot Loader Specification).
"""
_UNPRINTABLE = re.compile(r"[^ -~]")


def _tagged_rows(answer: ScriptSectionOutput) -> list[tuple[str, str]]:
    lines = (_UNPRINTABLE.sub("?", line).strip() for line in answer.output())
    return [(line.partition(" ")[0], line.partition(" ")[2]) for line in lines]


def _parse_boot_menu(answer: ScriptSectionOutput) -> BootMenu:
    rows = _tagged_rows(answer)
    grub, entries, submenu = {}, {}, ""
    for tag, text in rows:
        first, _, rest = text.partition(" ")
        if (tag, first) == ("grub", "submenu"):
            submenu = rest
        elif tag == "grub" and (match := _GRUB_ENTRY.fullmatch(rest)):
            grub[match[1]] = f"{submenu}>{rest}" if first == "nested" else rest
        elif tag == "entry":
            entries[first] = _BOOT_COUNTER.sub("", rest)
    return BootMenu(
        loaders=tuple(text for tag, text in rows if tag == "loader"),
        tools=tuple(text for tag, text in rows if tag == "tool"),
        synced=("synced", "yes") in rows,
        grub=grub,
        entries=entries,
        unified=tuple(_BOOT_COUNTER.sub("", text) for tag, text in rows if tag == "unified"),
    )


def _parse_root_volume(answer: ScriptSectionOutput) -> RootVolume:
    rows = _tagged_rows(answer)
    last = dict(rows)
    kind, _, source = last["root"].partition(" ")
    root = RootVolume(kind=kind, volume=source, snapshot=last.get("snapshot", ""))
    volumes = [tag.split("|") for tag, _ in rows if "|" in tag]
    for path, group, name, pool, _, free in volumes:
        if path == source:
            snapshots = [f"{group}/{it[2]}" for it in volumes if (it[1], it[4]) == (group, name)]
            update = {
                "kind": "thin LVM" if pool else "LVM",
                "volume": f"{group}/{name}",
                "snapshot": "".join(snapshots[-1:]),
                "free_mib": int(float(free)),
            }
            return root.model_copy(update=update)
    return root


def parse_rollback_options(
    answers: Mapping[str, ScriptSectionOutput],
) -> tuple[Observed[BootMenu], Observed[RootVolume]]:
    """Parse the output of ``SECTIONS`` into the boot menu and the root file system."""
    menu, root = SECTIONS
    return (
        observe(menu.source, lambda: _parse_boot_menu(answers[menu.name])),
        observe(root.source, lambda: _parse_root_volume(answers[root.name])),
    )
