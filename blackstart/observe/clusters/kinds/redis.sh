# shellcheck shell=sh
# shellcheck disable=SC2154 # replication.sh sets $root and $engine

#: client
# Sends commands to $1, port $2, and prints the replies. bash starts faster than redis-cli, and
# reaches a container's server without running one of the container's programs.
# shellcheck disable=SC3025,SC3003,SC3045 # this part runs in bash
{
    exec 3<>"/dev/tcp/$1/$2" || exit
    [ -z "$password" ] || printf '*2\r\n\0444\r\nAUTH\r\n\044%s\r\n%s\r\n' "${#password}" "$password" >&3
    shift 2
    printf '%s\r\n' "$@" PING >&3
    while read -r -t 3 line; do
        line=${line%$'\r'}
        case $line in
        +PONG) break ;;
        -*) echo "reply ${line%% *}"; break ;;
        aof_enabled:*) echo "reply $line" ;;
        '' | +OK | [*\$\#]* | rdb_* | aof_* | current_* | *repl[_i][bdo]*:*) ;;
        *) echo "reply $line" ;;
        esac
    done <&3
}

#: status
query() {
    set -- bash -c @CLIENT@ bash "$address" "$port" "$@"
    [ -z "$engine" ] || set -- nsenter -t "$pid" -n "$@"
    [ "$address" = 127.0.0.1 ] || set -- timeout -k 1 4 "$@"
    password=$password "$@"
}
# `setting FILE NAMES` prints the arguments of the last directive with one of these names.
setting() {
    sed -nE "s/^[[:space:]]*($2)[[:space:]]+//Ip" "$1" | sed -E '$!d; s/^"(.*)"$/\1/'
}
# `port_of FILE` prints the port of a server's configuration, and fails for that of a Sentinel.
port_of() {
    [ -r "$1" ] && ! grep -q '^sentinel ' "$1" || return 1
    line=$(setting "$1" port); echo "${line:-6379}"
}
# Sets $config to the file of the running server, which does not show that in its arguments.
find_config() {
    for config in "$root"/etc/redis/*.conf "$root"/etc/valkey/*.conf "$root"/etc/redis.conf \
        "$root"/usr/local/etc/redis/*.conf; do
        [ "$(port_of "$config")" != "$port" ] || return 0
    done
    config=/dev/null
}
describe() {
    setting "$config" 'replicaof|slaveof' | sed 's/^/replicaof /'
    log=$(setting "$config" logfile)
    [ -f "$root$log" ] || return 0
    echo "logfile $log"
    tail -n 12 "$root$log" | grep -Eo @REASONS@ | sed 's/^/reason /'
}
# Needs no password: each line of the log has the server's role, and a replica must have a
# connection to its primary's port. The other log levels omit a change of the role.
infer_status() {
    case $(setting "$config" loglevel) in warning | nothing) return 0 ;; esac
    case $(tail -n 12 "$root$log" | grep -Eo '^[0-9]+:[MS] ' | tail -n 1) in
    *M*) echo 'primary'; return ;;
    '') return 0 ;;
    esac
    line=$(setting "$config" 'replicaof|slaveof'); line=${line##* }
    case $line in '' | *[!0-9]*) return 0 ;; esac
    sockets=$(readlink "/proc/$pid/fd"/* | tr '\n' ' ')
    cat "/proc/$pid/net/tcp" "/proc/$pid/net/tcp6" |
        awk -v port="$(printf ':%04X' "$line")" -v own="$sockets" '
            $4 == "01" && substr($3, length($3) - 4) == port && index(own, "[" $10 "]") { linked = 1 }
            END { if (NR && own != "" && !linked) print "unlinked" }'
}
is_unsaved() { [ "$(query 'CONFIG GET save')" = 'reply save' ]; }
describe_data() {
    query 'INFO keyspace'
    query 'CONFIG GET maxmemory-policy' | sed -n '2s/^reply /eviction /p'
    if is_unsaved; then
        echo 'unsaved'
        # A server ignores its append-only file at a start if only CONFIG SET has turned that on.
        find_config; describe_settings | sed -n 's/^unsaved$/starts-empty/p'
    fi
    # Every Sentinel subscribes to this channel, even one on a host that is not read.
    case $(query 'PUBSUB NUMSUB __sentinel__:hello') in *'reply :'[1-9]*) echo 'manager Sentinel' ;; esac
}
# Prints the same from the server's file and its container's arguments, without a request.
# A file that is not read could change any setting.
describe_settings() {
    {
        cat "$config"; echo
        [ -z "$engine" ] || timeout -k 1 5 "$engine" inspect "$container" -f '{{range .Args}} {{.}}{{end}}' |
            awk '{ gsub(/[ \t]--/, "\n") } 1'
    } | tr -d "\"'" | awk -v config="$config" '{ $1 = tolower($1); value[$1] = $2 }
        config == "/dev/null" && /\.conf$/ { value["include"] = $NF }
        $1 == "replicaof" || $1 == "slaveof" { print "replicaof", $2, $3 }
        END {
            if ("include" in value) exit
            if ("save" in value && value["save"] == "" && value["appendonly"] != "yes") print "unsaved"
            print "eviction", ("maxmemory-policy" in value ? value["maxmemory-policy"] : "noeviction")
        }'
}
# The owner's password is not tried if the server's configuration has another one.
read_password() {
    read -r password <"$root@PASSWORD_FILE@"
    find_config
    line=$(setting "$config" requirepass)
    [ "${line:-$password}" = "$password" ] || password=''
}
ports='' count=0
for pid in $(servers redis-server valkey-server redis-sentinel valkey-sentinel); do
    begin "$pid" || continue
    read -r _ address mode <"/proc/$pid/cmdline"
    port=${address##*:} address=${address%:*} password=''
    case $address in '*' | 0.0.0.0) address=127.0.0.1 ;; ::*) address=::1 ;; esac
    case $port in 0 | *[!0-9]*) port='' ;; esac
    echo "port $port"
    case $mode in '[sentinel]'*) echo 'sentinel' ;; '[cluster]'*) echo 'sharded' ;; esac
    [ -n "$engine" ] || ports="$ports $port " count=$((count + 1))
    replies=''
    [ -z "$port" ] || replies=$(query 'INFO replication' 'INFO persistence')
    case $replies in *-NOAUTH*) [ ! -r "$root@PASSWORD_FILE@" ] || read_password ;; esac
    [ -z "$password" ] || replies=$(query 'INFO replication' 'INFO persistence')
    echo "$replies"
    case $mode$replies in
    *-NOAUTH* | *-WRONGPASS* | *-NOPERM*)
        echo 'unanswered'; find_config; describe; describe_settings; infer_status; continue ;;
    '[sentinel]'*)
        replies=$(query 'INFO sentinel')
        [ -n "$replies" ] || echo 'unanswered'
        for name in $(echo "$replies" | sed -nE 's/^reply master[0-9]+:name=([^,]+).*/\1/p'); do
            echo "server sentinel"; echo "port $port"; echo "group $name"
            report_owner "$pid"
            query "SENTINEL MASTER $name" "SENTINEL SENTINELS $name" |
                sed -nE '/^reply (ip|port|flags|quorum)$/ { N; s/^reply (.*)\nreply /sentinel-\1 /p; }'
        done
        continue ;;
    *role:master*connected_slaves:0*) case $replies in *min_slaves*) ;; *) is_unsaved || continue ;; esac ;;
    *master_link_status:up* | *role:master*) ;;
    *) find_config; describe ;;
    esac
    case $replies in *role:*) describe_data ;; *) describe_settings ;; esac
    case $replies in
    *min_slaves*) query 'CONFIG GET min-replicas-to-write' | sed -nE 's/^reply ([0-9]+)$/needed \1/p' ;;
    esac
done
root=''
set --
for config in /etc/redis/*.conf /etc/valkey/*.conf /etc/redis.conf; do
    [ ! -e "$config" ] || set -- "$@" "$config"
done
[ $# -gt "$count" ] || exit 0
for config in "$@"; do
    port=$(port_of "$config") || continue
    case $ports in *" $port "*) continue ;; esac
    name=${config##*/}; name=${name%.conf}
    case $name in
    *-*) begin_stopped "${name%%-*}-server@${name#*-}.service" ;;
    *) begin_stopped "$name-server.service" "$name.service" ;;
    esac || continue
    echo "port $port"
    describe
done
:
