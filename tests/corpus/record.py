"""Record a reboot of a test host. The recording contains log lines, so use no private host."""

import argparse
import time
from pathlib import Path
from typing import Any
from unittest.mock import patch

from blackstart.connect.wiring import connect
from blackstart.loader.inventory import load
from blackstart.observe.hoststate.diagnosing.assessment import assess
from blackstart.observe.hoststate.losses.logs import read_logs
from blackstart.observe.hoststate.reading import agent_runner
from blackstart.observe.hoststate.reading.host_reader import PAUSE_S
from blackstart.observe.hoststate.reading.site_readers import reader_for
from tests.support.hosts.reboot_recordings import save

PAUSES_S = (0, 10, 15, 20, 30)


def main() -> None:
    """Read a host before and after a reboot that the user carries out."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("inventory", type=Path)
    parser.add_argument("host")
    parser.add_argument("name")
    options = parser.parse_args()
    inventory, host, run_agent, reports = (
        load(options.inventory),
        options.host,
        agent_runner.RemoteAgentRunner.run,
        [],
    )

    def run_and_record(*arguments: Any) -> dict[str, Any]:
        report = run_agent(*arguments)
        if not isinstance(report, dict):
            raise SystemExit(f"{host}: {report.reason}")
        reports.append(report["behaviour"])
        return report

    with (
        connect(inventory) as site,
        patch.object(agent_runner.RemoteAgentRunner, "run", run_and_record),
    ):
        reader = reader_for(inventory, site.runner, host)
        first = reader.read()
        time.sleep(PAUSE_S)
        states = [first, before := reader.read_baseline(first)]
        input(f"Reboot {host}, and press Enter when it accepts logins: ")
        site.runner.forget(host)
        for pause_s in PAUSES_S:
            time.sleep(pause_s)
            states.append(reader.read(before, last=pause_s == PAUSES_S[-1]))
        logs = read_logs(site.runner, host, assess(host, before, states[-1]).owners, before)
    save(options.name, [*zip(states, reports, strict=True)], logs)


if __name__ == "__main__":
    main()
