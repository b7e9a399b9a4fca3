"""Start genuine monitors in a PID namespace, so that discovery finds no others."""

import json
import shlex
import socket
import subprocess
import threading
import time
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from blackstart.drivers.local import LocalCommandRunner
from blackstart.loader.inventory import parse

APP = "127.0.0.8"
SITE = {
    "site": "home",
    "domain": "home.test",
    "ssh": {"user": "root"},
    "nodes": {
        "app": {"address": APP, "role": "host"},
        "mon": {"address": "127.0.0.9", "role": "host"},
    },
}


def inventory_with(**keys):
    return parse(json.dumps(SITE | keys), "site")


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


def until(condition, timeout_s=60):
    deadline = time.monotonic() + timeout_s
    while not (result := condition()):
        assert time.monotonic() < deadline, "timed out"
        time.sleep(0.3)
    return result


@contextmanager
def web_server(respond, address="127.0.0.1", context=None):
    """Serve ``respond(request) -> (status, body)``, and yield ``ADDRESS:PORT``."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            self.body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            status, body = respond(self)
            with suppress(OSError):
                self.send_response(status)
                self.send_header("Content-Type", "text/plain")
                self.end_headers()
                self.wfile.write(body.encode())

        def do_POST(self):
            self.do_GET()

        def log_message(self, *_):
            pass

    with ThreadingHTTPServer((address, 0), Handler) as server:
        if context:
            server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield f"{address}:{server.server_port}"
        finally:
            server.shutdown()


class MonitorHost:
    """A ``CommandRunner`` whose host ``mon`` is the namespace; other hosts run nothing."""

    def __init__(self, pid):
        spaces = f"--pid=/proc/{pid}/ns/pid_for_children --mount=/proc/{pid}/ns/mnt"
        self._enter, self.commands = f"nsenter {spaces} sh -c", []

    def run(self, host, command, **options):
        self.commands.append(command)
        inside = f"{self._enter} {shlex.quote(command)}" if host == "mon" else "true"
        return LocalCommandRunner([host], None).run(host, inside, **options)


@contextmanager
def monitor_host(directory, files, commands):
    """Write configuration files, and run the commands in that directory. It needs root."""
    for name, document in files.items():
        (directory / name).write_text(json.dumps(document))
    script = "".join(f"{command} &\n" for command in commands) + "echo started; read _"
    words = ["unshare", "--pid", "--kill-child", "--mount-proc", "sh", "-c", script]
    with subprocess.Popen(
        words, cwd=directory, stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as process:
        assert process.stdout.readline() == b"started\n"
        yield MonitorHost(process.pid)
