"""Probe some subjects of a site once, outside a drill's measurements."""

from collections.abc import Collection

from blackstart.drivers.base import SiteDrivers
lazy from blackstart.observe.probes.base import ProbeResult
lazy from blackstart.observe.probes.runner import ProbeRunner


def probe_once(site: SiteDrivers, subjects: Collection[str]) -> dict[str, ProbeResult | Exception]:
    """Return the result of each subject that has a probe. A simulation has none."""
    probes = site.probes() if subjects else None
    if not isinstance(probes, ProbeRunner):
        return {}
    return probes.ask_once([subject for subject in subjects if subject in probes.subjects()])
