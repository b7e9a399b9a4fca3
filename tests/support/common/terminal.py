"""Read the output of a pseudo-terminal."""

import os


def read_all(terminal: int, printed: list[bytes]) -> None:
    while True:
        try:
            printed.append(os.read(terminal, 65536))
        except OSError:  # its last writer has gone
            return
