"""``blackstart doctor``: which endpoints of an inventory are reachable, and what is missing."""

import json
import sys
from datetime import UTC, datetime
from pathlib import Path

import click

from blackstart.cli.options import INVENTORY, JSON_AS_WELL
from blackstart.cli.site import require_site
from blackstart.connect.locate import enter_location
from blackstart.connect.wiring import contact
from blackstart.loader.inventory import load
from blackstart.model.results.reachability import verdict_of
from blackstart.observe.doctor.report import print_results, to_json_data
from blackstart.observe.doctor.run import check_all_endpoints
from blackstart.runtime.shipped import short_path
from blackstart.ui.output import console, write_atomically


@click.command()
@INVENTORY
@JSON_AS_WELL
def doctor(inventory_file: str, output: Path | None) -> None:
    """Test the connection and login to every host, API and switch.

    This changes nothing, accepts no unknown host key or certificate, and ends within about a minute
    even if endpoints hang. For a missing permission, it prints the command that grants it.

    Exit codes: 0, everything was reached; 1, an endpoint refuses or is misconfigured; 2, the
    inventory or the command line has an error; 3, an endpoint does not respond.
    """
    inventory = load(Path(inventory_file))
    require_site(inventory)
    secrets = enter_location(inventory).secrets
    taken_at = datetime.now(UTC).isoformat(timespec="seconds")
    with contact(inventory, rack_secrets=secrets) as contacts:
        things = check_all_endpoints(contacts)
    print_results(console(output), inventory, things, short_path(inventory_file))
    if output is not None:
        text = json.dumps(to_json_data(inventory.site, taken_at, things), indent=2)
        write_atomically(f"{text}\n", output)
    sys.exit(verdict_of(things).exit_code)
