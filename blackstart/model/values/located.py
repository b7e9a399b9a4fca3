"""Text with its file and line, so that evidence can cite it."""

from blackstart.model.values.observed import Record


class FileLocation(Record):
    """Something read from a line of a host's file; ``line`` counts from 1."""

    file: str
    line: int

    @property
    def where(self) -> str:
        """The file and line as evidence cites them, such as ``/etc/fstab:7``."""
        return f"{self.file}:{self.line}"


class FileLine(FileLocation):
    """The text of a line in a host's file, or the relevant part of it."""

    text: str
