# shellcheck shell=sh
# shellcheck disable=SC2086 # lists are split into words on purpose

#: hide_resolvers
# Starts each script that loads rules. A boot loads them before any resolver runs, but resolvers'
# Unix sockets and caches are reachable from an empty network namespace. This leaves only the local
# sources in nsswitch.conf(5), and covers the socket of nscd, which glibc tries first in any case.
# `private` is set only if the script has a mount namespace of its own.
if [ -n "$private" ]; then
    [ ! -S /var/run/nscd/socket ] || mount -n --rbind /dev/null /var/run/nscd/socket || exit
    if [ -f /etc/nsswitch.conf ]; then
        mount -n -t tmpfs -o mode=755 scratch /tmp &&
            awk '/^[ \t]*hosts[ \t]*:/ { $0 = "hosts: files" (/^[^#]*(myhostname|resolve)/ ? " myhostname" : "") }
                { print }' /etc/nsswitch.conf >/tmp/nsswitch.conf &&
            mount -n --rbind /tmp/nsswitch.conf /etc/nsswitch.conf && umount -n -l /tmp || exit
    fi
fi

#: load
# Runs in a temporary, empty network namespace: loads an nftables file. Rules may name interfaces,
# which then have to exist.
[ -z "$1" ] || nft -f "$1" 2>/dev/null || {
    for path in /sys/class/net/*; do
        case ${path##*/} in lo|veth*|tap*|fw*|cali*) continue ;; esac
        ip tuntap add dev "${path##*/}" mode tap || ip link add name "${path##*/}" type veth
    done 2>/dev/null
    nft -f "$1" 2>/dev/null || exit
}

#: list_nft
rules=$(nft -j list ruleset) || exit
[ ${#rules} -lt 1000000 ] || rules="terse $(nft -j -t list ruleset)" || exit
printf '%s\n' "$rules"

#: load_iptables
# Runs in that namespace too. A file that needs an ipset cannot be loaded there, and is taken as it is.
[ -z "$2" ] || iptables-restore -n "$2" 2>/dev/null || { echo 'iptables:'; grep '^[*:-]' "$2"; }
[ -z "$3" ] || ip6tables-restore -n "$3" 2>/dev/null || { echo 'ip6tables:'; grep '^[*:-]' "$3"; }

#: firewall
shown=$(systemctl show --no-pager -p Id,UnitFileState,ExecStart nftables.service ufw.service \
    netfilter-persistent.service iptables.service ip6tables.service) || exit
case $shown in ''|*Id=*UnitFileState=*|*UnitFileState=*Id=*) ;; *)
    echo 'systemctl shows no unit with the properties Id and UnitFileState' >&2; exit 1 ;;
