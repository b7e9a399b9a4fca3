# shellcheck shell=sh

#: functions
# `find_owner PID` sets $group to the cgroup of a process, and $engine and $container if it has any.
# shellcheck disable=SC3013 # dash, BusyBox and bash all have -ef
find_owner() {
    engine='' container='' group=''
    while read -r line; do
        case $line in 0::/?* | *:name=systemd:/?*) group=${line#*:*:} ;; esac
    done <"/proc/$1/cgroup"
    ! [ "/proc/$1/root" -ef / ] || return 0
    case $group in
    */lxc[./]* | */kubepods* | */incus.* | */machine.slice/machine-*) ;;
    */docker[-/]*) engine=docker container=${group##*/docker[-/]} ;;
    */libpod-*) engine=podman container=${group##*/libpod-} ;;
    esac
    container=${container#payload-}; container=${container%%[./]*}
}
# `print_owner` prints that result, with a container's name, Compose service, ports and aliases.
# shellcheck disable=SC2016 # these are the variables of a template
print_owner() {
    echo "cgroup $group"
    if [ -z "$engine" ]; then
        case $group in *.service) echo "unit ${group##*/}" ;; esac
        return 0
    fi
    echo "container $engine $container"
    label='{{index .Config.Labels "com.docker.compose'
    timeout -k 1 5 "$engine" inspect "$container" -f "name {{.Name}} $label.project\"}}/$label.service\"}}"'
aliases {{.Config.Hostname}}{{range .NetworkSettings.Networks}}{{range .Aliases}} {{.}}{{end}}{{end}}
published{{range $port, $all := .NetworkSettings.Ports}}{{range $all}} {{$port}}={{.HostPort}}{{end}}{{end}}' \
        2>/dev/null || :
}
