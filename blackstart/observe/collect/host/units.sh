# shellcheck shell=sh

#: own_files
# A pattern matches only active or failed units (systemctl(1), "Patterns"). A local unit that
# finished at boot, or that the next boot will start, must be listed by name.
(set --
for file in /etc/systemd/system/*.* /usr/local/lib/systemd/system/*.*; do
    [ -f "$file" ] || [ "$file" -ef /dev/null ] || continue
    case $file in *@.*) ;; *) set -- "$@" "${file##*/}" ;; esac
done
# A timer may count from the last run of an idle service that has no local file.
for file in /etc/systemd/system/*.wants/*.timer; do
    name=${file##*/}; name=${name%.timer}.service
    [ ! -r "$file" ] || [ -f "/etc/systemd/system/$name" ] || while read -r line; do
        case $line in OnUnit*Sec=*) set -- "$@" "$name"; break ;; esac
    done <"$file"
done
[ ! -r /etc/fstab ] || while read -r spec path type options rest || [ -n "$spec" ]; do
    case $spec,$options in '#'*) ;; *,x-systemd.requires=*)
        options=${options#*x-systemd.requires=}; options=${options%%,*}
        case $options in /*) ;; *.service|*.mount|*.target) set -- "$@" "$options" ;; esac ;;
    esac
done </etc/fstab
shown=$(@SHOW@ "$@") || exit
# Mount options may contain credentials, which stay on the host.
printf '%s\n' "$shown" | grep -v -E '^Options=.*(pass|secret|user[^,]*[=%]|lowerdir=)')

#: root
# The password hash itself is never printed.
while IFS=: read -r user hash rest; do
    [ "$user" = root ] || continue
    case $hash in '!'*|'*'*) echo locked ;; *) echo open ;; esac
done </etc/shadow

#: runtime
for file in /run/systemd/system/*.wants/* /run/systemd/system/*.requires/*; do
    [ ! -L "$file" ] || printf '%s\n' "${file##*/}"
done
:

#: unit_links
# The links are not followed, because a target may be on a dead share.
for file in /etc/systemd/system/*.*; do
    [ ! -L "$file" ] || printf '%s -> %s\n' "${file##*/}" "$(readlink "$file")"
done
:

#: autostarted
# Only the names: a definition may contain the password of a console.
for file in /etc/libvirt/*/autostart/*.xml; do
    case $file in */storage/*) ;; *) [ ! -e "$file" ] || printf 'file %s\n' "$file" ;; esac
done
blocked 'hidden ' find '/etc/libvirt/*/autostart/*.xml'
