"""The step that fills memory, and its script.

Near the end the kernel evicts program pages, which must then be read again. A script that starts
programs (``head``, ``grep``) stalls at that point with all memory taken, for ten minutes or more.
So this one uses ``cat``, which is faster, only while memory is plentiful. It writes the last part
with shell builtins and real-time priority (chrt(1)). Otherwise other processes read the evicted
pages back, the kernel sees progress, and nothing is killed for minutes. It releases some memory as
soon as the kernel has killed something or writing stalls.
"""

import shlex
from typing import Annotated, Literal

from pydantic import Field

from blackstart.linux.systemd import RUN_WITH_PATH
from blackstart.model.faults.steps import FaultStep, SimulatedHostProtocol, UndoStep
from blackstart.model.faults.undo import StopTransientUnitStep

FILL_BOUND_S = 600
OwnPath = Annotated[str, Field(pattern=r"^/run/blackstart/[a-z0-9-]{1,60}$")]
CHUNK_MIB = 16
BLOBS_PER_CHUNK = 64
"""Writes of 256 KiB per chunk. The data is passed as the ``printf`` format, which dash writes three
times as fast as with ``%s``.
"""
BLOBS_PER_LOOK = 16
"""Writes between checks for a kill; checks are slow because ``read`` goes byte by byte."""
LEAST_BACK_CHUNKS = 8
STUCK_S = 30
"""Seconds that one write may take before the machine counts as stalled."""
TRIES = 3
LAST_MIB = 256
"""Free MiB at which writing switches to real-time priority; a twentieth on large machines."""
WORKLOAD_GROUPS = (
    *("system.slice", "machine.slice", "docker"),
    *(f"user.slice/user-*.slice/user@*.service/{name}.slice" for name in ("app", "user")),
)
"""The cgroups of services and containers. The rest are login sessions and their managers, which the
kernel often kills first (user@.service has ``OOMScoreAdjust=100``), and which prove nothing."""
_GROUPS = ("qemu.slice/*", "lxc/*", "system.slice/system-pve*/pve-container@*", "machine.slice/*")
COUNT_GUESTS = f"""\
  running=0
  for file in {" ".join(f"/sys/fs/cgroup/{group}/cgroup.events" for group in _GROUPS)}; do
    [ -e "$file" ] && read -r name value <"$file" && [ "$value" = 1 ] && running=$((running+1))
  done 2>/dev/null"""
"""Shell code that counts the guest cgroups that still have a process (cgroups(7)). It detects kills
by userspace OOM killers, which the kernel's counter misses.
"""

_COUNT_ALL_KILLS = f"""\
  while read -r name value; do [ $name != oom_kill ] || kills=$value; done </proc/vmstat
{COUNT_GUESTS}"""
_COUNT_SERVICE_KILLS = f"""\
  running=0; kills=0
  for file in {" ".join(f"/sys/fs/cgroup/{group}/memory.events" for group in WORKLOAD_GROUPS)}; do
    [ -e "$file" ] || continue
    while read -r name value; do [ $name != oom_kill ] || kills=$((kills+value)); done <"$file"
  done 2>/dev/null"""

_WRITER = """\
blob=0; while [ ${{#blob}} -lt 262144 ]; do blob=$blob$blob; done
look() {{
{count}
}}
killed() {{ [ "$kills" != "$before" ] || [ $running -lt $guests ]; }}
clock() {{ read -r now rest </proc/uptime; now=${{now%.*}}; }}
back() {{
  n=0; while [ $n -lt {back} ] && [ $i -gt 0 ]; do i=$((i-1)); n=$((n+1)); : >{path}/$i; done
}}
left() {{
  while read -r name value rest; do [ $name != MemAvailable: ] || left=$value; done </proc/meminfo
}}
look; before=$kills; guests=$running; i=0; stuck=0; last=no
while [ $i -lt {chunks} ] && [ $stuck -lt {tries} ]; do
  q=0; left
  if [ $last = no ] && [ "$left" -lt {last_kib} ]; then
    last=yes; chrt -r -p 1 $$ >/dev/null 2>&1
  fi
  while [ $q -lt {blobs} ]; do
    clock; began=$now
    if [ $last = no ] && [ $i -gt 0 ] && [ $q = 0 ] && cat {path}/0 >{path}/$i; then q={blobs}
    else printf "$blob" >>{path}/$i || exit 0; q=$((q+1)); fi
    clock
    if [ $((now-began)) -ge {stuck_s} ]; then i=$((i+1)); stuck=$((stuck+1)); back; continue 2; fi
    if [ $((q%{look})) = 0 ]; then look; if killed; then break 2; fi; fi
  done
  i=$((i+1))
done
if killed; then i=$((i+1)); back; fi
exec sleep infinity
"""


def fill_script(path: str, mib: int, *, services: bool = False) -> str:
    """Return a script that writes up to ``mib`` MiB below ``path``, until the first OOM kill.

    After a kill, or if one write takes 30 s, the script frees an eighth of the data (at least
    128 MiB). That way the drill kills one guest rather than all of them. With ``services``, only
    the kill of a service or container counts; those can be small, so it checks more often.
    """
    chunks = -(-mib // CHUNK_MIB)
    return _WRITER.format(
        path=path,
        count=_COUNT_SERVICE_KILLS if services else _COUNT_ALL_KILLS,
        chunks=chunks,
        back=max(LEAST_BACK_CHUNKS, chunks // 8),
        blobs=BLOBS_PER_CHUNK,
        look=2 if services else BLOBS_PER_LOOK,
        stuck_s=STUCK_S,
        tries=TRIES,
        last_kib=max(LAST_MIB, mib // 20) * 1024,
    )


class UnmountMemoryFillerStep(UndoStep):
    """Undo step: unmount the filler's tmpfs, which frees its memory (umount(8))."""

    is_replaced_by_reboot = True
    kind: Literal["unmount"] = "unmount"
    path: OwnPath

    def command(self) -> str:
        """Return the unmount command; it succeeds if nothing is mounted."""
        return (
            f"if mountpoint -q {self.path}; then umount {self.path}; fi; "
            f"rmdir {self.path} /run/blackstart 2>/dev/null; true"
        )

    def proof(self) -> str:
        return f"! mountpoint -q {self.path} && ! [ -e {self.path} ]"


class FillMemoryStep(FaultStep):
    """Fill a tmpfs until it holds ``mib`` MiB or the OOM killer has acted.

    A tmpfs belongs to no process, so the kernel picks another victim (proc(5): ``oom_score``), as
    in a real shortage. With ``services``, it continues until a service or container is killed.
    """

    kind: Literal["fill-memory"] = "fill-memory"
    name: Annotated[str, Field(pattern=r"^[a-z0-9-]{1,40}$")]
    mib: Annotated[int, Field(ge=1, le=16_777_216)]
    services: bool = Field(default=False, exclude_if=lambda declared: not declared)

    @property
    def path(self) -> OwnPath:
        """The mount point of the tmpfs."""
        return f"/run/blackstart/{self.name}"

    @property
    def unit(self) -> str:
        """The name of the transient unit that fills the tmpfs."""
        return f"blackstart-fill-{self.name}.service"

    def cuts_network(self) -> bool:
        return False

    def possible(self) -> str:
        """Return a test that the tmpfs is not mounted yet and that systemd-run exists."""
        unmounted = UnmountMemoryFillerStep(path=self.path).proof()
        return f"{unmounted} && command -v systemd-run >/dev/null"

    def command(self) -> str:
        """Return the command that mounts the tmpfs and starts a unit that fills it."""
        # systemd expands $ in a unit's command line before the shell sees it; $$ is its $
        # (systemd.service(5)). systemd-run's --expand-environment=no is newer than Debian 12.
        script = fill_script(self.path, self.mib, services=self.services)
        quoted = shlex.quote(script.replace("$", "$$"))
        return (
            f"mkdir -p {self.path} && "
            f"mount -t tmpfs -o size=$(({self.mib} + {CHUNK_MIB}))M,mode=0700 "
            f"blackstart {self.path} && "
            f"{RUN_WITH_PATH} --unit={self.unit} --property=OOMScoreAdjust=-1000 "
            f"--property=RuntimeMaxSec={FILL_BOUND_S} sh -c {quoted}"
        )

    def undo(self) -> tuple[UndoStep, ...]:
        """Return the undo steps: stop the writer, then free the memory."""
        return (StopTransientUnitStep(unit=self.unit), UnmountMemoryFillerStep(path=self.path))

    def simulate(self, host: SimulatedHostProtocol) -> None:
        super().simulate(host)
        if self.mib >= host.memory_mib:
            host.run_out_of_memory()


CHANGES = tuple(FillMemoryStep(name="example", mib=7351735, services=it) for it in (False, True))
