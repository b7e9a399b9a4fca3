"""A drill's log for tests that need no journal."""

from types import SimpleNamespace


def log_without_files(note=print, **methods):
    """Return a log that passes each progress message to ``note``, and saves no file."""
    return SimpleNamespace(note=note, notice=note, waiting=note, save=lambda *_: None, **methods)
