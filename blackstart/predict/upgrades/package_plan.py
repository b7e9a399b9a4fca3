"""Parse the upgrade plan from the output of ``collect.sh`` for apt, dnf 4 and dnf 5.

Each line begins with a tag. ``plan`` is the package manager's own output and ``status`` its exit
code. ``now``, ``updated`` (the lists) and ``configured`` (the sources) are Unix times.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

from blackstart.drivers.sections import UnexpectedOutputError
from blackstart.model.values.versions import version_sort_key, without_epoch
from blackstart.observe.hoststate.model import module_name
from blackstart.predict.upgrades.pending import (
    DAY_S,
    DEB_KERNEL,
    IN_PLACE_KERNEL,
    OLDEST_DAYS,
    RPM_KERNEL,
    Action,
    KernelModuleInUse,
    ModifiedConfigFile,
    PackageChange,
    UpgradePlan,
    abbreviate_names,
)
from blackstart.runtime.redaction import mask

KIB = 1024
Rows = Mapping[str, list[str]]


class StalePackageListsError(Exception):
    """The package lists are missing or too old to show the pending upgrades; ``fix`` says what to
    do.
    """

    def __init__(self, problem: str, fix: str) -> None:
        super().__init__(problem)
        self.fix = fix


def group_by_first_word(lines: Iterable[str]) -> Rows:
    """Group lines by their first word, which is removed; any other key gives an empty list."""
    rows: defaultdict[str, list[str]] = defaultdict(list)
    for line in lines:
        kind, _, rest = line.partition(" ")
        rows[kind].append(rest)
    return rows


def read_plan(lines: Sequence[str]) -> UpgradePlan:
    """Parse the upgrade plan.

    Raises ``StalePackageListsError``, or ``ValueError`` for unexpected output.
    """
    rows = group_by_first_word(lines)
    (manager,) = rows["manager"]
    if manager == "none":
        return UpgradePlan(manager="")
    plan = _parse_apt_plan(rows, lines) if manager == "apt" else _parse_dnf_plan(rows)
    services = group_by_first_word(rows["unit"])
    staying = {it.name for it in plan.incoming}
    return plan.model_copy(
        update={
            "services": {name: tuple(units) for name, units in services.items()},
            "restarting": tuple(dict.fromkeys(rows["restarts"])),
            "edited": tuple(
                ModifiedConfigFile(package=name, path=path, certain=state == "certain")
                for name, state, path in (
                    row.split(" ", 2) for row in dict.fromkeys(rows["edited"])
                )
                if name in staying
            ),
            "modules": tuple(_parse_used_modules(rows)),
            "inspected": tuple(rows["inspected"]),
        }
    )


def _require_fresh_lists(rows: Rows, refresh: str, *, there: bool) -> int:
    """Return when the package lists were updated. Raises ``StalePackageListsError``."""
    fix = f"{refresh}, and check that it reports no error"
    if not there or not rows["updated"]:
        raise StalePackageListsError("there are no package lists", fix)
    updated = max(map(int, rows["updated"]))
    days = (int(rows["now"][0]) - updated) // DAY_S
    if days > OLDEST_DAYS:
        raise StalePackageListsError(f"the package lists are {days} days old", fix)
    return updated


def _parse_os_release(rows: Rows) -> dict[str, str]:
    """Return the fields of os-release(5)."""
    pairs = (row.partition("=") for row in rows["os"])
    return {key: value.strip("\"'") for key, _, value in pairs}


def _parse_used_modules(rows: Rows) -> Iterator[KernelModuleInUse]:
    owners = {
        module_name(path): re.split("[:,]", name)[0]
        for name, _, path in (row.partition(": ") for row in rows["owner"])
        if not name.startswith(("diversion ", "local diversion"))
    }
    shipped = set(map(module_name, rows["ships"]))
    for name, file in {module_name(it): it for it in rows["module"]}.items():
        yield KernelModuleInUse(
            name=name, file=file, package=owners.get(name, ""), shipped=name in shipped
        )


def _format_error(lines: Iterable[str]) -> str:
    return mask(" ".join(" ".join(lines).split()))[:400]


# --- apt

DISTRIBUTIONS = ("Debian", "Debian Backports", "Ubuntu", "Proxmox", "Raspbian")
"""The origins whose code names denote OS releases. Other vendors name their suites freely."""
_INSTALLED = re.compile(r"Inst (\S+) (?:\[(\S+)\] )?\((\S+) (.*?) ?\[([\w-]+)\]\)")
_REMOVED = re.compile(r"(?:Remv|Purg) (\S+)(?: \[(\S+)\])?")
_COUNTED = re.compile(r"(\d+) upgraded, (\d+) newly installed(?:.* (\d+) to remove)?")


def _has_counted_steps(output: Sequence[str]) -> bool:
    """Return whether apt's plan has a summary, and a step of each kind that it counts."""
    summary = next(filter(None, map(_COUNTED.match, output)), None)
    if summary is None:
        return False
    upgraded, installed, removed = map(int, summary.groups("0"))
    expected = ((upgraded + installed, _INSTALLED), (removed, _REMOVED))
    return all(any(map(step.match, output)) for count, step in expected if count)


def _parse_apt_plan(rows: Rows, lines: Sequence[str]) -> UpgradePlan:
    updated = _require_fresh_lists(rows, "apt-get update", there=bool(rows["listed"]))
    unlisted = tuple(mask(it) for it in dict.fromkeys(rows["unlisted"]) if it not in rows["listed"])
    if unlisted and max(map(int, rows["configured"]), default=0) > updated:
        raise StalePackageListsError(
            "the sources have changed, and there is no package list for "
            f"{abbreviate_names(unlisted)}",
            "apt-get update; correct or remove each source that it cannot read",
        )
    system, suites = _parse_os_release(rows), _releases_by_suite(lines)
    own = next(
        filter(None, (system.get(f"{it}_CODENAME") for it in ("UBUNTU", "DEBIAN", "VERSION"))), ""
    )
    if not own or "VERSION_ID" not in system:  # Debian testing and unstable are not releases
        suites = {}
    output, failed = rows["plan"], rows["status"] != ["0"]
    if not failed and not _has_counted_steps(output):
        raise UnexpectedOutputError(_format_error(output))
    errors = [it for it in output if it.startswith("E: ") or "Depends: " in it or "Breaks: " in it]
    if failed and (not errors or any("Permission denied" in it for it in errors)):
        raise UnexpectedOutputError(_format_error(output))
    shown = _parse_apt_cache_show(rows["show"])
    changes = tuple(
        _with_deb_kernel(
            it, shown.get(it.name, {}), group_by_first_word(rows["kernel"]).get(it.name, [])
        )
        for it in _apt_changes(output, shown, suites, own)
    )
    held = packages_under_heading(output, "kept back")
    if rows["unphased"]:
        held = tuple(
            it for it in held if it in packages_under_heading(rows["unphased"], "kept back")
        )
    numbers = {
        _codename(it): it["Version"]
        for it in _parse_release_files(lines)
        if "Version" in it and it["Origin"] != "Proxmox"
    }
    freed = sum(int(row.partition(" ")[2] or 0) for row in rows["size"])
    return UpgradePlan(
        manager="apt",
        error=_format_error(errors) if failed else "",
        release=own,
        releases=tuple(sorted({name for names in suites.values() for name in names})),
        unlisted=unlisted,
        changes=changes,
        release_numbers={own: system.get("VERSION_ID", ""), **numbers},
        held=held,
        unfinished=tuple(rows["unfinished"]),
        for_kernels=tuple(rows["tool"]),
        growth=(sum(int(it.get("Installed-Size", 0)) for it in shown.values()) - freed) * KIB,
        download=sum(
            int(it.get("Size", 0)) for name, it in shown.items() if name not in rows["downloaded"]
        ),
    )


def _parse_release_files(lines: Sequence[str]) -> list[dict[str, str]]:
    """Return the fields of each Release file that belongs to the distribution."""
    releases: list[dict[str, str]] = []
    for line in lines:
        if line == "suite":
            releases.append({})
        elif line.startswith("field "):
            key, _, value = line.removeprefix("field ").partition(": ")
            releases[-1][key] = value.strip()
    return [it for it in releases if it.get("Origin") in DISTRIBUTIONS and "Codename" in it]


def _codename(release: Mapping[str, str]) -> str:
    return re.split("[-/]", release["Codename"])[0]


def _releases_by_suite(lines: Sequence[str]) -> dict[str, set[str]]:
    """Return the distribution's releases, by the name that apt gives each suite in a plan."""
    suites: dict[str, set[str]] = {}
    for it in _parse_release_files(lines):
        label = f"{it['Label']}:" if "Label" in it else ""
        version = f"{it['Version']}/" if "Version" in it else ""
        suites.setdefault(f"{label}{version}{it.get('Suite', '')}", set()).add(_codename(it))
    return suites


