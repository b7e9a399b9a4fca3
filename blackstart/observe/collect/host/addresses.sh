# shellcheck shell=sh
# shellcheck disable=SC2154 # `places` comes from by_hand.sh
# shellcheck disable=SC2086 # lists are split into words on purpose

#: configured
# Only files that assign addresses count, without their comments. A server's listen address,
# /etc/hosts and backup copies mention an address but do not assign it.
network_files='' unreadable=''
network_file() {
    for file in "$@"; do
        case $file in *'~'|*.bak|*.orig|*.old|*.save|*.dpkg-*|*.rpm*)
            case $file in */network/interfaces.d/*) ;; *) continue ;; esac ;;
        esac
        if [ -r "$file" ]; then [ ! -f "$file" ] || network_files="$network_files
$file"
        else unreadable=${unreadable:-$(closed "$file" || hidden "$file")}; fi
    done
}
interfaces_file() {
    network_file "$1"
    [ -f "$1" ] && [ -r "$1" ] && [ "$2" -gt 0 ] || return 0
    while read -r word pattern rest || [ -n "$word" ]; do
        case $word in source) ;; source-directory) pattern="$pattern/*" ;; *) continue ;; esac
        case $pattern in /*) ;; *) pattern=${1%/*}/$pattern ;; esac
        for more in $pattern; do interfaces_file "$more" "$(($2 - 1))"; done
    done <"$1"
}
# configured PATTERN IGNORED: succeed if a line matches PATTERN and not IGNORED, or a file is
# unreadable; the line printed then makes the whole section unavailable.
configured() (
    interfaces_file /etc/network/interfaces 3
    for place in /etc/systemd/network /run/systemd/network /usr/lib/systemd/network \
        /usr/local/lib/systemd/network; do
        [ ! -d $place ] || network_file $place/*.network $place/*.network.d/*.conf
    done
    for place in /etc/NetworkManager/system-connections /usr/lib/NetworkManager/system-connections \
        /etc/netctl /etc/wicked/ifconfig /etc/patroni /etc/vip-manager /etc/ucarp /etc/ha.d; do
        [ ! -d $place ] || network_file $place/*
    done
    for place in /etc/sysconfig/network-scripts /etc/sysconfig/network; do
        [ ! -d $place ] || network_file $place/ifcfg-* $place/*route*
    done
    for file in /etc/netplan/*.yaml /usr/lib/netplan/*.yaml /etc/dhcpcd.conf /etc/conf.d/net \
        /etc/default/vip-manager* /var/lib/connman/*.config /var/lib/connman/*/settings \
        /etc/nixos/*.nix /etc/config/network /etc/network/routes; do
        [ ! -e "$file" ] || network_file "$file"
    done
    IFS='
'
    grep -hsiE -e "^([^#;]|[^#;][^#]*)?$1" -- /dev/null $network_files | grep -qviE -e "$2" && exit
    unset IFS
    # A command may take the value from a variable that another file sets.
    if grep -rqsIE -e '^[^#]*(ip +(-[^ ]+ +)*[ar][a-z]* +(add|replace)|ifconfig) [^#]*[$]' $places
    then
        grep -rhsIiE -e "^(export +|Environment=\"?)?[a-z_0-9]+(=[^#]*)?$1" $places |
            grep -qviE -e '^[^=]*(listen|bind|host|server|url|dns)' -e '^[^=]*$' && exit
    fi
    [ -n "$unreadable" ] && printf '%s\n' "$unreadable"
)
ipv4_pattern() {
    sign=$1
    while [ "$sign" != "${sign#*.}" ]; do sign=${sign%%.*}@${sign#*.}; done
    while [ "$sign" != "${sign#*@}" ]; do sign="${sign%%@*}[.]${sign#*@}"; done
    sign="(^|[^0-9.#])$sign([^0-9.]|\$)"
}
other='^[[:space:]-]*((ipv[46]_?)?(default)?(gateway|gw)|dns|name|ntp|via|to:|static (rou|dom)|route)'
# In netplan's lists an address without a prefix length is that of a name server.
other="$other|^[[:space:]]*(addresses:|-)[^/]*\$|iptables"

#: saved
# An IPv4 address with a lifetime is a lease, so its configuration is not searched.
address=@ADDRESS@
entry=$(ip -o addr show | grep -F " $address/") || { echo no; exit; }
case $entry in *' inet '*' dynamic '*) echo no; exit ;; esac
ipv4_pattern "$address"
if configured "$sign" "$other|^[[:space:]]*(listen|connect_address|hosts?):" ||
    grep -qsF "ip=$address:" /proc/cmdline ||
    grep -rqsE -e '(^|^[^#!]*([{]|name="ip" value="))[[:space:]]*'"$address([^0-9]|\$)" \
        /etc/keepalived /etc/ctdb/public_addresses /var/lib/pacemaker/cib/cib.xml
then echo yes; exit; fi
unknown() { echo "$1" >&2; exit 1; }
[ -O / ] || unknown 'only root can search all files that a boot reads'
script=$(grep -rlsIE -e "^[^#]*(ip .*(add|replace)|ifconfig)[^#]*$sign" $places | head -n 1)
[ -z "$script" ] || unknown "$script adds it, but it is not known whether that runs at boot"
case $entry in *" $address/32 "*) unknown 'a failover daemon or cloud agent may add it' ;; esac
echo no

#: addresses
# Old DHCP clients add addresses without a lifetime. dhcpcd's leases are binary, and the kernel may
# get its address from its command line, as with a network root.
leased=no leases=''
for file in /var/lib/dhcp/*.leases /var/lib/dhclient/*.leases; do
    [ ! -s "$file" ] || leases="$leases $file"
done
for file in /var/lib/dhcpcd/*.lease /var/lib/dhcpcd5/*.lease; do
    [ ! -s "$file" ] || leased=yes
done
read -r line </proc/cmdline; case " $line" in *' ip='*) leased=yes ;; esac
# Routes of ifupdown and ip(8) have the protocol "boot"; so do those of DHCP and of tunnels.
[ $leased = yes ] || [ -n "$leases" ] ||
    ip -4 route show proto boot | while read -r where via gateway dev card rest; do
        [ "$via/$dev" = via/dev ] && [ -e "/sys/class/net/$card" ] || continue
        case $card in en*|eth*|vmbr*|br0|bond*|wl*) ;; *) continue ;; esac
        if [ "$where" = default ]; then ipv4_pattern "$gateway"; else ipv4_pattern "${where%/*}"; fi
        configured "$sign" '^[[:space:]]*(dns|nameserver|static domain_name|ntp)' ||
            printf 'route %s via %s\n' "$where" "$gateway"
    done
# Failover daemons and cloud agents add single addresses (/32, /128).
single=compare
for place in /etc/keepalived /etc/frr /etc/ctdb /var/lib/cloud; do
    [ ! -d $place ] || single=skip
done
[ $leased = yes ] || [ -d /var/lib/kubelet ] || [ -d /var/lib/pacemaker ] ||
    ip -o addr show scope global permanent | while read -r number card family address rest; do
        case $card in en*|eth*|vmbr*|br[0-9]*|bond*|vlan*|wl*) ;; *) continue ;; esac
        case $single/$address in skip/*/32|skip/*/128) continue ;; esac
        case $family in
        inet)
            ipv4_pattern "${address%/*}"
            [ -z "$leases" ] || { grep -qsE -e "fixed-address$sign" $leases; [ $? -eq 1 ]; } ||
                continue ;;
        inet6)
            # An IPv6 address has many spellings, which share their last group.
            sign=${address%/*}; sign=":0*${sign##*:}([^0-9a-f:]|\$)"
            [ -z "$leases" ] || continue
            grep -rqsIiE -e "^[^#]*(ip .*add|ifconfig |ipv6 address )[^#]*$sign" $places && continue
            [ $single = compare ] || continue ;;
        *) continue ;;
        esac
        configured "$sign" "$other" || printf 'address %s on %s\n' "$address" "$card"
    done
