# shellcheck shell=sh
# shellcheck disable=SC2046,SC2086 # lists are split into words on purpose
# shellcheck disable=SC2154 # unit_settings.sh sets the variables
# shellcheck disable=SC2034 # and reads some

#: scheduler
# Runs tests so that a slow one costs only its own time. The caller gives descriptor 3 a pipe, and
# reads it to its end. container_config_tests.sh uses this part too.
syscall_supervisor=@SUPERVISOR@ network=@NETWORK@
[ $network != none ] || echo offline
has_supervisor() { python3 -IS -c "$syscall_supervisor" none true 2>/dev/null; }
seconds() { IFS=' ' read -r now _ </proc/uptime; now=${now%.*}; }
# The time within which tests may start has this form so that it is scaled for slow hosts.
budget='timeout -k 1 @BUDGET@ '; budget=${budget% }; budget=${budget##* }
seconds; deadline=$((now + budget))
# Starts a test, and waits a moment for it. A slower one continues beside those that follow.
start_test() {
    seconds
    if [ "$now" -ge $deadline ]; then unchecked 'the time for configuration tests ran out'
    elif choose_isolation; then ("$@" 4>&1 >&3 &) | timeout -k 1 @PATIENCE@ cat; fi
}

#: checkers
# Each configuration test runs with the daemon's user, environment and options, and starts nothing.
# container_config_tests.sh uses this part too.
refuse() { printf '%s %s\n' "$unit" "$1"; }
unchecked() { printf 'unchecked %s %s\n' "$unit" "$1"; }
sandboxed() { printf 'sandboxed %s %s\n' "$unit" "$1"; }
# Records a checker's exit status. One that did not finish ends the test, which has its own shell.
finish() {
    status=$1
    case $status in
    123)
        # A killed process may complete a write after the supervisor has named the server.
        prefix='it sends a request to '
        case $said in *"$nl$prefix"*) said=${said##*"$nl$prefix"}; said=$prefix${said%%"$nl"*} ;; esac
        sandboxed "${said##*"$nl"}"; exit ;;
    124|137) unchecked 'the configuration test timed out'; exit ;;
    125) [ -n "$said" ] || finish 124 ;; # the timeout of uutils 0.0.30
    esac
}
# Keeps a checker's output in `said`; true if it accepts the configuration.
attempt() { said=$(as_service "$@" 2>&1 3>&- 4>&-); finish $?; [ $status -eq 0 ]; }
attempt_quietly() { said=$(as_service "$@" 2>&1 >/dev/null 3>&- 4>&-); finish $?; }
# Reports the first error in `said`.
rejected() {
    message=''
    for line in $said; do
        case $line in *[Ww]arn*|*WARN*|*NOTICE*|*'[Note]'*|*'"info"'*|*'syntax is ok'*|AH00558*|Load\ smb*|'Weak crypto'*) continue ;; esac
        # nginx goes on without its default log.
        case $line in *'could not open error log file'*) continue ;; esac
        message="$message${message:+ }$line"
        case $line in *:) ;; *) break ;; esac
    done
    # The checker is not installed, or a library is missing, which services.sh reports.
    [ "$status" != 127 ] || return
    if [ "$own_uid" != 0 ]; then unchecked 'needs root'
    elif has capable && [ "${message#*ermission denied}" != "$message" ]; then :
    else refuse "${message:-its checker exits with status $status}"; fi
}
check() { attempt "$@" || rejected; }
# For checkers that print the configuration, which may contain passwords.
check_quietly() {
    attempt_quietly "$@"
    # An older version may not have the option.
    case $status/$said in 0/*|*Usage*|*'invalid option'*) ;; *) rejected ;; esac
}
# For checkers that create logs, PID files or directories.
may_write() {
    [ "$sealed" = no ] || return 0
    if [ "$own_uid" = 0 ]; then unchecked 'the configuration test writes files, and no read-only mount namespace could be created'
    else unchecked 'needs root'; fi
    return 1
}
# Sets `value` to the argument of an option.
option() {
    wanted=$1 value=''; shift
    while [ $# -gt 1 ]; do [ "$1" != "$wanted" ] || value=$2; shift; done
}
# A file that only root can read may be given to the service without locking anybody out.
unreadable() {
    if [ ! -e "$1" ] && [ "$own_uid" = 0 ]; then refuse "$1 is missing"; return; fi
    case $(stat -L -c '%u %a' "$1" 2>/dev/null) in '0 '[46]00)
        if may -x "$(dirname "$(readlink -f "$1")")" && may -x "${1%/*}/"; then
            refuse "its user $(id -nu "$uid" 2>/dev/null || echo "$uid") cannot read $1, which only root can read"
            return
        fi ;;
    esac
    refuse "its user cannot read $1"
}
readable() {
    for file in "$@"; do
        file=${file#\"}; file=${file%\"}
        case $file in /*) may -r "$file" || { unreadable "$file"; return 1; } ;; esac
    done
}
# Prints the values of some keys in files with lines `KEY VALUE`.
values() {
    keys=$1; shift
    grep -hsE "^[[:space:]]*($keys)[[:space:]]" /dev/null "$@" | tr -d '\r' | grep -oE '[^[:space:]]+$'
}
check_nginx() {
    may_write || return
    # After it has accepted the configuration, nginx creates its directories and opens its logs.
    attempt "$program" "$@" -t || case $said in
    *'syntax is ok'*'Read-only file system'*) sandboxed 'it writes a file before it has opened all its logs' ;;
    *) rejected ;;
    esac
}
# Redis has no checker. It reads its file first, then stops at the invalid port that follows.
check_redis() {
    may_write || return
    attempt "$program" "$@" --port 99999999
    case $said in
    *'port 99999999'*|*'port "99999999"'*)
        case $(values tls-port "$1") in ''|0) ;; *) readable $(values 'tls-(cert|key|ca-cert)-file' "$1") ;; esac ;;
    *'at line '*'>>> '*)
        # The line itself may contain a password.
        number=${said#*at line }; refuse "line ${number%%"$nl"*} of $1: ${said##*"$nl"}" ;;
    *) rejected ;;
    esac
}
# Mosquitto likewise stops at an unknown option. Version 2 opens files after it has dropped root.
check_mosquitto() {
    may_write || return
    option -c "$@"; [ -n "$value" ] || return
    attempt "$program" -c "$value" --check-only
    case $said in
    *'Unknown option'*'mosquitto version 1.'*) return ;;
    *'Unknown option'*) ;;
    *) said=$(printf '%s\n' "$said" | grep -E 'Error|error' | head -n 2 | tr '\n' ' '); rejected; return ;;
    esac
    set -- "$value"
    for value in $(values include_dir "$1"); do set +f; set -- "$@" "$value"/*.conf; set -f; done
    value=$(values user "$@"); value=${value##*"$nl"}
    [ -n "$uid" ] || become "${value:-mosquitto}" || return
    readable $(values '(cert|key|ca|crl|dhparam|password_|acl_|psk_)file' "$@")
}
setting() {
    wanted=$1; shift
    attempt "$program" "$@" -C "$wanted" && value=${said##*"$nl"}
}
check_postgres() {
    may_write || return
    [ -x "$program" ] || { refuse "$program is missing"; return; }
    setting data_directory "$@" || { said=${said#*LOG:  }; rejected; return; }
    data=$value
    [ -f "$data/PG_VERSION" ] || { refuse "$data contains no database"; return; }
    read -r version <"$data/PG_VERSION"
    setting server_version "$@" && case $value in "$version"[!0-9]*) ;; *)
        refuse "$data is of version $version, and the server of version ${value%% *}"; return ;;
    esac
    case $(stat -L -c '%u %a' "$data") in "$uid "7[05]0|"$uid "?7[05]0) ;; *)
        refuse "$data must belong to the server's user, with mode 0700 or 0750"; return ;;
    esac
    if setting ssl "$@" && [ "$value" = on ]; then
        setting ssl_cert_file "$@" && readable "$value" && setting ssl_key_file "$@" && readable "$value" || return
        case $value in /*) case $(stat -L -c '%u %a' "$value") in "$uid "?00|'0 '?[04]0) ;; *)
            refuse "$value has group or world access"; return ;; esac ;;
        esac
    fi
    # Only the running server can parse pg_hba.conf; this view reads the file as it is on disk.
    # The query is our own, so it needs no isolation.
    port='' socket='' isolation=''
    [ ! -r "$data/postmaster.pid" ] ||
        { read -r _; read -r _; read -r _; read -r port; read -r socket; } <"$data/postmaster.pid"
    [ -n "$socket" ] && attempt "${program%/*}/psql" -XAtw -h "$socket" -p "$port" -d postgres -c \
        "select 'pg_hba.conf, line ' || line_number || ': ' || error from pg_hba_file_rules where error is not null limit 1" &&
        case ${said##*"$nl"} in pg_hba.conf,*) refuse "${said##*"$nl"}" ;; esac
}
# wg(8) parses the file before it looks for the interface, which does not exist.
check_wireguard() {
    may_write || return
    attempt "$program" strip "$1" || { rejected; return; }
    said=$(printf '%s\n' "$said" | grep -viE '^[[:space:]]*(Endpoint|Warning)' |
        timeout -k 1 5 wg setconf blackstart-none /dev/stdin 2>&1)
    # Its messages quote the line, which may contain a key.
    case $said in *'parsing error'*) said=${said%%"$nl"*}; refuse "$1: ${said%%: *}" ;; esac
}
check_rules() {
    [ ! -s "$2" ] || ! command -v "$1" >/dev/null || case $1 in
        iptables-restore) check iptables-restore --test "$2" ;;
        *) check ip6tables-restore --test "$2" ;;
    esac
}
# To print its help, the server reads its options. Its plugins must not find the real data.
check_mariadb() {
    may_write || return
    attempt_quietly "$program" "$@" --datadir=/tmp --help --verbose
    said=$(printf '%s\n' "$said" | grep -E 'unknown (variable|option)|Error while setting|in config file' |
        cut -d = -f 1)
    case $status/$said in 0/*|*/) ;; *) rejected ;; esac
}
# BusyBox has an httpd too.
is_apache() { case $unit in httpd*|apache2*) ;; *) return 1 ;; esac; }
# Test the daemon binaries. A script of the same name might ignore the option and start its daemon.
by_binary() {
    case ${program##*/} in
    nginx|openresty) check_nginx "$@" ;;
    httpd|apache2) ! is_apache || ! may_write || check "$program" "$@" -t ;;
    sshd) attempt "$program" "$@" -t || case $said in *'privilege separation directory'*) ;; *) rejected ;; esac ;;
    unbound) option -c "$@"; check "$program-checkconf" $value ;;
    named) option -t "$@"; root=$value; option -c "$@"; check named-checkconf ${root:+-t} $root $value ;;
    dnsmasq) check "$program" "$@" --test ;;
    haproxy) check "$program" -c "$@" ;;
    nft) check "$program" -c "$@" ;;
    chronyd) check_quietly "$program" "$@" -p ;;
    mariadbd|mysqld) check_mariadb "$@" ;;
    smbd|nmbd|winbindd) option -s "$@"; ! may_write || check_quietly testparm -s -l $value ;;
    redis-server|valkey-server) case ${1:-} in /*) check_redis "$@" ;; esac ;;
    mosquitto) check_mosquitto "$@" ;;
    postgres|postmaster) check_postgres "$@" ;;
    php-fpm*) ! may_write || check "$program" "$@" -t ;;
    lighttpd) check "$program" "$@" -t ;;
    caddy) option --config "$@"
        case $*$value in *--envfile*) ;; *Caddyfile) check_quietly "$program" adapt --config "$value" ;; esac ;;
    dovecot) option -c "$@"; check_quietly doveconf -n ${value:+-c} $value ;;
    esac
}

#: units
# Finds the test of each systemd service.
# Sets `isolation` for the test of `program`, and fails if the host has none to offer.
available=''
choose_isolation() {
    isolation=''
    # These run no code of their configuration and at most look up names, so they save Python's start.
    case $network/${program##*/} in
    dns/sshd|dns/unbound|dns/named|dns/chronyd*|dns/wg-quick) return 0 ;;
    dns/nft|dns/netfilter-persistent|dns/iptables.init) return 0 ;;
    esac
    if [ -n "$available" ]; then :
    elif has_supervisor; then available=supervisor
    elif unshare --net true 2>/dev/null; then available=namespace; echo unsupervised
    else available=none; fi
    isolation=$available
    case $available/$own_uid/${program##*/} in
    # The firewall's tools need the host's interfaces and sets.
    namespace/0/nft|namespace/0/netfilter-persistent|namespace/0/iptables.init) isolation='' ;;
    none/0/*) sandboxed 'the host supports neither a seccomp supervisor nor a network namespace'; return 1 ;;
    none/*) unchecked 'needs root'; return 1 ;;
    esac
}
# Prints the directory in /proc of each process of the unit that has this name.
processes() {
    # shellcheck disable=SC2013 # IFS is a newline
    for process in $(grep -lsx "$1" $(set +f; printf '%s\n' /proc/[0-9]*/comm)); do
        ! grep -qs "/$unit\$" "${process%comm}cgroup" || echo "${process%/comm}"
    done
}
# Runs a tool that belongs to the process `server`. A snap's tools need its mounts and libraries.
attempt_beside() {
    case $unit in snap.*) ;; *) attempt "$@"; return ;; esac
    # shellcheck disable=SC2016 # the inner shell expands these
    attempt nsenter --target "${server#/proc/}" --mount --root env \
        $(tr '\0' '\n' <"$server/environ" | grep -E '^(SNAP|SNAP_[A-Z_]+|LD_LIBRARY_PATH|LD_PRELOAD)=') \
        sh -c 'PATH=$SNAP/usr/sbin:$SNAP/usr/bin; exec "$@"' sh "$@"
}
# Scripts compose dhcpd's options, so they are taken from the running servers of the unit.
check_dhcpd() {
    for server in $(processes dhcpd); do
        set -- $(tr '\0' '\n' <"$server/cmdline")
        case "$nl$*$nl" in *"$nl-chroot$nl"*) continue ;; *"$nl-6$nl"*) version=-6 ;; *) version=-4 ;; esac
        option -cf "$@"
        attempt_beside dhcpd -t $version ${value:+-cf} $value && continue
        # The other lines are a banner, and the wrong statement, which may contain a key.
        said=$(printf '%s\n' "$said" | grep -E "^[^ ]+ line [0-9]+: |^Can't open |^bad range")
        case $unit in snap.*) said="dhcpd rejects its configuration${said:+: }$said" ;; esac
        rejected; return 1
    done
}
# The snap's one unit runs dhcpd and named.
check_maas_snap() {
    check_dhcpd || return
    for server in $(processes named); do
        option -c $(tr '\0' '\n' <"$server/cmdline")
        attempt_beside named-checkconf $value && continue
        said="named rejects its configuration: $said"
        rejected; return
    done
}
# MAAS reads the password of its database only when it starts. This logs in and runs no query.
check_regiond() {
    changed /etc/maas/regiond.conf || return
    isolation=''
    check /usr/bin/python3 -c '
import sys, psycopg2, yaml
try:
    conf = yaml.safe_load(open("/etc/maas/regiond.conf")) or {}
    if not conf.get("vault_url"):
        psycopg2.connect(
            host=conf.get("database_host", "localhost"), port=conf.get("database_port", 5432),
            dbname=conf.get("database_name", "maasdb"), user=conf.get("database_user", "maas"),
            password=conf.get("database_pass", ""), connect_timeout=4).close()
except yaml.YAMLError:
    sys.exit("/etc/maas/regiond.conf is not valid YAML")
except (OSError, psycopg2.Error) as error:
    sys.exit("/etc/maas/regiond.conf: %s" % error)'
}
check_postgres_cluster() {
    cluster=${unit#*@}; cluster=${cluster%.service}
    program=/usr/lib/postgresql/${cluster%%-*}/bin/postgres
    cluster=/etc/postgresql/${cluster%%-*}/${cluster#*-}
    [ "$state" = running ] && [ "$pid" != 0 ] || return
    ! grep -qsE '^\s*(manual|disabled)' "$cluster/start.conf" || ! changed "$cluster/start.conf" ||
        { refuse "$cluster/start.conf does not say auto"; return; }
    if [ "$own_uid" = 0 ]; then become "$(stat -c %u "/proc/$pid")" || return; fi
    check_postgres -D "$cluster"
}
# Test the services that a distribution's script starts.
by_script() {
    case $program in
    /usr/sbin/apachectl|/usr/sbin/apache2ctl) ! may_write || start_test check "$program" -t ;;
    /usr/bin/pg_ctlcluster) start_test check_postgres_cluster ;;
    /usr/sbin/regiond) start_test check_regiond ;;
    /usr/bin/wg-quick) [ "$1" != up ] || start_test check_wireguard "$2" ;;
    /etc/init.d/dnsmasq|/usr/share/dnsmasq/systemd-helper)
        value=$(grep -hs '^CONFIG_DIR=' /etc/default/dnsmasq | tr -d "\"'")
        [ "$unit" != dnsmasq.service ] || start_test check dnsmasq --test ${value:+"--conf-dir=${value##*=}"} ;;
    /usr/lib/systemd/scripts/chronyd-starter.sh) program=/usr/sbin/chronyd; start_test check_quietly "$program" "$@" -p ;;
    /usr/sbin/netfilter-persistent)
        start_test check_rules iptables-restore /etc/iptables/rules.v4
        start_test check_rules ip6tables-restore /etc/iptables/rules.v6 ;;
    /usr/libexec/iptables/iptables.init) start_test check_rules iptables-restore /etc/sysconfig/iptables ;;
    esac
}
examine() {
    program=''
    case $unit in
    maas-dhcpd*|isc-dhcp-server*|dhcpd.service|dhcpd[46].service) start_test check_dhcpd; return ;;
    snap.maas.*) if [ "$own_uid" = 0 ]; then start_test check_maas_snap; else unchecked 'needs root'; fi; return ;;
    esac
    [ $# -gt 0 ] && ! has isolated && ! has dynamic && locate "$1" "$search" && [ -x "$found" ] || return
    program=$found; shift
    # Without its real arguments, a checker would test another configuration.
    ! has unresolved || return
    has privileged || [ "$own_uid" != 0 ] || become "$user" || return
    if [ "$own_uid" != 0 ]; then case $program in /usr/*|/sbin/*|/bin/*|/etc/*) ;; *) return ;; esac; fi
    if is_binary "$program"; then case ${program##*/} in @DAEMONS@|nft) start_test by_binary "$@" ;; esac
    else by_script "$@"; fi
}
