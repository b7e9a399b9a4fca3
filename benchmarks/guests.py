"""Time the reading of a hypervisor with 3 containers, and with 30.

Use a disposable host with Incus, a static BusyBox and no other guests: the benchmark adds
containers that each run a web server, and removes them afterwards. The alternative is the same
read with one container at a time.
"""

import argparse
from pathlib import Path
from statistics import median
from unittest.mock import patch

import results
from host_state import run, seconds

from blackstart.connect.wiring import connect
from blackstart.loader.inventory import load
from blackstart.observe.hoststate.reading import guest_reader
from blackstart.observe.hoststate.reading.site_readers import HostAndGuestStateReader, host_readers

ROUNDS = 5
SIZES = (3, 30)
IMPORT = r"""
set -e; cd "$(mktemp -d)"; mkdir rootfs; (cd rootfs; mkdir bin sbin etc dev proc sys root)
cp "$(command -v busybox)" rootfs/bin; chroot rootfs /bin/busybox --install -s /bin
ln -s /bin/busybox rootfs/sbin/init; echo '::respawn:/bin/httpd -f' >rootfs/etc/inittab
printf 'architecture: %s\ncreation_date: 1\n' "$(uname -m)" >metadata.yaml
tar -czf image.tgz metadata.yaml rootfs; incus image import image.tgz --alias guest-bench
rm -r "$PWD"
"""
LAUNCH = "for n in $(seq {}); do incus launch guest-bench guest-bench-$n </dev/null; done"
REMOVE = """
incus list -c n -f csv guest-bench- | xargs -r incus delete --force
incus image delete guest-bench
"""


def measure(reader: HostAndGuestStateReader, size: int) -> dict[str, list[float]]:
    """Time the parallel and the serial read in alternation."""
    baseline = reader.read_baseline()
    if len(baseline.guest_states) != size:
        raise SystemExit(f"{len(baseline.guest_states)} guests were entered, not {size}")
    parallel, serial = [], []
    for _ in range(ROUNDS):
        parallel.append(round(seconds(lambda: reader.read(baseline)), 2))
        with patch.object(guest_reader, "AT_ONCE", 1):
            serial.append(round(seconds(lambda: reader.read(baseline)), 2))
    return {f"{size} containers, s": parallel, f"{size} containers one at a time, s": serial}


def main() -> None:
    """Measure a host of an inventory, and store the result."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("inventory", type=Path)
    parser.add_argument("host")
    options = parser.parse_args()
    inventory = load(options.inventory)
    figures: dict[str, list[float]] = {}
    with connect(inventory) as site:
        reader = host_readers(inventory, site.runner)[options.host]
        try:
            run(reader, IMPORT)
            for size in SIZES:
                run(reader, LAUNCH.format(size))
                figures |= measure(reader, size)
        finally:
            run(reader, REMOVE)
    small, large = (median(figures[f"{size} containers, s"]) for size in SIZES)
    result = {"at_once": guest_reader.AT_ONCE, "ratio": round(large / small, 1)}
    print(figures, result, sep="\n")
    results.keep("guests", result, figures)


if __name__ == "__main__":
    main()
