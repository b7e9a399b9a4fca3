"""What was down when a drill ended, as its journal records it."""

from blackstart.model.results.fix_record import RecordWithFix


class StillDown(RecordWithFix):
    """A service, mount, guest or node that is down, and the command that brings it back."""

    name: str
    fix: str
