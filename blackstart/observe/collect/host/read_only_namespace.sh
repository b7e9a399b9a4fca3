# shellcheck shell=sh
# shellcheck disable=SC2034 # the script that follows reads `sealed`

#: seal
# Runs in a private mount namespace. Makes the local file systems read-only, and puts /tmp and a copy
# of /var/log with empty files in memory. `sealed` stays `no` if any step fails.
seal() {
    mounts=$(cat /proc/self/mounts) || return
    for line in $mounts; do
        place=${line#* }; kind=${place#* } place=${place%% *}
        case $place in
        /proc*|/sys/*|/sys|/dev*|/run/*|/var/lib/docker/*|/var/lib/container*/*|/var/lib/kubelet/*) continue ;;
        *\\*) place=$(printf %b "$place") ;;
        esac
        # A network file system may hang.
        case ${kind%% *} in autofs|fuse|fuse.*|@NETWORK_TYPES@) continue ;; esac
        case $kind in *\ ro,*) continue ;; esac
        mount -n -o remount,bind,ro "$place" || [ ! -w "$place" ] || return
    done
    [ ! -w / ] && mount -n -t tmpfs -o mode=755 scratch /tmp || return
    # nginx -t opens its PID file for writing.
    for file in /run/nginx.pid /run/nginx/nginx.pid; do
        [ ! -f $file ] || mount -n --rbind /dev/null $file
    done
    cp -ax --attributes-only /var/log /tmp/log
    mount -n --rbind /tmp/log /var/log
}
IFS='
'
set -f; sealed=no; ! seal 2>/dev/null || sealed=yes; set +f; unset IFS
