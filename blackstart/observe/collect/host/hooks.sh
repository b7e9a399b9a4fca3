# shellcheck shell=sh
# shellcheck disable=SC2086 # lists are split into words on purpose

#: hooks
# These files contain keys, so only addresses, ports, interface names and fixed words are printed.
# Paths below /mnt and /media are skipped: accessing one may mount it, or hang.
set --
for file in @READ@; do
    case $file in *dispatcher*/*) [ -x "$file" ] || continue ;; esac
    [ -f "$file" ] || continue
    if [ -r "$file" ]; then set -- "$@" "$file"; else printf 'closed %s\n' "$file"; fi
done
for file in @EXECUTED@; do
    [ -f "$file" ] && [ -x "$file" ] && set -- "$@" "$file"
done
within=/
set -f
end='
'
apart=" 	=;,\"'<>(){}" seen=" $* "
named() {
    before=''
    for word in "$@"; do
        word=${word#[-@:+!]} path=''
        case $before/$word in
        *down/*|*//mnt/*|*//media/*|*//proc/*|*//sys/*|*//dev/*|*//bin/*|*//sbin/*) ;;
        *//usr/bin/*.sh|*//usr/sbin/*.sh) path=$within${word#/} ;;
        *//usr/bin/*|*//usr/sbin/*) ;;
        -cd//*|cd//*|WorkingDirectory//*) here=$within${word#/} ;;
        *//*) path=$within${word#/} ;;
        up/*|*-up/*|-config/*|*/./*) path=$here/${word#./} ;;
        esac
        case "$* " in *"wg-quick up $word "*) path=/etc/wireguard/$word.conf ;; esac
        before=$word
        [ -f "$path" ] && [ -r "$path" ] || continue
        case $path in
        *.sh|*/wireguard/*.conf|*.ovpn|*vpn*.conf|*.nft|*.rules|*.v4) ;;
        *) case "$*" in *openvpn*config*|*-restore*|*'nft -f'*|*'sysctl -p'*) ;; *)
            [ -x "$path" ] && IFS= read -r first <"$path" || continue
            case $first in '#!'*) ;; *) continue ;; esac ;; esac ;;
        esac
        printf 'by %s %s\n' "$file" "$path"
    done
}
# Prints a command that adds a firewall rule, a policy route or a peer, reduced to its chain,
# verdict, port and IPv4 addresses. A command that loads a file may add anything.
adding() {
    case " $* " in
    *tables-restore*|*'nft -f'*|*'nft --file'*|*/nft' '*-f*) echo "filter $file"; return ;;
    *'wg-quick strip'*) return ;;
    *' -j '*|*' --jump '*|*' -P '*DROP*|*'nft '*' rule '*|*'nft '*' drop'*) adds=filter ;;
    *wg' addconf '*|*wg' syncconf '*|*wg' set '*allowed-ips*) adds=peer ;;
    *' rule add '*|*' ru add '*) adds='policy'; set -- rule "$@" ;;
    *' table '*) case " $* " in *' route '*|*' r '*|*' ro '*) ;; *) return ;; esac
        adds='policy'; set -- route "$@" ;;
    *) return ;;
    esac
    kept='' before=''
    for word in "$@"; do
        case $adds/$before/$word in
        */*/*'$'*) ;;
        filter/-[jAIP]/*|filter/*/DROP|filter/*/drop|filter/*/reject|filter/*/accept|filter/*/masquerade|\
        filter/*/[sd]nat|filter/*dport/[0-9]*|policy//r*) kept="$kept $word" ;;
        peer/endpoint/*) ;;
        *) case $word in *[!0-9./]*) ;; *.*.*.*) kept="$kept $word" ;; esac ;;
        esac
        before=$word
    done
    printf '%s %s%s\n' "$adds" "$file" "$kept"
}
stated() {
    IFS=' '
    case " $* " in
    ' no '*|*' del '*|*' delete '*|*' flush '*|*' -D '*|*' -C '*|*' down '*|' push '*) return ;;
    esac
    adding "$@"
    case " $* " in
    *forward*' 0 '*|*'echo 0 '*|*'dhclient '*-[rx]' '*) return ;;
    ' interface '*|' exit ') kind=interface ;;
    ' ip forwarding ') kind=sysctl; set -- ip_forward ;;
    *ip_forward' 1 '*|*ipv4?conf?all?forwarding' 1 '*) kind=sysctl; set -- ip_forward ;;
    *'echo '*proc/sys/*|*'sysctl '*' '[0-9]*|' vm.'*|' net.'*) kind=sysctl ;;
    *MASQUERADE*|*' masquerade '*|*' '[SD]NAT' '*|*' '[sd]nat' '*) return ;;
    *' INPUT '*--dport*ACCEPT*) kind=rule ;;
    *'setenforce 0 '*) kind=selinux ;;
    *' link add '*|*'brctl addbr '*|*'wg-quick up '*) kind=card ;;
    *[/\ ]'route '*|*'ip r add '*|*'ip ro add '*|*' via '*) kind=route ;;
    *'ip '*addr*|*'ip a add '*|*'ifconfig '*|' '[0-9]*.*.*.*) kind=address ;;
    *[/\ ]'dhclient '*|*[/\ ]'udhcpc '*|*[/\ ]'dhcpcd '*) kind=lease ;;
    *run/systemd/network*|*run/netplan*|*run/NetworkManager/system-*|*nmcli*--temporary*|\
    *nmcli*' save no '*) kind=runtime ;;
    *' '[0-9]*.*.*.*) kind=value ;;
    *) return ;;
    esac
    kept='' before=''
    for word in "$@"; do
        case $kind/$before/$word in
        */'$'*) kept="$kept \$" ;;
        sysctl/*ip_forward|sysctl/*max_map_count|sysctl/*nr_hugepages|sysctl/*_port_start|\
        sysctl/*ipv6*forwarding|sysctl/*proxy_arp|sysctl/*proxy_ndp)
            kept="$kept ${word##*[./]}" ;;
        sysctl/*all/forwarding) kept="$kept ip_forward" ;;
        route/*/default|\
        rule/--dport/*|interface/interface/*|card/add/*|card/name/*|card/addbr/*|card/up/*|\
        card/dev/*|card/e[nt]*/*|lease/*/en[a-z]*|lease/*/eth[0-9]*|lease/*/w[lw]*|lease/*/%[iI])
            kept="$kept $word" ;;
        *) case $word in *[!0-9./]*) ;; *.*.*.*) kept="$kept ${word%/*}" ;; esac ;;
        esac
        before=$word
    done
    printf '%s %s%s\n' "$kind" "$file" "$kept"
}
each_line() {
    last='' ended=''
    for line in $told; do
        file=${line%%:*} line=${line#*:}
        [ "$file" = "$last" ] || here=${file%/*} last=$file
        line=${line%%[[:blank:]]#*}
        case $line in 'exit '[0-9]*) ended=$file ;; esac
        line=${line#"${line%%[![:blank:]]*}"}
        case $file:$line in
        "$ended":*|*' '*:"$line") continue ;;
        *:@reboot*|*:ExecStart*|*:WorkingDirectory=*|*:Environment=*) ;;
        *.service*:[A-Z]*=*|*/cron*:"$line"|*:P*Down[=\ ]*|*:down' '*) continue ;;
        esac
        case ${line%%[[:blank:]]*} in *-down|*disconnect|notify_stop|notify_fault) continue ;; esac
        IFS=$apart; named $line
        IFS=';&'; for piece in $line; do
            IFS=$apart; stated ${piece%%||*}
            case $piece in *'||'*) IFS=$apart; stated ${piece##*||} ;; esac
        done
    done
}
signs='/|[0-9]\.[0-9]|interface |forward|masquerade|nat |dport|link add|addbr|up |route |addr |dhc'
for depth in 0 1 2 3; do
    [ $# -gt 0 ] || break
    told=$(grep -HsIiE -m 400 -e "^[^#;!]*($signs|sysctl|setenforce|nmcli|tables|nft|wg|rule|table )" \
        -e '^[^#;!].*-[jP] ' -e '^exit' -- "$@")
    IFS=$end; said=$(each_line)
    set --
    for line in $said; do
        [ "$line" = "$printed" ] || printf '%s\n' "$line"
        printed=$line file=${line##* }
        case $line in 'by '*) ;; *) continue ;; esac
        case $seen in *" $file "*) ;; *) seen="$seen$file "; set -- "$@" "$file" ;; esac
    done
done
