"""The lab's DNS server: ``resolver.py ADDRESS...``. It logs the time of each query.

It knows the names in ``/etc/zone-ADDRESS``. The words ``silent``, ``slow`` and ``refuse`` there
apply to all names.
"""

import select
import socket
import sys
import time
from pathlib import Path


def reply_to(query, zone):
    labels, offset = [], 12
    while length := query[offset]:
        labels.append(query[offset + 1 : offset + 1 + length].decode())
        offset += 1 + length
    name, code, record = ".".join(labels), 5 if "refuse" in zone else 3, b""
    if name in zone:
        code = 0
        record = b"\xc0\x0c\0\1\0\1\0\0\0\0\0\4" + socket.inet_aton(zone[zone.index(name) + 1])
    header = query[:2] + bytes([0x81, 0x80 | code, 0, 1, 0, bool(record), 0, 0, 0, 0])
    return header + query[12 : offset + 5] + record


def serve(addresses):
    servers = {socket.socket(type=socket.SOCK_DGRAM): address for address in addresses}
    for server, address in servers.items():
        server.bind((address, 53))
    with socket.create_server(("", 80)), Path("/run/queries").open("a", buffering=1) as log:
        while True:
            for server in select.select([*servers], [], [])[0]:
                query, client = server.recvfrom(512)
                print(servers[server], time.monotonic(), file=log)
                zone = Path(f"/etc/zone-{servers[server]}").read_text().split()
                if "slow" in zone:
                    time.sleep(0.7)
                if "silent" not in zone:
                    server.sendto(reply_to(query, zone), client)


if __name__ == "__main__":
    serve(sys.argv[1:])
