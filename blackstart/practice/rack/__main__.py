"""Entry point for ``python -m blackstart.practice.rack``, which runs only the rack's commands."""

from blackstart.practice.rack.cli import rack

rack(prog_name="blackstart rack")
