# shellcheck shell=sh disable=SC2016 # Docker's templates
# Runs inside a twin, as root. Settings may hold secrets, so only ports and known names are printed.

#: functions
ports() {
    grep -Eo '(localhost|host\.docker\.internal|::1|@ADDRESSES@)[^0-9]{1,12}[0-9]{2,5}' |
        sed 's/.*[^0-9]//' | sort -u | tr '\n' ' '
}

#: units
# UNIT...: the local ports that each names, in its unit file or in a small text file named there.
for unit; do
    file=/etc/systemd/system/$unit
    [ -f "$file" ] || file=/etc/systemd/system/${unit%%@*}@.service
    text=$(cat "$file" "/etc/systemd/system/$unit.d"/*.conf 2>/dev/null)
    text=$text$(printf '%s\n' "$text" | grep -E '^(ExecStart|Environment)' | grep -Eo '/[A-Za-z0-9_./@+-]+' |
        while read -r path; do
            case $path in /etc/* | /usr/local/* | /opt/* | /home/* | /root/* | /srv/*) ;; *) continue ;; esac
            timeout 5 find -L "$path" -maxdepth 0 -type f -size -128 -exec grep -Iv '^ *#' {} + 2>/dev/null
        done)
    printf 'ports %s %s\n' "$unit" "$(printf '%s\n' "$text" | ports)"
    if printf '%s\n' "$text" | grep -Eq '(docker|podman)(-compose)? (.* )?(up|run|start)( |$)'; then
        printf 'starter %s\n' "$unit"
    fi
done
for file in /var/lib/systemd/linger/*; do
    [ ! -e "$file" ] || echo "user ${file##*/} $(id -u -- "${file##*/}")"
done

#: containers
# NAMES CONTAINER...: the ports, and those of the NAMES, that the settings of each container have.
names=$1
shift
docker inspect --type container --format '{{.Name}} {{json .Args}} {{json .Config.Env}} {{index .Config.Labels "com.docker.compose.depends_on"}}' "$@" |
    while read -r name text; do
        echo "ports $name $(printf '%s\n' "$text" | ports)"
        echo "names $name $(printf '%s\n' "$text" | grep -Fow -e "$names" | sort -u | tr '\n' ' ')"
    done
