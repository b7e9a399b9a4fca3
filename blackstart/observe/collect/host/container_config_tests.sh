# shellcheck shell=sh
# shellcheck disable=SC2013,SC2086 # lists are split into words on purpose
# shellcheck disable=SC2034,SC2154,SC2329 # variables and functions are shared with config_tests.sh

#: find_daemons
# Finds the processes in containers that are named like a daemon of `by_binary`. `*` stands for
# containers whose names are unknown.
nl='
'
pids=''; set --
for file in $(grep -lsxE '@NAMES@' /proc/[0-9]*/comm); do set -- "$@" "${file%comm}cgroup"; done
for file in $(grep -lsE '(docker-|libpod-|libpod-payload-|/)[0-9a-f]{64}' /dev/null "$@"); do
    file=${file#/proc/}; pids=$pids${file%/cgroup}$nl
done
[ -n "$pids" ] || exit 0
own_uid=$(id -u)
[ "$own_uid" = 0 ] || { echo 'unchecked * needs root'; exit 0; }
container_sandbox=@SANDBOX@
records=$(python3 -IS -c "$container_sandbox" list $pids 2>/dev/null) ||
    { echo 'unchecked * needs Python 3.9 with ctypes on the host'; exit 0; }

#: each_container
# Follows the parts `scheduler` and `checkers` of config_tests.sh, and replaces their access to the host.
has_supervisor || { echo 'unchecked * needs libseccomp 2.5, and a host without a seccomp supervisor of its own'; exit 0; }
as_service() {
    exec timeout -k 1 @SECONDS@ python3 -IS -c "$syscall_supervisor" "$network" \
        python3 -IS -c "$container_sandbox" run "$pid" "$network" "$@"
}
refuse() {
    case $status in 12[56]) return ;; esac
    # The cause of an error may be on another line than the one that is quoted.
    case ${said#*'could not open error log file'*"$nl"} in *'Read-only file system'*)
        unchecked 'its configuration test needs to write a file'; return ;;
    esac
    # PHP-FPM's settings may use variables that an entrypoint set and its title has overwritten.
    case ${program##*/}/$1 in
    php-fpm*'unknown entry'*) ;;
    php-fpm*) unchecked "$1"; return ;;
    esac
    printf 'refused %s %s\n' "$unit" "$1"
}
choose_isolation() { :; }
is_apache() { :; }
has() { return 1; }
become() { return 1; }
may() { :; }
values() { :; }
check_postgres() { attempt "$program" "$@" -C data_directory || { said=${said#*LOG:  }; rejected; }; }
# After it has accepted the configuration, nginx opens its logs, then ports, which the sandbox prevents.
check_nginx() {
    attempt "$program" "$@" -t || case $said in
    *'syntax is ok'*'[emerg]'*' bind() '*|*'syntax is ok'*'[emerg]'*' listen() '*) ;;
    *'syntax is ok'*' open() '*' failed (2'[:01]*|*'syntax is ok'*' mkdir() '*' failed (2'[:0]*) rejected ;;
    *'syntax is ok'*) sandboxed 'it fails after it has accepted the syntax, perhaps before it has opened its logs' ;;
    *) rejected ;;
    esac
}
# Some tests ignore output that they do not know, which would hide that they did not run.
test_daemon() {
    program=$1 status='' said='' uid=''; shift
    by_binary "$@"
    case $status in
    '') [ "${program##*/}" != caddy ] || unchecked 'only a Caddyfile without --envfile can be tested' ;;
    125) unchecked "${said##*"$nl"}" ;;
    126|127) unchecked "the configuration test of ${program##*/} could not be started" ;;
    *) echo "tested $unit" ;;
    esac
}
sealed=yes IFS=$nl; set -f
for record in $records; do
    value=${record#* }
    case ${record%% *} in
    container) unit=$value; set -- ;;
    word) set -- "$@" "$value" ;;
    gap) unchecked "$value" ;;
    test) pid=$value; start_test test_daemon "$@" ;;
    esac
done 3>&1 | cat
exit 0
