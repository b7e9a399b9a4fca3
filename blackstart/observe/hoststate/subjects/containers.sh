# shellcheck shell=sh
# shellcheck disable=SC2086 # the list of ids is split on purpose

#: docker_runs
# A daemon that failed leaves its socket behind. With hidepid, only the socket is visible.
systemctl is-active --quiet docker.service snap.docker.dockerd.service 2>/dev/null || {
    [ ! -d /run/systemd/system ] && [ -S /var/run/docker.sock ] &&
        { [ ! -d /proc/1 ] || grep -qsx dockerd /proc/[0-9]*/comm; }
}

#: containers
# Any query would start a socket-activated Docker, so check that it is running first.
command -v docker >/dev/null || exit 0
@DOCKER_RUNS@ || exit 0
unset DOCKER_HOST; export DOCKER_CONTEXT=default
ids=$(docker ps -aq --no-trunc) || { echo 'unknown this user cannot query Docker'; exit 0; }
date +%s || exit
[ -n "$ids" ] || exit 0
docker inspect --type container --format @FORMAT@ $ids && exit 0
# A container may have exited and been removed in the meantime.
ids=$(docker ps -aq --no-trunc) || exit
[ -z "$ids" ] || exec docker inspect --type container --format @FORMAT@ $ids

#: podman
# Each running container has a conmon, so Podman itself, which writes when it runs, is not needed.
grep -lx conmon /proc/[0-9]*/comm 2>/dev/null | while IFS=/ read -r _ _ pid _; do
    tr '\0' '\n' <"/proc/$pid/cmdline" | awk '
        previous == "-n" || previous == "--name" { name = $0 }
        $0 == "-e" || $0 == "--exec" { skip = 1 }
        { previous = $0 }
        END { if (name != "" && !skip) printf "%s ", name }'
    sed -n 's/^0:://p' "/proc/$pid/cgroup"
done 2>/dev/null
:
