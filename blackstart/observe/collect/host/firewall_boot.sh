# shellcheck shell=sh
# shellcheck disable=SC2016,SC2046,SC2086 # awk has its own variables, and lists are split on purpose

#: plan
# Prints the start commands of the units that set up the firewall at boot, in their order. The
# fields, separated by tabs, are a kind (see `_Step`), the unit, FILE:LINE, and the
# arguments. Unit files are read from disk, because systemd may not have reloaded them.
systemctl show --no-pager -p Id,LoadState,FragmentPath,DropInPaths,WantedBy,RequiredBy,After \
    ipset.service nftables.service netfilter-persistent.service iptables.service ip6tables.service \
    $(grep -lsE '^\s*ExecStart.*\b(ip6?tables|nft|ipset)\b' /etc/systemd/system/*.service \
        /etc/systemd/system/*.service.d/*.conf /usr/local/lib/systemd/system/*.service |
        grep -oE '[^/]*[^/@]\.service') |
awk -v drop_ins="$(printf '%s ' /etc/systemd/system/*.service.d/*.conf)" \
    -v saved="$(grep -ls . /etc/iptables/ipsets /etc/sysconfig/ipset /etc/sysconfig/ipset.d/*.set \
        /etc/iptables/rules.v[46] /etc/sysconfig/iptables /etc/sysconfig/ip6tables | tr '\n' ' ')" \
    -v plugins="$(printf '%s ' /usr/share/netfilter-persistent/plugins.d/*)" '
function emit(kind, text) { print kind "\t" unit "\t" place text }
function restore(pattern, program,    files, count, i) {
    count = split(saved, files, " ")
    for (i = 1; i <= count; i++) if (files[i] ~ pattern) emit("required", "\t" program "\t" files[i])
}
function arguments(text,    result) {
    for (; text != ""; sub(/^ +/, "", text)) {
        if (match(text, /^("[^"]*"|\047[^\047]*\047)/)) result = result "\t" substr(text, 2, RLENGTH - 2)
        else if (match(text, /^[^ ]+/)) result = result "\t" substr(text, 1, RLENGTH)
        text = substr(text, RLENGTH + 1)
        sub(/comment\t[^-\t][^\t]*$/, "comment\tprivate", result)
    }
    return result
}
function command(text,    kind, others) {
    kind = text ~ /^[+!]*-/ ? "optional" : "required"
    sub(/^[-+!]*/, "", text)
    if (sub(/^[a-z\/]*sh -c ["\047]/, "", text) && !(sub(/["\047]$/, "", text) && text !~ /;/)) text = "sh"
    sub(/^(\/usr)?\/s?bin\//, "", text)
    sub(/ < */, text ~ /^ipset/ ? " -file " : " ", text)
    if (text == "netfilter-persistent start") {
        others = plugins; gsub(/[^ ]*-(ipset|ip[46]tables) /, "", others)
        if (others != "") emit("opaque")
        if (plugins ~ /-ipset /) restore("/ipsets$", "ipset\trestore\t-exist\t-file")
        if (plugins ~ /-ip4tables /) restore("v4$", "iptables-restore")
        if (plugins ~ /-ip6tables /) restore("v6$", "ip6tables-restore")
    }
    else if (text ~ /\/ipset.start-stop start$/) restore("sysconfig/ipset", "ipset\trestore\t-exist\t-file")
    else if (text ~ /\/iptables.init start$/) restore("/iptables$", "iptables-restore")
    else if (text ~ /\/ip6tables.init start$/) restore("/ip6tables$", "ip6tables-restore")
    else if (text ~ /^(true|echo|logger|sysctl|systemctl|nft -c)( |$)/) return
    # --modprobe names a program to execute.
    else if (text ~ /[$%\\|&<>`]| ; |[ "\047]-([a-zA-Z0-9]*M|-mo)/) emit("opaque")
    else if (text ~ /^(ip6?tables(-restore)? |nft (-f|--file|.?(add|insert|delete|flush|include) ))/ ||
        text ~ /^ipset (-[a-z!]+ |\/[^ ]+ )*(restore|create|add|flush|-N|-A)( |$)/) emit(kind, arguments(text))
    else emit("opaque")
}
function read_unit(name, file,    line, more, row, start, key) {
    while ((getline line < file) > 0) {
        start = ++row
        while (line !~ /^[#;]/ && sub(/\\$/, " ", line) && (getline more < file) > 0) { line = line more; row++ }
        gsub(/[ \t\r]+/, " ", line); gsub(/^ | $/, "", line)
        key = line; sub(/ ?=.*/, "", key); sub(/^[^=]*= ?/, "", line)
        if (key ~ /^(Condition|ExecCondition|User$|PrivateNetwork)/ && line != "root")
            conditional[name] = file ":" start
        if (key == "After") shown[name, key] = shown[name, key] " " line
        total[name, key] = line == "" ? 0 : total[name, key] + 1
        values[name, key, total[name, key]] = line; places[name, key, total[name, key]] = file ":" start
    }
    close(file)
}
function visit(name,    list, count, i, j, seen) {
    if (visited[name]++ || shown[name, "LoadState"] != "loaded") return
    if (shown[name, "WantedBy"] shown[name, "RequiredBy"] !~ /(sysinit|basic|multi-user|graphical|default|network[a-z-]*)\.target|\.service/) return
    read_unit(name, shown[name, "FragmentPath"])
    count = split(shown[name, "DropInPaths"] " " drop_ins, list, " ")
    for (i = 1; i <= count; i++)
        if (index(list[i], "/" name ".d/") && list[i] !~ /^\/run\// && !seen[list[i]]++) read_unit(name, list[i])
    if (total[name, "NetworkNamespacePath"]) return
    count = split(shown[name, "After"], list, " ")
    for (i = 1; i <= count; i++) visit(list[i])
    unit = name; place = conditional[name]
    if (place != "") emit("conditional")
    split("ExecStartPre ExecStart ExecStartPost", list, " ")
    for (i = 1; i <= 3; i++) for (j = 1; j <= total[name, list[i]]; j++) {
        place = places[name, list[i], j]; command(values[name, list[i], j])
    }
}
function end_block(    key) {
    names[++units] = block["Id"]
    for (key in block) shown[names[units], key] = block[key]
    split("", block)
}
/=/ { block[substr($0, 1, index($0, "=") - 1)] = substr($0, index($0, "=") + 1); next }
{ end_block() }
END { end_block(); for (n = 1; n <= units; n++) visit(names[n]) }'

#: replay
# Runs in a temporary, empty network namespace, with the plan as its input.
apply() {
    program=$1; shift
    case $program in
    nft) nft "$@" ;;
    ipset) ipset "$@" ;;
    iptables) iptables "$@" ;;
    ip6tables) ip6tables "$@" ;;
    iptables-restore) iptables-restore "$@" ;;
    ip6tables-restore) ip6tables-restore "$@" ;;
    esac 2>&1 >/dev/null </dev/null
}
# Errors quote the rule, which may have a private comment.
report() { printf '%s %s\n' "$1" "$(printf '%s\n' "$error" | grep -E -m 2 'Error|^ip[6a-z-]+[: ]' | tr '\n' ' ')"; }
create() { ip tuntap add dev "$1" mode tap || ip link add name "$1" type veth || echo incomplete; } 2>/dev/null
# Only NICs exist before the network is set up. That of a container has its peer outside.
nics='' virtual=''
for path in /sys/class/net/*; do
    name=${path##*/}
    case $name in lo|veth*|tap*i*|fw*|cali*) continue ;; esac
    [ -d "$path" ] && read -r index <"$path/ifindex" && read -r peer <"$path/iflink" || continue
    set -- "$path"/lower_*
    if [ -e "$path/device" ] || { [ "$peer" != "$index" ] && [ "$peer" != 0 ] && [ ! -e "$1" ]; }
    then nics="$nics $name"; else virtual="$virtual $name"; fi
done
# Retries an nft command with stand-ins for the interfaces, and reports the virtual ones that it needs.
with_interfaces() {
    for name in $nics; do create "$name"; done; nics=''
    error=$(apply "$@") && return
    for name in $virtual; do ip link show "$name" >/dev/null 2>&1 || create "$name"; done
    shift; error=$(apply nft -c "$@") || return
    for name in $virtual; do
        ip link set dev "$name" name absent || continue
        error=$(apply nft -c "$@") || report "needs $name"
        ip link set dev absent name "$name"
    done
    error=$(apply nft "$@")
}
cd / || exit
set -f
while IFS='	' read -r kind unit place words; do
    IFS='	'; set -- $words; unset IFS
    printf 'step %s %s %s %s\n' "$kind" "$unit" "$place" "$words"
    [ $# = 0 ] || error=$(apply "$@") || { [ "$1" = nft ] && with_interfaces "$@"; } || report error
done
set +f
echo rules
