# shellcheck shell=sh
# shellcheck disable=SC2154 # replication.sh sets $root, $engine and $container

#: detect
# The titles of a server's processes show whether it replicates.
postgresql_replicates() {
    for pg_file in /var/lib/postgres*/*/standby.signal /var/lib/postgresql/*/*/standby.signal \
        /var/lib/pgsql/data/standby.signal /var/lib/pgsql/*/data/standby.signal \
        /etc/patroni.y*ml /etc/patroni/*.y*ml; do
        [ ! -e "$pg_file" ] || return 0
    done
    runs postgres postmaster || return 1
    for pg_file in /proc/[0-9]*/comm; do
        read -r pg_title <"$pg_file" || continue
        case $pg_title in postgres | postmaster) ;; *) continue ;; esac
        [ ! -e "${pg_file%comm}cwd/patroni.dynamic.json" ] || return 0
        read -r pg_title <"${pg_file%comm}cmdline"
        case $pg_title in *': walsender '* | *': startup'*) return 0 ;; esac
    done
    return 1
}
postgresql_replicates 2>/dev/null

#: status
# `describe DATA CONFIG` prints what a server's files say. Of primary_conninfo, which may contain a
# password, it prints only the hosts.
describe() {
    echo "identifier $(od -An -N8 -tu8 "$1/global/pg_control")"
    [ ! -e "$1/standby.signal" ] || echo 'standby'
    [ ! -e "$1/patroni.dynamic.json" ] || echo 'manager Patroni'
    sed -n '/^[[:space:]]*primary_conninfo/p' "$2/postgresql.conf" "$2"/conf.d/*.conf \
        "$1/postgresql.auto.conf" | sed -nE "\$!d
        s/^[^']*'/ /; s/\"//g; s/[\\]{2}[\\']'//g; s/[\\']'/\"/g; s/'.*//
        s#^ *postgres(ql)?://([^?]*@)?\[?([^]/?]*).*#uri \3#p
        s/password *= *(\"[^\"]*\"|[^ ]*)//g
        s/.* host(addr)? *= *\"?([^ \"]*).*/conninfo \2/p"
}
# `admits FILE` is true if the first matching rule lets the user in without a password.
admits() {
    method=$(awk -v user="$user" '{ sub(/#.*/, "") }
        $1 == "local" && ("," $2 ",") ~ /,(all|postgres),/ &&
        (index("," $3 ",", "," user ",") || $3 == "all") { print $4; exit }' "$1")
    [ "$method" = trust ] || { [ "$method" = peer ] && [ "$user" = "$account" ]; }
}
query() {
    set -- -XAtqw -F ' ' -h "$socket" -p "$port" -U "$user" -d postgres \
        -v ON_ERROR_STOP=1 @COMMANDS@
    if [ -n "$engine" ]; then
        timeout -k 1 8 "$engine" exec -u "$uid" "$container" psql "$@"
        return
    fi
    client=$(readlink "/proc/$pid/exe"); client=${client%/*}/psql
    [ -x "$client" ] || client=psql
    # Entering the mount namespace reaches a socket in a private /tmp.
    timeout -k 1 8 nsenter -t "$pid" -m -S "$uid" -G "$gid" "$client" "$@"
}
running=''
for pid in $(servers postgres postmaster); do
    data=/proc/$pid/cwd
    [ -e "$data/postmaster.pid" ] || continue
    begin "$pid" || continue
    running="$running $data"
    { read -r _; read -r path; read -r _; read -r port; read -r socket; read -r _; read -r _
      read -r state; } <"$data/postmaster.pid"
    echo "state $state"; echo "data $path"
    config=$(sed -n 's#.*"-*config[-_]file=\([^"]*\)/[^/"]*".*#\1#p' "$data/postmaster.opts")
    if [ -n "$config" ]; then config=$root$config; else config=$data; fi
    describe "$data" "$config"
    # shellcheck disable=SC2013 # these paths have no spaces
    titles=$(for path in $(grep -lsx "PPid:.$pid" /proc/[0-9]*/status); do
        grep -Eaos ': (startup|walsender)' "${path%status}cmdline"
    done)
    case $titles in *startup*) echo 'recovery' ;; esac
    if [ -f "/proc/$pid/fd/2" ]; then
        echo "logfile $(readlink "/proc/$pid/fd/2")"
        tail -n 12 "/proc/$pid/fd/2" | grep -Eo @REASONS@ | sed 's/^/reason /'
    fi
    [ -z "$engine" ] || [ -n "$titles" ] || continue
    uid=$(stat -c %u "$data/") gid=$(stat -c %g "$data/")
    account=$(awk -F: -v uid="$uid" '$3 == uid { print $1; exit }' "$root/etc/passwd")
    user=$(tr '\0' '\n' <"/proc/$pid/environ" | sed -n 's/^POSTGRES_USER=//p')
    user=${user:-${account:-postgres}}
    if [ "$state" != ready ]; then
        :
    elif [ -n "$socket" ] && admits "$config/pg_hba.conf"; then
        query || echo 'failed'
    else
        echo "locked $user"
    fi
done
# Patroni starts the server itself, so the server's own unit is disabled.
managed=$(sed -nE 's/^ +data_dir: *["'\'']?([^"'\'' ]+).*/\1/p' /etc/patroni.y*ml /etc/patroni/*.y*ml)
begin_managed() {
    [ -e "$data/patroni.dynamic.json" ] || [ -e "$data/standby.signal" ] || return 1
    begin_stopped "patroni@$version-${data##*/}.service" patroni.service pgautofailover.service
}
for data in /var/lib/postgres*/* /var/lib/postgresql/*/* /var/lib/pgsql/data /var/lib/pgsql/*/data \
    $managed; do
    [ -e "$data/global/pg_control" ] || continue
    # shellcheck disable=SC3013 # dash, BusyBox and bash all have -ef
    for path in $running; do ! [ "$path" -ef "$data" ] || continue 2; done
    running="$running $data"
    version=${data%/*}; version=${version##*/}
    config=/etc/postgresql/$version/${data##*/}
    if begin_managed; then
        [ -d "$config" ] || config=$data
    elif [ -d "$config" ]; then
        ! grep -Eq '^(manual|disabled)' "$config/start.conf" || continue
        begin_stopped "postgresql@$version-${data##*/}.service" postgresql.service || continue
        echo "logfile /var/log/postgresql/postgresql-$version-${data##*/}.log"
    else
        config=$data
        [ -e "$data/postgresql.conf" ] || continue
        begin_stopped "postgresql-$version.service" postgresql.service || continue
    fi
    describe "$data" "$config"
done
:
