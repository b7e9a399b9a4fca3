# shellcheck shell=sh
# shellcheck disable=SC2154 # `places` comes from by_hand.sh
# shellcheck disable=SC2086 # lists are split into words on purpose

#: unwritten
# Kubernetes applies kernel settings from containers at each boot, and Proxmox VE allocates huge
# pages for guests. Routes of ifupdown and ip(8) have the protocol "boot", as do those of DHCP and
# tunnels.
unreadable_places() { [ -O / ] || echo 'no permission to read all of /etc'; }
written() {
    kind=$1 text=$2; shift 2
    grep -rqsIF "$@" $places
    case $? in
    0) ;;
    1) printf '%s %s\n' "$kind" "$text" ;;
    *) unreadable_places ;;
    esac
}
# The shell's `read` takes one byte at a time, but a number in /proc/sys ends after the first read.
# A commented-out line, or one with another value, does not count as setting it.
setting() {
    value=$(cat "/proc/sys$2" 2>/dev/null) && [ "$value" != "$3" ] || return 0
    lines=$(grep -rhsIE "^[^#]*${1##*.}" $places)
    [ $? -le 1 ] || [ -n "$lines" ] || { unreadable_places; return 0; }
    printf '%s\n' "$lines" | grep -vE '^[[:space:]]*(;|$)' |
        grep -qvE "${1##*.}[[:space:]]*=[[:space:]]*[0-9]+[[:space:]]*\$" ||
        printf '%s\n' "$lines" | grep -qE "^[^;]*=[[:space:]]*${value}[[:space:]]*\$" ||
        printf 'sysctl %s\n' "$1=$value"
}
[ -d /var/lib/kubelet ] || [ -d /run/k3s ] || [ -d /etc/pve ] || {
    setting vm.max_map_count /vm/max_map_count 65530
    setting vm.nr_hugepages /vm/nr_hugepages 0
    setting net.ipv4.ip_unprivileged_port_start /net/ipv4/ip_unprivileged_port_start 1024
}
# switch FILE PATTERN: report a sysctl that is on, unless a line with PATTERN may turn it on.
switch() {
    [ -r "$1" ] && { read -r value <"$1"; [ "$value" = 1 ]; } || return 0
    grep -rhsIiE "^[^#;]*($2)" $places | grep -qviE '[= ](0|no|false|off)\s*$' && return
    if [ -O / ]; then printf 'sysctl net/%s=1\n' "${1##*/sys/net/}"; else unreadable_places; fi
}
[ -d /var/lib/kubelet ] || [ -d /run/frr ] || {
    # Engines turn on IPv6 forwarding if one of their bridges has a global address.
    [ -e /run/firewalld ] || [ -e /var/lib/netbird ] ||
        grep -qsE ' 00 \S+ +(docker|br-|virbr|podman|cni|lx[cd]br|incusbr|hassio)' /proc/net/if_inet6 ||
        switch /proc/sys/net/ipv6/conf/all/forwarding \
            'ipv6\S*forwarding|ip6-forward|IPForward|IPMasquerade|method=shared|IP_FORWARDING'
    for path in /proc/sys/net/ipv4/conf/*/proxy_arp /proc/sys/net/ipv6/conf/*/proxy_ndp; do
        case ${path##*/conf/} in all/*|e[nt]*|vmbr*|br[0-9]*|bond*|wl*|wg*)
            [ -d /run/incus ] || switch "$path" "proxy.?${path##*_}|parprouted" ;;
        esac
    done
}
@ADDRESSES@
engine=/var/lib/docker/network/files/local-kv.db
for path in /sys/devices/virtual/net/*; do
    card=${path##*/} kind=''
    [ ! -r "$path/uevent" ] || while IFS='=' read -r key value; do
        case $key in DEVTYPE) kind=$value ;; esac
    done <"$path/uevent"
    case $kind/$card in
    wireguard/*) [ -e "/etc/wireguard/$card.conf" ] || continue ;;
    */lo|*/'*'|*/docker*|*/br-*|*/veth*|*/virbr*|*/vnet*|*/tap*|*/tun*|*/fw*|*/cni*) continue ;;
    */cali*|*/flannel*|*/kube*|*/lxc*|*/lxd*|*/incus*|*/podman*|*/nodelocaldns) continue ;;
    esac
    [ -s "$engine" ] && grep -qsaF -e "$card" "$engine" && continue
    written card "$card" -w --exclude-dir=wireguard -e "$card"
done
# Network managers give their policy rules a protocol. Tailscale, wg-quick, strongSwan and VRFs do not.
[ -d /var/lib/kubelet ] || for family in -4 -6; do
    ip $family -details rule show 2>/dev/null | while read -r priority rule; do
        rule=${rule% proto unspec}; rule=${rule% proto boot}
        case "$priority $rule" in
        *' proto '*|0:*|3276[67]:*|52[0-9]0:*|13[0-9]0:*|220:*|*l3mdev*|*' lookup local') continue ;;
        *'lookup main suppress_prefixlength 0'|*': not from all fwmark '*|*'[detached]'*) continue ;;
        [0-9]*:' '*) ;;
        *) continue ;;
        esac
        table=${rule##* lookup }; table=${table%% *}
        # Older network managers set no protocol.
        ! grep -rqsiE "^[^#]*(table|lookup)[ =:]+$table\b" /etc/systemd/network /etc/netplan \
            /etc/NetworkManager/system-connections /etc/sysconfig/network-scripts || continue
        echo "policy ip $family rule add priority ${priority%:} $rule"
        case $rule in *' lookup main'*) continue ;; *' lookup '*) ;; *) continue ;; esac
        grep -qsiE "^\s*Table\s*=\s*$table\b" /etc/wireguard/*.conf ||
            ip $family route show table "$table" proto boot 2>/dev/null | while read -r route; do
                echo "policy ip $family route add ${route% linkdown} table $table"
            done
    done
done
# The firewall section reads the NAT rules, which needs root.
[ -O / ] || [ ! -d /sys/module/nf_nat ] || ! command -v iptables >/dev/null ||
    echo 'no permission to read the NAT rules'
# Rules that block nothing need not be persistent.
for file in /etc/iptables/rules.v4 /etc/sysconfig/iptables; do
    [ -f "$file" ] && grep -qE '^(:INPUT DROP|-A INPUT .*-j (DROP|REJECT))' "$file" || continue
    iptables -w 2 -t filter -S INPUT | while read -r add chain rule; do
        case "$chain $rule" in 'INPUT '*'--dport '*'-j ACCEPT'*) ;; *) continue ;; esac
        grep -qF -e "$rule" "$file" || printf 'rule %s\n' "$chain $rule"
    done
done
[ ! -r /sys/fs/selinux/enforce ] || {
    read -r now </sys/fs/selinux/enforce || :
    [ "$now" != 0 ] || ! grep -qs '^SELINUX=enforcing' /etc/selinux/config ||
        echo 'selinux SELinux is permissive now, but enforcing after a boot'
}
:

#: firewalld
# Zones that other programs fill (Docker, Podman, libvirt) differ in interfaces and sources only.
now=$(firewall-cmd --list-all-zones) || {
    [ $? -ne 252 ] || exit 0 # it does not run
    exit 1
}
kept=$(firewall-cmd --permanent --list-all-zones) || exit
printf '%s\n' "$now" 'kept:' "$kept"
! grep -rqs firewall-cmd /etc/wireguard /etc/systemd/system /etc/rc.d/rc.local /etc/cron.d \
    /etc/NetworkManager/dispatcher.d /var/spool/cron /usr/local/sbin || echo scripted
