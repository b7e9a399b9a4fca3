"""Log each line of blackstart that a process executes for the first time.

This source also runs inside the agent, so it uses only the standard library.
"""

import os
import sys
import threading


def start(log_path):
    """Trace this process and its forks. The log stays writable after chroot() and setuid()."""
    try:
        log = os.open(log_path, os.O_WRONLY | os.O_APPEND)
    except OSError:  # the agent runs as another user, or in another root
        return
    logged = set()

    def trace_line(frame, event, _argument):
        line = frame.f_globals["__name__"], frame.f_lineno
        if event == "line" and line not in logged:
            logged.add(line)
            os.write(log, f"{line[0]} {line[1]}\n".encode())
        return trace_line

    def trace_call(frame, _event, _argument):
        is_ours = str(frame.f_globals.get("__name__")).startswith("blackstart.")
        return trace_line if is_ours and frame.f_code.co_filename != "<string>" else None

    threading.settrace(trace_call)
    sys.settrace(trace_call)
