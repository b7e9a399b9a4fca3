# shellcheck shell=sh
# These parts run on the live hypervisor, and only read.

#: leases
grep -hsE '"(ip|mac)-address"' /var/lib/libvirt/dnsmasq/*.status
:

#: connect
# Each connection is closed at once, and nothing is sent.
command -v bash >/dev/null || exit 0
# shellcheck disable=SC2016
timeout 10 bash -c 'for it; do (exec 3<>"/dev/tcp/$it" && echo "$it") & done; wait' bash @TARGETS@ 2>/dev/null
:
