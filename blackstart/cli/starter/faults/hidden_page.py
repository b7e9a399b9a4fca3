"""An example of a custom fault. blackstart adds the journal, the dead-man timer and the undo."""

from blackstart import custom_fault

PAGE = "/srv/app/index.html"

hide_page = custom_fault(
    "hidden-page",  # the name to use in a target's `may_break:`
    inject=f"mv {PAGE} {PAGE}.away",
    active_if=f"! test -e {PAGE}",
    undo=f"! test -e {PAGE}.away || mv {PAGE}.away {PAGE}",  # must be safe to run twice
    undone_if=f"test -e {PAGE}",  # must also succeed beforehand, or the drill is refused
    on=["guest"],
)
