"""Stand in for a twin with this kernel's own network stack, in a new network namespace.

Arguments: the descriptor of a NIC's socket, and the commands of ip(8). It serves an echo on TCP
port 7, HTTP on 80 and DNS on 53, then evaluates each line of its input and prints the result.
"""

import fcntl
import http.server
import os
import socket
import socketserver
import struct
import subprocess
import sys
import threading
from contextlib import suppress

import dns.message
import dns.rrset

DROP_EVERY = [0]


def to_the_wire(tap, nic):
    while frame := os.read(tap, 65536):
        nic.sendall(len(frame).to_bytes(4) + frame)


def from_the_wire(tap, nic):
    stream, count = nic.makefile("rb"), 0
    while frame := stream.read(int.from_bytes(stream.read(4))):
        count += 1
        if not DROP_EVERY[0] or count % DROP_EVERY[0]:
            with suppress(OSError):
                os.write(tap, frame)


class Echo(socketserver.BaseRequestHandler):
    def handle(self):
        with suppress(OSError):
            while data := self.request.recv(65536):
                self.request.sendall(data)


class Web(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_error(int(self.path[1:]))

    def log_message(self, *_):
        pass


class Names(socketserver.BaseRequestHandler):
    def handle(self):
        reply = dns.message.make_response(dns.message.from_wire(self.request[0]))
        reply.answer.append(dns.rrset.from_text(reply.question[0].name, 1, "IN", "A", "192.0.2.10"))
        self.request[1].sendto(reply.to_wire(), self.client_address)


class DualStack(socketserver.ThreadingTCPServer):
    address_family = socket.AF_INET6 if os.path.exists("/proc/net/if_inet6") else socket.AF_INET  # noqa: PTH110
    daemon_threads = True


def connect(address, port):
    try:
        socket.create_connection((address, port), 20).close()
    except OSError as error:
        return error.strerror
    return "connected"


if __name__ == "__main__":
    tap = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(tap, 0x400454CA, struct.pack("16sH", b"eth0", 0x1002))  # a tap without a header
    nic = socket.socket(fileno=int(sys.argv[1]))
    subprocess.run(["ip", "-batch", "-"], input=sys.argv[2].encode(), check=True)
    servers = DualStack(("", 7), Echo), DualStack(("", 80), Web)
    for server in (*servers, socketserver.UDPServer(("", 53), Names)):
        threading.Thread(target=server.serve_forever, daemon=True).start()
    for relay in (to_the_wire, from_the_wire):
        threading.Thread(target=relay, args=(tap, nic), daemon=True).start()
    for line in sys.stdin:
        print(eval(line), flush=True)
    os._exit(0)
