# shellcheck shell=sh

#: detection
# The sections of a script share one shell, so the kinds' conditions can call this function.
cluster_programs=$(cat /proc/[0-9]*/comm 2>/dev/null)
runs() {
    for program in "$@"; do
        case "
$cluster_programs
" in *"
$program
"*) return 0 ;; esac
    done
    return 1
}
# shellcheck disable=SC2013 # these paths have no spaces
if runs @PROGRAMS@; then
    for cluster_path in $(grep -Elsx '@PATTERN@' /proc/[0-9]*/comm); do
        read -r program <"$cluster_path" || continue
        echo "process $program $(sed -n 's/^0:://p' "${cluster_path%comm}cgroup")"
    done 2>/dev/null
fi
case $cluster_programs in *drbd_w_*) echo 'software DRBD' ;; esac
if runs dockerd && [ -e /var/lib/docker/swarm/docker-state.json ]; then echo 'software Docker Swarm'; fi

#: names
read -r line </proc/sys/kernel/random/boot_id; echo "$line"
read -r line </proc/sys/kernel/hostname; echo "$line"
ip -o address show scope global 2>/dev/null | while read -r _ _ _ line _; do echo "${line%/*}"; done
