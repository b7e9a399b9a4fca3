# shellcheck shell=sh
# shellcheck disable=SC2254 # paths of tmpfiles.d are patterns
# shellcheck disable=SC2086 # lists are split into words on purpose

#: podman
# A user's Podman is queried as that user, from a directory that the user may enter. Any Podman is
# queried only if it has run since boot, because its first run creates files. A local unit or script
# may start containers by name, or all of them.
[ "$(id -u)" = 0 ] || { echo '@NO_RIGHT@/var/lib/containers'; exit 0; }
cd /
# Podman detects a reboot by the absence of a file in its temporary directory. A boot empties that
# directory only if it is in memory, or if a line of tmpfiles.d(5) removes it.
survives() {
    case $1 in /run/*|/var/run/*|[!/]*|'') return 1 ;; esac
    case $(stat -f -c %T "$1" 2>/dev/null) in tmpfs|ramfs|'') return 1 ;; esac
    for file in /etc/tmpfiles.d/*.conf /usr/lib/tmpfiles.d/*.conf; do
        [ -f "$file" ] || continue
        [ "$file" -ef "/etc/tmpfiles.d/${file##*/}" ] || [ ! -e "/etc/tmpfiles.d/${file##*/}" ] ||
            continue
        while read -r type path mode user group age rest || [ -n "$type" ]; do
            case $type/$age in [DRr]*|[de]*/0) ;; *) continue ;; esac
            case $1/alive/ in ${path%/}/*) return 1 ;; esac
        done <"$file"
    done
    return 0
}
# The monitor of each container has that directory among its arguments: `UID DIRECTORY`.
monitors=$(grep -lsx conmon /proc/[0-9]*/comm | while read -r file; do
    file=${file%/comm}
    printf '%s %s\n' "$(stat -c %u "$file")" "$(tr '\0' '\n' <"$file/cmdline" |
        grep -x -m 1 -A 2 -e --tmpdir | tail -n 1)"
done 2>/dev/null | sort -u)
temporary() {
    directory=$(printf '%s\n' "$monitors" | grep -m 1 "^$id /") && directory=${directory#* } &&
        return
    if [ "$id" = 0 ]; then directory=$(podman info --format '{{.Store.RunRoot}}' 2>/dev/null)
    else directory=$(runuser -u "$name" -- env "HOME=$home" "XDG_RUNTIME_DIR=$runtime" \
        podman info --format '{{.Store.RunRoot}}' 2>/dev/null); fi
}
ask() {
    lingers=yes again=none by=''
    if [ "$id" = 0 ]; then
        kind=system own=/etc/systemd/system
        found=$(podman ps -q) || exit
        [ -n "$found" ] || return 0
        found=$(podman inspect --type container --format @FORMAT@ $found) || exit
    else
        kind=user own=$home/.config/systemd/user runtime=/run/user/$id
        [ -d "$runtime/libpod" ] || runtime=''
        found=$(runuser -u "$name" -- env "HOME=$home" "XDG_RUNTIME_DIR=$runtime" \
            podman ps -q) || exit
        [ -n "$found" ] || return 0
        found=$(runuser -u "$name" -- env "HOME=$home" "XDG_RUNTIME_DIR=$runtime" \
            podman inspect --type container --format @FORMAT@ $found) || exit
        [ -e "/var/lib/systemd/linger/$name" ] || lingers=no
    fi
    for file in "$own"/*.wants/podman-restart.service \
        /etc/systemd/"$kind"/*.wants/podman-restart.service; do
        [ ! -L "$file" ] || again=always
    done
    [ $again = none ] || ! grep -qsE 'unless-stopped|should-start-on-boot|needs-restart' \
        /usr/lib/systemd/$kind/podman-restart.service /etc/systemd/$kind/podman-restart.service \
        "$own/podman-restart.service" /etc/systemd/$kind/podman-restart.service.d/*.conf \
        "$own/podman-restart.service.d"/*.conf || again=both
    printf 'owner %s %s %s\n' "$id" $lingers $again
    temporary; ! survives "$directory" || printf 'survives %s\n' "$directory"
    files=$(grep -lsw podman "$own"/*.service /etc/systemd/$kind/*.service /etc/rc.local \
        /etc/crontab /etc/cron.d/* /var/spool/cron/* /var/spool/cron/crontabs/*)
    printf '%s\n' "$found" | while IFS= read -r line; do
        [ -z "$files" ] ||
            by=$(grep -lsw -e "${line%%|*}" -e compose -e '--all' -e 'pod start' -- $files)
        printf '%s|%s\n' "$line" "${by%%[[:space:]]*}"
    done
}
asked=' '
[ ! -d /run/libpod ] || { id=0; ask; asked=' 0 '; }
for id in /run/user/*/libpod $monitors; do
    id=${id#/run/user/}; id=${id%/libpod}
    case $id in *[!0-9]*) continue ;; esac
    case $asked in *" $id "*) continue ;; esac
    asked="$asked$id "
    told=$(getent passwd "$id") || continue
    name=${told%%:*}; home=${told%:*}; home=${home##*:}; ask
done
