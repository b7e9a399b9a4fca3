"""Load the JSON files that blackstart keeps between runs."""

import json
from pathlib import Path

from blackstart.errors import UsageError
from blackstart.model.values.observed import Record
lazy from blackstart.model.repairs.stored import (
    may_have_retired_fixes,
    migrate_fixes,
    without_retired_fixes,
)


class UnusableFile(UsageError):
    """A stored file exists, but cannot be read or has a later format."""


class DamagedFile(UnusableFile):
    """A stored file cannot be parsed, so replacing it loses nothing that is still usable."""


def load_record[R: Record](
    file: Path, kind: type[R], remedy: str = "", *, proven_fixes_since: int = 1
) -> R | None:
    """Return the record in a file, or ``None`` if there is no file. Raises ``UnusableFile``.

    The default of the record's ``format`` field is the latest format that this version reads; a
    record without that field has format 1. ``remedy`` ends the message about a damaged file.
    Formats before ``proven_fixes_since`` are read without their untested commands, and later ones
    without the commands that were found to do harm.
    """
    field = kind.model_fields.get("format")
    try:
        content = file.read_bytes()
        document = json.loads(content)
        stored_format = document.get("format", 1)
        if stored_format > (field.default if field else 1):
            raise UnusableFile(
                f"{file} was written by a newer version of blackstart; upgrade blackstart"
            )
        if stored_format < proven_fixes_since:
            content = json.dumps(migrate_fixes(document)).encode()
        elif may_have_retired_fixes(content):
            content = json.dumps(without_retired_fixes(document)).encode()
        return kind.model_validate_json(content)
    except FileNotFoundError, NotADirectoryError:
        return None
    except OSError as error:
        raise UnusableFile(f"{file} cannot be read: {error.strerror}") from error
    except (ValueError, TypeError, AttributeError) as error:
        raise DamagedFile("; ".join(filter(None, (f"{file} is damaged", remedy)))) from error
