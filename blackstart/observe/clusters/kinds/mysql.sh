# shellcheck shell=sh
# shellcheck disable=SC2154 # replication.sh sets $root, $engine and $container

#: detect
# MySQL writes binlog.index by default, so its primary is read only when a replica names it.
mysql_has_files() {
    for mysql_file in "$1"/master*.info "$1"/*relay*.index "$1"/*-bin.index "$1"/grastate.dat; do
        [ ! -s "$mysql_file" ] || return 0
    done
    return 1
}
mysql_replicates() {
    ! mysql_has_files /var/lib/mysql && ! mysql_has_files /var/log/mysql || return 0
    runs mariadbd mysqld || return 1
    for mysql_process in /proc/[0-9]*; do
        read -r mysql_name <"$mysql_process/comm" || continue
        case $mysql_name in mariadbd | mysqld) ! mysql_has_files "$mysql_process/cwd" || return 0 ;; esac
    done
    return 1
}
mysql_replicates 2>/dev/null

#: status
# `describe DATA` prints the peers that a server's files name. Line 6 of master.info is a password.
describe() {
    if [ -e "$1/aria_log_control" ]; then flavour=MariaDB; else flavour=MySQL; fi
    echo "flavour $flavour"
    for file in "$1"/master*.info; do
        awk 'NR == 4 { host = $1 } NR == 7 && host { print "source", host, $1; exit }' "$file"
    done
    [ ! -e "$1/grastate.dat" ] || echo 'grastate'
    grep -REhi '^[[:space:]]*(port|wsrep[-_]on|wsrep[-_]cluster[-_]address)[[:space:]]*=' \
        --include='*.cnf' "$root/etc/mysql" "$root/etc/my.cnf" "$root/etc/my.cnf.d" |
        sed 's/#.*//; s/[[:space:]"'\'']//g; s/^wsrep.cluster./wsrep_cluster_/; s/=/ /; s/^/option-/'
}
# Prints the path of the server's own Unix socket.
find_socket() {
    # shellcheck disable=SC2012 # only the targets of the links matter
    ls -l "/proc/$pid/fd" | awk 'FILENAME == "-" { own[$NF]; next }
        $4 == "00010000" && ("socket:[" $7 "]") in own && $8 ~ /^\// && $8 !~ /mysqlx/ { print $8; exit }
    ' - "/proc/$pid/net/unix"
}
# Ban tools count denied logins in the log, so none is repeated while they remember the last one.
was_denied() {
    {
        journalctl -q -o cat --since -10min "_PID=$pid"
        [ ! -f "/proc/$pid/fd/2" ] || tail -n 500 "/proc/$pid/fd/2" |
            awk -v since="$(date -d '-10 min' '+%F %T')" '$1 (length($2) == 7 ? " 0" : " ") $2 >= since'
    } | grep -qF "Access denied for user '$user'@'localhost'$detail"
}
# Sets $login to the client's option, and fails if the server is not expected to admit it.
choose_login() {
    if [ -r "$root@OPTION_FILE@" ]; then
        login=--defaults-file=@OPTION_FILE@ detail=' (using password: YES)'
        user=$(sed -nE 's/^user *= *"?([^" ]*).*/\1/p' "$root@OPTION_FILE@"); user=${user:-root}
    else
        login=--no-defaults user=root detail=''
        # The images require a password, and so does MySQL without this plugin.
        [ -z "$engine" ] && [ -O / ] || return 1
        [ "$flavour" = MariaDB ] || grep -q auth_socket "/proc/$pid/maps" || return 1
    fi
    ! was_denied
}
query() {
    if [ "$flavour" = MariaDB ]; then statements=@MARIADB@; else statements=@MYSQL@; fi
    # shellcheck disable=SC2016 # the inner shell expands these
    set -- sh -c 'exec "$(command -v mariadb || command -v mysql)" "$@"' sh "$login" \
        --connect-timeout=5 --protocol=socket -u "$user" -S "$socket" -BEe "$statements"
    [ -z "$engine" ] || set -- "$engine" exec "$container" "$@"
    timeout -k 1 8 "$@" 2>&1 || echo 'ERROR'
}
has_native=''
for pid in $(servers mariadbd mysqld); do
    begin "$pid" || continue
    [ -n "$engine" ] || has_native=1
    [ ! -f "/proc/$pid/fd/2" ] || echo "logfile $(readlink "/proc/$pid/fd/2")"
    describe "/proc/$pid/cwd"
    tr '\0' '\n' <"/proc/$pid/cmdline" | sed -n 's/^--wsrep.cluster.address=/argument-address /p'
    socket=$(find_socket)
    if [ -z "$socket" ]; then
        echo 'starting'
    elif choose_login; then
        # The texts of errors stay on the host, because they quote statements and rows.
        query | sed -nE 's/^ *(@FIELDS@): /field \1 /p
            s/^ERROR (1045|1698|1227).*/locked/p; s/^ERROR.*/failed/p'
    else
        echo 'locked'
        # MySQL keeps its source in a table, but names the threads of a replica.
        ! grep -qs '^rpl_rca' "/proc/$pid"/task/*/comm || echo 'replica'
    fi
done
root=''
if [ -z "$has_native" ] && [ -d /var/lib/mysql/mysql ] &&
    begin_stopped mariadb.service mysql.service mysqld.service; then
    describe /var/lib/mysql
fi
:
