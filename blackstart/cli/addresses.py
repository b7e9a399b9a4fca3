"""``blackstart addresses``: compares each machine's address across all sources. Read-only."""

import json
import sys
from pathlib import Path

import click

from blackstart.cli.options import INVENTORY, JSON_AS_WELL
from blackstart.cli.site import require_site
from blackstart.connect.locate import enter_location
from blackstart.connect.wiring import connect
from blackstart.loader.inventory import load
from blackstart.model.network.address_findings import evaluate_address_book
from blackstart.model.network.address_rows import address_book
from blackstart.observe.collect.node_networks import collect_node_networks
from blackstart.reports.addresses import WIDE, address_book_as_json, print_address_book
from blackstart.ui.output import console, write_atomically


@click.command()
@INVENTORY
@JSON_AS_WELL
def addresses(inventory_file: str, output: Path | None) -> None:
    """Compare declared addresses with DHCP, DNS and the hosts.

    For each guest and node, shows the address in the inventory, in DHCP reservations and leases,
    in its configuration, on its NIC, in DNS and in certificates. Changes nothing.

    Exit code 0: all sources agree, and no machine would get another address after a restart of
    the DHCP server; 1: a problem was found; 2: inventory error; 3: something could not be read.
    """
    inventory = load(Path(inventory_file))
    require_site(inventory)
    with connect(inventory, rack_secrets=enter_location(inventory).secrets) as site:
        facts = site.facts()
        networks = collect_node_networks(site.runner, inventory, facts)
    book = address_book(inventory.with_observed_network(networks), facts)
    judged = evaluate_address_book(book)
    # FORCE_COLOR makes rich treat every output as a terminal, but a pipe has no width.
    width = None if sys.stdout.isatty() else WIDE
    print_address_book(console(output, width), book, judged)
    if output is not None:
        text = json.dumps(
            {"taken_at": facts.taken_at, **address_book_as_json(book, judged)}, indent=2
        )
        write_atomically(f"{text}\n", output)
    sys.exit(judged.verdict.exit_code)
