# shellcheck shell=sh
# Runs in a twin, as root.

#: supported
# Pairs of MODALIAS DRIVER. Prints the aliases for which the running kernel has a driver. A built-in
# driver has no aliases, but is registered under its name.
while [ $# -gt 0 ]; do
    for path in /sys/bus/*/drivers/"$2"; do break; done
    if [ -d "$path" ] || modprobe -R -- "$1" >/dev/null 2>&1; then printf '%s\n' "$1"; fi
    shift 2
done
