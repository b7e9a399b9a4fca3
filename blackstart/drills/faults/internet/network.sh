# shellcheck shell=sh

#: survey
# Each line of the output begins with its kind.
PATH=$PATH:/usr/local/sbin:/usr/sbin:/sbin
label() { sed "s|^|$1 |"; }
command -v nft >/dev/null || echo 'missing nft'
ip -j -d link show | label links
ip -j -4 route show table all | label routes
ip -j -6 route show table all | label routes
echo "hostname $(uname -n)"
echo "login ${SSH_CONNECTION%% *}"
for interface in $(wg show interfaces 2>/dev/null); do
    wg show "$interface" endpoints | label "wireguard $interface"
done
{ @LIST_RESOLVERS@; } 2>/dev/null
ss -Htunp state established | label 'connection -'
# Any query would start a stopped Docker.
if @ENGINE_RUNS@; then
    bridge='{{or (index .Options "com.docker.network.bridge.name") "-"}}'
    docker network ls --quiet | xargs -r docker network inspect --format \
        "network {{.Driver}} $bridge{{range .Containers}} {{.Name}}{{end}}"
    docker ps --quiet | xargs -r docker inspect --format '{{.State.Pid}} {{.Name}}' |
        while read -r pid name; do
            nsenter -t "$pid" -n ss -Htun state established | label "connection ${name#/}"
        done
fi 2>/dev/null
# These read only /proc, so a mount that hangs cannot block them.
if grep -HE ' - (@NETWORK_TYPES@) ' /proc/[0-9]*/mountinfo 2>/dev/null | label mount | grep .; then
    find /proc/[0-9]*/fd -type l -perm -u+w -lname '/*' ! -lname '/dev/*' \
        -printf 'writer %h %l\n' 2>/dev/null
fi
true

#: namespaces
# Prints the host's interfaces, and then those and the routes of each other network namespace.
PATH=$PATH:/usr/local/sbin:/usr/sbin:/sbin
ip -j -d link || echo '[]'
seen=$(stat -L -c %i /proc/1/ns/net)
inspect() {
    key=$1
    shift
    for path; do
        inode=$(stat -L -c %i "$path" 2>/dev/null) || continue
        case " $seen " in *" $inode "*) continue ;; esac
        if output=$(nsenter --net="$path" sh -ec 'ip -j -d link; ip -j route show table all'); then
            seen="$seen $inode"
            printf '%s\t[%s]\n' "$key" "$(printf %s "$output" | tr '\n' ,)"
        elif [ -e "$path" ]; then
            exit 1
        fi
    done </dev/null
}
@CALLS@
