# shellcheck shell=sh

#: ends
# The end of the previous boot is unknown if the journal is not persistent.
while read -r key value _; do [ "$key" != btime ] || echo "booted $value"; done </proc/stat
before=$(journalctl -b -1 -n 1 -q -o short-unix 2>/dev/null) && echo "before ${before%%[. ]*}"
logs=@LOGS@
[ -d $logs ] || exit 0
[ -r $logs ] && [ -x $logs ] || { echo "this user may not read $logs" >&2; exit 1; }
for log in "$logs"/*.log; do
    [ -f "$log" ] || continue
    line=$(grep -aE '^[0-9: .+-]+: (starting up|shutting down)' "$log" | tail -n 1 | cut -c 1-120)
    name=${log##*/}
    [ -z "$line" ] || printf '%s\t%s\n' "$line" "${name%.log}"
done

#: every
# `every COMMAND HEAD` runs a virsh command for each domain, in one process, and prints each output
# below `domain UUID`. virsh exits with the status of the last command, so the headings of all
# outputs are counted to detect failures.
every() {
    domains=$(@VIRSH@ list --all --uuid) || exit 1
    [ -n "$domains" ] || exit 0
    questions=
    for domain in $domains; do questions="$questions echo domain $domain; $1 $domain;"; done
    told=$(@VIRSH@ "$questions") || exit 1
    [ "$(echo "$told" | grep -c "^ *$2")" = "$(echo "$domains" | wc -l)" ] || exit 1
    echo "$told"
}

#: disks
# The image directory is often a link. readlink(1) hangs on a dead mount, so it has its own section.
# A network disk may have no name, and is then `-` like an empty drive. A volume is located where
# its pool is, and a pool that libvirt mounts itself is on the network.
pool_of() {
    @VIRSH@ dumpxml --inactive "$1" | while IFS="'" read -r tag value _; do
        case $tag in
        *'<source pool=') pool=$value ;;
        *'<target dev=') [ "$value" != "$2" ] || echo "$pool" ;;
        esac
    done
}
place_of() {
    @VIRSH@ pool-dumpxml "$1" 2>/dev/null | while IFS='<>' read -r _ tag value _; do
        case $tag in
        pool*netfs* | pool*iscsi*) mounted=network ;;
        path) echo "${mounted:-file} $value" ;;
        esac
    done
}
disks=$(drives) || exit 1
echo "$disks" | while read -r type device target source; do
    case $type in
    domain) domain=$device; continue ;;
    file | block | dir) [ "$source" != - ] || continue ;;
    network) [ "$source" != - ] || source=$target ;;
    volume)
        place=$(place_of "$(pool_of "$domain" "$target")")
        [ -z "$place" ] || { type=${place%% *}; source=${place#* }/$source; } ;;
    *) continue ;;
    esac
    real=$source there=yes
    case $type in
    file | block | dir)
        real=$(readlink -f "$source") || real=$source
        above=$real
        while [ ! -e "${above:-/}" ]; do above=${above%/*}; done
        [ "$above" = "$real" ] || there=no
        [ "$there" = yes ] || [ -x "${above:-/}" ] || there=unseen
        # Without such a file, libvirt starts the guest with an empty drive.
        [ "$there" = yes ] || ! @VIRSH@ dumpxml --inactive "$domain" |
            grep -F "file='$source'" | grep -q "startupPolicy='optional'" || continue ;;
    esac
    echo "$domain $type $device $target $there $real"
done

#: file_systems
drives() {
    texts=$(every 'dumpxml --inactive' '<domain ') || exit 1
    echo "$texts" | trees
}

#: networks
# Drivers for networks and pools are packages of their own, and may be absent.
none() {
    case $1 in *"not supported by the connection driver"*) ;; *) echo "$1" >&2; exit 1 ;; esac
}
networks=$(@VIRSH@ net-list --all --uuid 2>&1) || { none "$networks"; networks=; }

#: definitions
for uuid in $networks; do @VIRSH@ net-dumpxml --inactive "$uuid" || exit 1; done
every 'dumpxml --inactive' '<domain '

#: needed
pools=$(@VIRSH@ pool-list --all --uuid 2>&1) || { none "$pools"; pools=; }
for uuid in $networks; do @VIRSH@ net-info "$uuid" || exit 1; done
for uuid in $pools; do @VIRSH@ pool-info "$uuid" || exit 1; done
@PORTS@
used=$(every 'dumpxml --inactive' '<domain ') || exit 1
echo "$used" | grep -E "^domain |<source (network|pool)='|@LINES@" || true

#: ports
# The port of a container has a MAC of its own.
every domiflist Interface | while read -r port type _ _ mac; do
    [ "$type" != bridge ] || [ "$port" = - ] || echo "port $port $mac"
done

#: vlan_scripts
# Any script below the hooks directory may be called by libvirt's hook. Elsewhere, a file is taken
# to concern the host's own VLANs, unless it names the ports of guests.
grep -Rlsi '^[^#]*vlan' /etc/libvirt/hooks | while read -r file; do
    case $file in
    *.d/*) ;;
    *~ | *.bak | *.old | *.orig | *.disabled | *.dpkg-* | *.rpm*) continue ;;
    esac
    case $file in
    */hooks/network | */hooks/daemon | */hooks/network.d/* | */hooks/daemon.d/*)
        [ -x "$file" ] || continue ;;
    esac
    echo "$file"
done
grep -rlsi vlan @PLACES@ | while read -r file; do grep -lsE 'vnet|libvirt' "$file"; done
:
