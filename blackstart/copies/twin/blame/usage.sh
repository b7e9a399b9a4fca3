# shellcheck shell=sh

#: devices
find /sys/dev/char -lname '*/devices/virtual/*' -printf 'virtual %f\n' 2>/dev/null
find /dev -xdev -path /dev/char -prune -o -xtype c -exec stat -c 'device %t:%T %n' -L {} + 2>/dev/null
for path in /dev/disk/by-id/* /dev/disk/by-path/* /dev/sr[0-9]* /dev/cdrom; do
    [ ! -b "$path" ] || printf 'disk %s\n' "$path"
done
:

#: processes
grep -sH '^0::' /proc/[0-9]*/cgroup
find /proc/[0-9]*/fd /proc/[0-9]*/cwd /proc/[0-9]*/exe -maxdepth 1 \
    \( -lname '/dev/*' -o -lname 'socket:*' @MOUNTS@ \) -printf 'link %p %l\n' 2>/dev/null
grep -F ' 00010000 ' /proc/net/unix | while read -r _ _ _ _ _ _ inode path; do
    printf 'listens %s %s\n' "$inode" "$path"
done
find /run -xdev -maxdepth 3 -xtype s -exec stat -c 'socket %d:%i %n' -L {} + 2>/dev/null
# Each network namespace has its own table of sockets.
find /proc/[0-9]*/ns/net -printf '%l %h\n' 2>/dev/null | {
    seen=''
    while read -r namespace path; do
        case $seen in *"$namespace"*) continue ;; esac
        seen="$seen $namespace" path=${path%/ns}/net
        echo namespace
        cat "$path/tcp" "$path/tcp6" "$path/udp" "$path/udp6" 2>/dev/null
    done
}
:

#: docker
systemctl is-active -q docker.service || exit 0
docker ps --no-trunc --format 'container {{.ID}} {{.Names}}'

#: podman
command -v podman >/dev/null || exit 0
podman ps --no-trunc --format 'container {{.ID}} {{.Names}}'

#: entries
find @MOUNT@ -mindepth 1 -maxdepth 1 -printf 'entry %p\n' | head -n 200

#: mounts
while read -r _ path type _; do printf 'mount %s %s\n' "$type" "$path"; done </proc/self/mounts
