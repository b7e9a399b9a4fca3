# shellcheck shell=sh

#: ports
# The shell's `read` gets only the first digit of a number in /proc/sys.
low=$(cut -f 1 /proc/sys/net/ipv4/ip_local_port_range) && printf 'range %s\n' "$low"
cd /proc/net || exit
# The kernel lists TCP listeners first, and takes long to list thousands of connections.
sed -n '1d; / 0A /!q; s/^/tcp:/p' tcp || exit 2
[ ! -e tcp6 ] || sed -n '1d; / 0A /!q; s/^/tcp6:/p' tcp6 || exit 2
set -- udp
[ ! -e udp6 ] || set -- udp udp6
grep -HE '^ *[0-9]+: [0-9A-F:]+ 0+:0000 07 ' "$@"
[ $? -le 1 ] || exit 2
# The listening programs are reported only if ss(8) is installed.
command -v ss >/dev/null || exit 0
ss -H -l -n -t -u -p 2>/dev/null | while read -r protocol _ _ _ at _ users; do
    case $users in *'(("'*'",pid='*) ;; *) continue ;; esac
    pid=${users#*'",pid='}; pid=${pid%%,*}; name=${users#*'(("'}; group=''
    [ ! -r "/proc/$pid/cgroup" ] || while read -r line; do
        case $line in 0::*|*:name=systemd:*) group=${line#*:*:} ;; esac
    done <"/proc/$pid/cgroup"
    printf 'owner\t%s\t%s\t%s\t%s\n' "$protocol" "${at##*:}" "${name%%'"'*}" "$group"
done
:
