"""Describe a failed command for an error message."""

from blackstart.runtime.redaction import mask_output

MAX_CHARACTERS = 1000
"""How much of the end of an error output is quoted."""


def describe_failure(exit_code: int, stderr: str) -> str:
    """Describe a command that failed or printed something unexpected, in one line without secrets.

    >>> describe_failure(2, "df: /data: No such file or directory")
    'df: /data: No such file or directory (exit code 2)'
    >>> describe_failure(137, "")
    'exit code 137, without an error message'
    >>> describe_failure(0, "")
    'unexpected output, without an error message'
    """
    lines = filter(None, map(str.strip, mask_output(stderr).splitlines()))
    message = "; ".join(lines)[-MAX_CHARACTERS:]
    status = f"exit code {exit_code}" if exit_code else "unexpected output"
    return f"{message} ({status})" if message else f"{status}, without an error message"
