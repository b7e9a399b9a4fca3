"""Build the Ceph output for each host of a recorded site."""

from tests.support.vendors.ceph_hosts import HOSTS, output


def ceph(*arguments, **changes):
    return {host: {"ceph": "\n".join(output(host, *arguments, **changes))} for host in HOSTS}