esac
nl='
'
enabled='' nft_file=''
IFS=$nl; set -f
for line in $(printf '%s\n\n' "$shown" | tr '\n' '\t' | grep -oE '([^	]+	)+'); do
    id=${line#*Id=}; id=${id%%.service*}
    case $line in *"UnitFileState=enabled	"*) enabled="$enabled $id " ;; *) continue ;; esac
    case $id/$line in nftables/*'nft -f /'*) nft_file=${line#*nft -f }; nft_file=${nft_file%% *} ;; esac
done
set +f; unset IFS
# Some containers may not create a mount namespace, so it is used only if there is a resolver to hide.
private=''
if [ -S /var/run/nscd/socket ] || grep -sE '^\s*hosts\s*:' /etc/nsswitch.conf |
    grep -qvE '^\s*hosts\s*:(\s*(files|dns|myhostname|\[[^]]*\]))*\s*(#|$)'; then private=--mount; fi
export private
found=no listed='' file4='' file6=''
# Starts the output for one file; false without the privileges to read the live rules.
begin_file() {
    found=yes
    echo "firewall $1 $2"
    [ "$(id -u)" = 0 ] || { echo 'unchecked needs root'; return 1; }
    grep -rlsIE "^[^#]*$3" /etc/wireguard /etc/openvpn /etc/systemd/system /etc/rc.local /etc/rc.d/rc.local \
        /etc/network /etc/NetworkManager/dispatcher.d /etc/networkd-dispatcher /etc/crontab /etc/cron.d \
        /var/spool/cron /usr/local/bin /usr/local/sbin /etc/knockd.conf /etc/ufw/after.init | tagged script
}
tagged() { while IFS= read -r line; do printf '%s %s\n' "$1" "$line"; done; }
# Comments are removed: they may be private, and have no effect.
rules() { grep -hsE '^(\*|:|-[APN] )' "$@" | sed -E 's/ -m comment --comment ("[^"]*"|[^ ]*)//g' - | tagged "$tag"; }
live_rules() {
    if [ "$1" = 4 ]; then live=$(iptables -w 2 -t filter -S); else live=$(ip6tables -w 2 -t filter -S); fi ||
        { echo 'unchecked the live rules cannot be listed'; return 1; }
    # A listing has the policy of each built-in chain, even without rules.
    case $live in *'-P INPUT '*) ;; *) echo 'unchecked the live rules were not understood'; return 1 ;; esac
    tag=live; printf '%s\n' "$live" | rules -; tag=saved
}
adds='ip6?tables .*-[AI] INPUT|ip6?tables-restore'
if [ -f "$nft_file" ] && begin_file nft "$nft_file" 'nft +(-[a-z]+ +)*.?(add|insert|-f) '; then
    live=$(nft -j list ruleset) && { [ ${#live} -lt 1000000 ] || live="terse $(nft -j -t list ruleset)"; } ||
        live=''
    if [ -z "$live" ]; then echo 'unchecked the live rules cannot be listed'
    elif saved=$(unshare --net $private sh -c @LOAD@ sh "$nft_file"); then
        printf 'live %s\nsaved %s\n' "$live" "$saved" | sed -E 's/"comment": "(\\.|[^"\\])*"/"comment": ""/g' -
    elif nft -c -f "$nft_file" 2>/dev/null; then
        echo 'unchecked the file cannot be loaded into an empty network namespace'
    fi
fi
for version in 4 6; do
    six=${version#4}
    case $enabled in
    *' netfilter-persistent '*) set -- "/etc/iptables/rules.v$version" ;;
    *" ip${six}tables "*) set -- "/etc/sysconfig/ip${six}tables" "/etc/iptables/ip${six}tables.rules" ;;
    *) set -- ;;
    esac
    for file in "$@"; do
        [ ! -s "$file" ] || case $version in 4) file4=$file ;; *) file6=$file ;; esac
    done
    # With ufw, a boot combines two sets of rules in one table.
    case $enabled in *' ufw '*) ! grep -qsi '^ENABLED=.\?yes' /etc/ufw/ufw.conf || set -- ufw "$@" ;; esac
    if [ "${1:-}" = ufw ]; then
        [ ! -s "${2:-}" ] && [ ! -s "${3:-}" ] || continue
        [ -z "$six" ] || grep -qsi '^IPV6=.\?yes' /etc/default/ufw || continue
        begin_file "iptables$version" "/etc/ufw/user$six.rules" "($adds)" && live_rules "$version" || continue
        policy=DROP; ! grep -qs '^DEFAULT_INPUT_POLICY=.\?ACCEPT' /etc/default/ufw || policy=ACCEPT
        echo "saved -P INPUT $policy"
        echo "saved -A ufw$six-skip-to-policy-input -j $policy"
        for chain in before user after; do echo "saved -A INPUT -j ufw$six-$chain-input"; done
        rules "/etc/ufw/before$six.rules" "/etc/ufw/user$six.rules" "/etc/ufw/after$six.rules"
        continue
    fi
    for file in "$@"; do
        [ -s "$file" ] && begin_file "iptables$version" "$file" "($adds)" && live_rules "$version" &&
            rules "$file"
    done
done
# Programs sign their rules with a comment. Other comments may be private.
listing() {
    sed -E -e 's/.*comment "?(kube|cali|flannel|cilium|CNI|name:|generated for|wg-quick|nm-shared).*//' \
        -e 's/"comment": "(\\.|[^"\\])*"/"comment": ""/g' \
        -e 's/ (-m comment --)?comment ("(\\.|[^"\\])*"|\S+)//g' -e "s/^/$1 /" -
}
plan_boot() {
    @PLAN@
}
plan=$(plan_boot) || exit
# Units that change no rules directly have no arguments in the plan.
case $plan in *required*|*optional*) found=yes; echo planned ;; *) plan='' ;; esac
# Listing the rules would load these modules.
[ $found = yes ] || [ -d /sys/module/nf_tables ] || [ -d /sys/module/x_tables ] || exit 0
[ -O / ] || { echo unprivileged; exit 0; }
# An nftables.service with another command may load anything.
case $enabled/$nft_file in *' nftables '*/) ;; *)
    booted=''
    if [ -z "$nft_file$file4$file6" ] ||
        booted=$(unshare --net $private sh -c @BOOT@ sh "$nft_file" "$file4" "$file6"); then
        printf 'loads %s %s\n' nft "$nft_file" iptables "$file4" ip6tables "$file6"
        printf '%s\n' "$booted" | listing booted
        listed=yes
    fi ;;
esac
[ -z "$listed$plan" ] || (@LIST@) | listing current
[ -z "$plan" ] || printf '%s\n' "$plan" | unshare --net $private sh -c @REPLAY@ | listing replay
case $enabled in *' ufw '*)
    grep -hsoE '^-[AI] [A-Z]\S+' /etc/ufw/*.rules | cut -c 4- | tagged ufw ;;
esac
[ -z "${SSH_CONNECTION:-}" ] || echo "connection $SSH_CONNECTION"
addresses=$(ip -o addr show scope global) && sockets=$(ss -H -l -n -t -u -p) || exit
printf '%s\n' "$addresses" | while read -r number name family address rest; do
    [ -z "$address" ] || echo "address $name $address"
done
ip route show default | grep -oE ' dev [^ ]+' | cut -d ' ' -f 3 | tagged uplink
! grep -qs 1 /proc/sys/net/ipv4/ip_forward || echo forwarding
printf '%s\n' "$sockets" | while read -r protocol state received sent address peer users; do
    users=${users#*\"}
    [ -z "$address" ] || echo "listen $protocol $address ${users%%\"*}"
done
