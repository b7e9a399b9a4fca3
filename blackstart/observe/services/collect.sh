#!/bin/sh
#: units
command -v systemctl >/dev/null ||
    { echo 'it does not run systemd, which the dead-man timer of a service fault needs' >&2; exit 1; }
units=$(@SHOW@ @PATTERNS@) || exit
printf '%s\n\n' "$units"
# A pattern matches no inactive unit, so those that a service wants are read by name.
wanted=$(printf '%s\n' "$units" | awk -F '[= ]' '
    $1 == "Id" { unit = $2; listed[unit] }
    $1 == "Wants" && unit ~ /[.]service$/ { for (i = 2; i <= NF; i++) wanted[$i] }
    END { for (unit in wanted) if (unit ~ /[.]service$/ && !(unit in listed)) print unit }')
# shellcheck disable=SC2086 # one argument for each unit
[ -z "$wanted" ] || @SHOW@ $wanted

#: processes
# Only root sees the open files of every process.
[ -O /proc/1 ] || { echo 'only root can see what each service has open' >&2; exit 1; }
cd /proc || exit
grep -asHE '^(0:|[0-9]+:name=systemd):' [0-9]*/cgroup
grep -asH '' [0-9]*/comm
# ls does not follow the links, so a dead network mount cannot block it.
# shellcheck disable=SC2012
ls -lnq [0-9]*/fd 2>/dev/null | awk '
    /^[0-9]+\/fd:$/ { pid = $0 + 0; next }
    (start = index($0, " -> /")) {
        path = substr($0, start + 4)
        if (path ~ /^\/dev\/(null|zero|u?random|pts\/|shm\/)/) next
        if ((path ~ /^\/dev\// || substr($1, 3, 1) == "w") && !seen[pid, path]++)
            print pid "/file:" path
    }'
# The container that each attached client runs. Its other arguments may hold secrets.
grep -lsxE 'docker|podman' [0-9]*/comm | while IFS=/ read -r pid _; do
    read -r _ _ _ parent _ <"$pid/stat" || continue
    tr '\0\n' '\n ' <"$pid/cmdline" | awk -v prefix="$pid/client:$parent" '
        !verb && /^(run|start|exec|compose)$/ { verb = $0 }
        verb == "run" && !name && (previous == "--name" || sub(/^--name=/, "")) { name = $0 }
        verb == "start" && !/^-/ { name = $0 }
        { previous = $0 }
        END { if (name) print prefix, name }'
done 2>/dev/null
:

#: containers
PATH=$PATH:/snap/bin
# shellcheck disable=SC2086 # one argument for each ID
list_docker() {
    # Any docker command would start an engine that waits behind its socket.
    @ENGINE_RUNS@ || exit 0
    ids=$(docker ps --quiet --no-trunc) || exit
    [ -z "$ids" ] || docker inspect --type container --format @DOCKER_FORMAT@ $ids
}
# shellcheck disable=SC2086 # one argument for each ID
list_podman() {
    # Podman would create its storage for root, if only other users have run it so far.
    [ -d /run/libpod ] && command -v podman >/dev/null || exit 0
    grep -qsx conmon /proc/[0-9]*/comm || exit 0
    ids=$(podman ps --quiet --no-trunc) || exit
    [ -z "$ids" ] || podman inspect --type container --format @PODMAN_FORMAT@ $ids
}
# Each has a second attempt, because a container may be removed between the two commands.
of_docker=$(list_docker 2>/dev/null) || of_docker=$(list_docker) || exit
of_podman=$(list_podman 2>/dev/null) || of_podman=$(list_podman) || exit
printf '%s\n' "$of_docker" "$of_podman"