def _with_deb_kernel(
    change: PackageChange, fields: Mapping[str, str], installed: list[str]
) -> PackageChange:
    """Return a Debian package change with ``kernel`` set, if the package contains a kernel.

    ``installed`` are the kernel releases that the package's installed version contains.
    """
    if match := DEB_KERNEL.fullmatch(change.name):
        return change.model_copy(update={"kernel": match[1] or match[2]})
    release = fields.get("Armbian-Kernel-Version-Family", "")
    holds_one = release or installed or IN_PLACE_KERNEL.fullmatch(change.name)
    if change.action == "remove" or not holds_one or release in installed:
        return change
    kernel = release or f"{change.name} {change.new}"
    return change.model_copy(update={"kernel": kernel, "in_place": True})


def _parse_apt_cache_show(rows: Iterable[str]) -> dict[str, dict[str, str]]:
    """Parse the output of ``apt-cache show`` into fields by package."""
    packages: dict[str, dict[str, str]] = {}
    fields: dict[str, str] = {}
    for key, _, value in (row.partition(": ") for row in rows):
        if key == "Package":
            fields = packages.setdefault(value, {})
        fields[key] = value
    return packages


def packages_under_heading(output: Iterable[str], title: str) -> tuple[str, ...]:
    """Return the package names that apt lists below a heading."""
    names: list[str] = []
    inside = False
    for line in output:
        if not line.startswith(" "):
            inside = line.endswith(f"{title}:")
        elif inside:
            names += line.split()
    return tuple(names)


def _apt_changes(
    output: Sequence[str],
    shown: Mapping[str, Mapping[str, str]],
    suites: Mapping[str, set[str]],
    own: str,
) -> Iterator[PackageChange]:
    downgraded = packages_under_heading(output, "DOWNGRADED")
    # apt may remove a package temporarily and then reinstall it.
    staying = {line.split()[1] for line in output if line.startswith("Inst ")}
    for line in output:
        if match := _INSTALLED.match(line):
            name, old, new, source, arch = match.groups("")
            offering = {it for suite in source.split(", ") for it in suites.get(suite, ())}
            yield PackageChange(
                name=name.partition(":")[0],
                action="downgrade" if name in downgraded else "upgrade" if old else "install",
                old=old,
                new=new,
                arch=arch,
                source=mask(source),
                release="" if own in offering else min(offering, default=""),
            )
        elif (match := _REMOVED.match(line)) and match[1] not in staying:
            name = match[1].partition(":")[0]
            heirs = [
                it for it, fields in shown.items() if name in _related_packages(fields, "Replaces")
            ]
            renamed = [it for it in heirs if name in _related_packages(shown[it], "Provides")]
            yield PackageChange(
                name=name,
                action="remove",
                old=match[2] or "",
                successor=next(iter(renamed + heirs), ""),
                renamed=bool(renamed),
            )
        elif line.startswith("Inst "):
            raise UnexpectedOutputError.quoting(line)


def _related_packages(fields: Mapping[str, str], relation: str) -> list[str]:
    return re.findall(r"(?:^|, )([^\s,:]+)", fields.get(relation, ""))


# --- dnf

_HEADINGS: Mapping[str, Action | None] = {
    "Installing": "install",
    "Upgrading": "upgrade",
    "Downgrading": "downgrade",
    "Removing": "remove",
    "Skipping": None,
}
# dnf 4 breaks a row after a long column. Below a row are the packages that it replaces.
_ROW = re.compile(
    r"^ (\S+)\s+(\w+)\s+(\S+)\s+(\S+)\s+([\d.]+) *(\w*) *$((?:\n +replacing .*)*)", re.MULTILINE
)
_REPLACED = re.compile(r"replacing +(?:(\S+)\.\w+ (\S+) *$|(\S+) +\w+ +(\S+))", re.MULTILINE)
# A hint in parentheses may follow a heading.
_TABLE = re.compile(rf"^({'|'.join(_HEADINGS)})\b.*:\n(?:\(.*\n)?((?: .*\n)*)", re.MULTILINE)
_SKIPPED = re.compile(r"^ ?Skip(ping:)? +[1-9]", re.MULTILINE)
_DOWNLOAD = re.compile(r"(?:Total download size:|Need to download) ([\d.]+) ?(\w*)")
_GROWTH = re.compile(r"After this operation, ([\d.]+) (\w+) extra")
_SIDE_BY_SIDE = re.compile(r"(kernel|raspberrypi\d*-kernel|kmod-|gpg-pubkey)")
"""Name prefixes of the packages of which rpm keeps several versions, whatever they provide."""


