# shellcheck shell=sh

#: servers
# Skip processes in LXC containers, each of which counts as a machine of its own.
own=$(readlink @PROC@/self/ns/mnt)
for at in @PROC@/[0-9]*; do
    read -r name <"$at/comm" || continue
    case $name in dhcpd|kea-dhcp4|pihole-FTL|dnsmasq|AdGuardHome) ;; *) continue ;; esac
    ! grep -q -e /lxc -e lxc.payload "$at/cgroup" || continue
    root=$at/root
    [ "$(readlink "$at/ns/mnt")" != "$own" ] && [ -d "$root/etc" ] || root=
    printf '%s\t%s\t' "$name" "$root"
    tr '\0' '\t' <"$at/cmdline"
    # Red Hat's packages keep the leases there, unless an argument says otherwise.
    [ "$name" != dhcpd ] || [ ! -e "$root/var/lib/dhcpd/dhcpd.leases" ] ||
        printf -- '-lf\t%s' /var/lib/dhcpd/dhcpd.leases
    [ "$name" != kea-dhcp4 ] || printf %s "$(tr '\0' '\n' <"$at/environ" | grep -m 1 '^@KEA_DATA@')"
    echo
done 2>/dev/null
:
