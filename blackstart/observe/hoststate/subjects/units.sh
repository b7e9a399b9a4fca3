# shellcheck shell=sh
# shellcheck disable=SC2015 # any failed test skips the user
# shellcheck disable=SC2086 # the listing is split on purpose

#: packages
# A package with a unit cleans up after it when it is removed. That spares reading all other file lists.
lists=$(grep -lsE 'systemd|invoke-rc' /var/lib/dpkg/info/*.p*rm | sed -n 's/[a-z]*$/list/p' | sort -u)
[ -z "$lists" ] || [ ! -d /run/systemd/system ] ||
    printf 'Packages=%s\n' "$(LC_ALL=C grep -sHE '/systemd/system/[^/]+\.(service|socket|timer|path)$' $lists | tr '\n' ' ')"

#: setup_units
# Commands may contain secrets, so only file names are printed. Scripts elsewhere may be on a dead share,
# so one that runs before or after a service counts without being read.
setup=@SETUP_COMMAND@
set -- /etc/systemd/system/*.service /etc/systemd/system/*.service.d/*.conf
printf 'SetupFiles=%s\n' "$({
    grep -lsE "^(Exec|[[:space:]])[^#]*($setup)" "$@"
    grep -lsE '^Exec[A-Za-z]+(Pre|Post)=[-+!@:]*([a-z/]*sh )?/(home|srv|mnt|media|var)/' "$@"
    grep -sHoE '^Exec[A-Za-z]+=[-+!@:]*([a-z/]*sh )?/(usr/local|etc|root|opt)/[^ ]+' "$@" |
        while IFS=: read -r file command; do
            script=${command##* }; script=/${script#*/}
            [ -f "$script" ] && grep -qsIE "^[^#]*($setup)" "$script" && printf '%s\n' "$file"
        done
} | tr '\n' ' ')"
printf 'PreStartFiles=%s\n' "$(grep -sHE '^Exec(Condition|StartPre|StartPost|StopPost)=.' "$@" |
    grep -vE '^[^=]*=[-+!@:]*(/usr)?(/bin/)?(sleep|test|true|mkdir)( |$)' | cut -d : -f 1 | tr '\n' ' ')"
printf 'ContainerNames=%s\n' "$(grep -lsE '^Exec.*docker (container )?(run|create|start) ' "$@" |
    while IFS= read -r file; do
        grep -HoE -e '(--name[= ]+|docker (container )?start +(-[a-z-]+ +)*)"?[A-Za-z0-9%][A-Za-z0-9%_.-]*' "$file"
    done | tr '\n' ';')"

#: units
[ -d /run/systemd/system ] || { echo Systemd=no; echo 'unknown the system does not run systemd'; exit 0; }
TZ=UTC; export TZ
date +Now=%s || exit
# The start of a new process is the kernel's uptime, even where a container fakes /proc/uptime.
echo "Ticks=$(cut -d ' ' -f 22 /proc/self/stat)"
# systemd unloads a unit that is neither enabled nor active; its file shows that it still exists.
printf Files=
for file in /etc/systemd/system/*.* /usr/lib/systemd/system/*.* /lib/systemd/system/*.*; do
    [ ! -f "$file" ] || printf '%s ' "${file##*/}"
done
echo
# systemd evaluates a condition only when it starts the unit, and does not show the conditions.
# These cannot hold again: the first boot, and the absence of a file that exists by now.
grep -sHE '^Condition(FirstBoot=(yes|true|on|1)|PathExists=!/(etc|var/lib)/[^ ]+)$' \
    /etc/systemd/system/*.service /etc/systemd/system/*.service.d/*.conf \
    /usr/lib/systemd/system/*.service /usr/lib/systemd/system/*.service.d/*.conf | {
    first='' stamped=''
    while IFS=: read -r file condition; do
        unit=${file%.d/*.conf}; unit=${unit##*/}
        # A file in /etc replaces the package's, and an empty assignment resets all conditions.
        case $file in /etc/*|*.conf) ;; *) [ ! -e "/etc/systemd/system/$unit" ] || continue ;; esac
        [ ! -d "/etc/systemd/system/$unit.d" ] ||
            ! grep -qsE '^Condition[A-Za-z]+=$' "/etc/systemd/system/$unit.d"/*.conf || continue
        case $condition in
        ConditionFirstBoot=*) first="$first $unit" ;;
        *) [ ! -e "${condition#*!}" ] || stamped="$stamped $unit" ;;
        esac
    done
    printf 'FirstBootOnly=%s\nStamped=%s\n' "$first" "$stamped"
}
systemctl show -p SystemState -p UserspaceTimestamp -p UserspaceTimestampMonotonic || exit
echo
set -- '*.service' '*.socket' '*.timer' '*.path' '*.mount' '*.automount'

#: omit_idle
# For each unit that is shown, systemd computes hundreds of properties. A listing costs little.
listing=$(systemctl list-units --all --full --plain --no-legend -- "$@") || exit
wanted=@WANTED@ names=''
set -f; IFS='
'
for line in $listing; do
    IFS=' '
    set -- $line
    case $1 in *.*) ;; *) shift ;; esac
    case $3:$1 in
        inactive:*) case $wanted in *" $1 "*) ;; *) false ;; esac ;;
        # The mounts of the kernel and of containers are compared only if they are configured.
        active:proc-*.mount | active:sys-*.mount | active:run-*netns-*.mount | \
            active:run-systemd-*.mount | active:run-credentials-*.mount | active:*-overlay*-merged.mount)
            [ -e "/run/systemd/generator/$1" ] || [ -e "/etc/systemd/system/$1" ] ||
                [ -e "/usr/lib/systemd/system/$1" ] ;;
    esac && names="$names $1" ||
        printf 'Id=%s\nLoadState=%s\nActiveState=%s\nSubState=%s\n\n' "$1" "$2" "$3" "$4"
done
set -- $names

#: show
shown=$(systemctl show --all -p @PROPERTIES@ -- "$@" default.target) || exit
printf '%s\n' "$shown"
# The counter does not say when the restarts happened. The ID is that of "Scheduled restart job".
printf '%s\n' "$shown" | grep -qE '^NRestarts=([3-9]|[0-9][0-9])' || exit 0
timeout 10 journalctl --quiet --boot --lines=200 --output=short-monotonic _PID=1 \
    MESSAGE_ID=5eb03494b6584870a536b337290809b3 2>/dev/null | sed -E 's/^/Restarted=/' -

#: user_units
# Only a lingering user's services start at boot. setpriv, unlike runuser, opens no session.
TZ=UTC; export TZ
for file in /var/lib/systemd/linger/*; do
    user=${file##*/}
    [ -e "$file" ] && id=$(id -u -- "$user" 2>/dev/null) && [ -S "/run/user/$id/systemd/private" ] || continue
    set --
    if [ ! -O "/run/user/$id" ]; then
        [ -O / ] || { echo 'unavailable reading the units of other users requires root'; exit 0; }
        set -- setpriv --reuid "$id" --regid "$(id -g -- "$user")" --clear-groups
    fi
    printf '\nUser=%s\nNow=%s\nSystemState=running\n\n' "$user" "$(date +%s)"
    XDG_RUNTIME_DIR=/run/user/$id "$@" systemctl --user show --all -p @PROPERTIES@ -- '*.service' \
        '*.timer' default.target || exit
done