def _parse_size(number: str, unit: str) -> int:
    power = "KMGT".find(unit[:1].upper()) + 1 if unit else 0
    return int(float(number) * KIB**power)


def _parse_dnf_plan(rows: Rows) -> UpgradePlan:
    text = "".join(f"{line}\n" for line in rows["plan"])
    _require_fresh_lists(rows, "dnf makecache", there="no cache for" not in text)
    have = [row.split() for row in rows["have"]]
    installonly = tuple(dict.fromkeys(rows["installonly"]))
    counted = Counter(
        (name, arch)
        for name, arch, _ in have
        if name not in installonly and not _SIDE_BY_SIDE.match(name)
    )
    own = _parse_os_release(rows).get("VERSION_ID", "").partition(".")[0]
    known: dict[str, Any] = {
        "manager": "dnf",
        "release": own,
        "installonly": installonly,
        "unfinished": tuple(name for (name, _), count in counted.items() if count > 1),
        "for_kernels": tuple(
            f"{name}-{without_epoch(version)}.{arch}"
            for name, arch, version in have
            if re.fullmatch(r"akmod-.*|.*kernel.*-devel", name)
        ),
    }
    if "Nothing to do" not in text and "Operation aborted" not in text:
        if "Problem" not in text:
            raise UnexpectedOutputError(_format_error(rows["plan"][-4:]))
        return UpgradePlan(error=_format_error([text[text.index("Problem") :]]), **known)
    versions = {name: version for name, _, version in have}
    changes: list[PackageChange] = []
    held, added = [], 0
    for heading, table in _TABLE.findall(text.partition("Transaction Summary")[0]):
        action, found = _HEADINGS[heading], _ROW.findall(table)
        for name, arch, version, source, size, unit, below in found:
            if action is None:
                held.append(name)
                continue
            row = PackageChange(name=name, action=action, arch=arch, source=source)
            changes += _dnf_changes(row, version.removeprefix("0:"), below, versions, own)
            added += _parse_size(size, unit) * (action == "install")
    if ("Operation aborted" in text and not changes) or (_SKIPPED.search(text) and not held):
        raise UnexpectedOutputError(_format_error(rows["plan"]))
    # dnf 4 reports only archive sizes, which are a lower bound for new packages.
    download, growth = _DOWNLOAD.search(text), _GROWTH.search(text)
    return UpgradePlan(
        changes=tuple(_with_rpm_kernel(it, group_by_first_word(rows["kernel"])) for it in changes),
        releases=tuple(
            sorted({it.release or own for it in changes if it.new}, key=version_sort_key)
        ),
        held=tuple(dict.fromkeys(held)),
        download=_parse_size(*download.groups()) if download else 0,
        growth=_parse_size(*growth.groups()) if growth else added * ("be freed" not in text),
        **known,
    )


def _with_rpm_kernel(change: PackageChange, provided: Rows) -> PackageChange:
    """Return an RPM package change with ``kernel`` set, if the package contains a kernel.

    ``provided`` lists what each installed kernel package provides. It supplies the suffix of a
    kernel flavour, such as ``+rt``, which the package version lacks.
    """
    if change.name not in provided and not RPM_KERNEL.fullmatch(change.name):
        return change
    # `kernel-rt` only depends on `kernel-rt-core`, which has the files.
    rows = provided.get(f"{change.name}-core") or provided.get(change.name, [])
    suffixes = (re.search(r"^kernel-uname-r .*(\+\w[\w-]*)$", row) for row in rows)
    suffix = next((match[1] for match in suffixes if match), "")
    release = f"{without_epoch(change.new or change.old)}.{change.arch}{suffix}"
    return change.model_copy(update={"kernel": release})


def _dnf_changes(
    row: PackageChange, version: str, below: str, versions: Mapping[str, str], own: str
) -> Iterator[PackageChange]:
    """Yield the change for one row of dnf's table, then the packages that it obsoletes."""
    if row.action == "remove":
        yield row.model_copy(update={"old": version})
        return
    # Packages that were not rebuilt keep the tag of an earlier release.
    tag = re.search(r"\.(?:el|fc)(\d+)", version)
    later = tag[1] if tag and own.isdigit() and int(tag[1]) > int(own) else ""
    old = "" if row.action == "install" else versions.get(row.name, "")
    yield row.model_copy(update={"old": old, "new": version, "release": later})
    for match in _REPLACED.finditer(below):
        name, old = match[1] or match[3], match[2] or match[4]
        if name != row.name:
            yield PackageChange(
                name=name, action="remove", old=old, successor=row.name, renamed=True
            )
