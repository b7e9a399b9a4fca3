# shellcheck shell=sh
# shellcheck disable=SC2012,SC2013,SC2086 # lists are split into words on purpose
# shellcheck disable=SC2154 # unit_settings.sh sets the variables
# shellcheck disable=SC2034 # and reads some
# shellcheck disable=SC2317,SC2329 # and calls `examine`

#: settings_files
# Sets `script` or `module` to what an interpreter runs, and `settings` to the configuration files
# that the command line or the script names, or that have a conventional place.
settings_files() {
    script='' module='' settings='' named=''
    case ${1##*/} in
    python*|sh|bash|dash|node|nodejs|perl|ruby|php|php[0-9]*|java)
        shift
        for word in "$@"; do
            case $module$word in
            -m) module=/ ;;
            /*) if [ -n "$module" ]; then module=$word; else script=$word; fi; break ;;
            -[uBOEsex]|-OO|-jar|-X?*|-D?*) ;;
            -*) break ;;
            *.py|*.sh|*.js|*.[mc]js|*.pl|*.rb|*.php|*.jar) find_workdir; script=${workdir%/}/$word; break ;;
            *) break ;;
            esac
        done ;;
    *) ! locate "$1" "$search" || ! first_line "$found" || case $first in '#!'*) script=$found ;; esac ;;
    esac
    for word in "$@"; do
        case ${word#-*=} in
        /*.conf|/*.cfg|/*.ini|/*.toml|/*.yaml|/*.yml|*/etc/*.json|/*conf*.json|/*settings*.json)
            named=$named${word#-*=}$nl ;;
        esac
    done
    case $script in ''|/usr/bin/*|/usr/sbin/*|/usr/lib*|/lib/*|/etc/init.d/*) ;; *)
        ! grep -qsE '\.(json|toml|ya?ml)' "$script" || settings=$(grep -sIE '^[^#]*/' "$script" | grep -oE '/[A-Za-z0-9_./-]+\.(json|toml|ya?ml)\b' |
            grep -E '/etc/|conf|settings')$nl ;;
    esac
    name=${unit%%[@.]*}
    for word in config settings "$name"; do
        for kind in json toml yaml yml; do
            [ ! -f "/etc/$name/$word.$kind" ] || settings=$settings/etc/$name/$word.$kind$nl
        done
    done
    settings=$named$settings
}

#: ldd
# Does what glibc's ldd does, with two processes instead of seven: the first dynamic loader that
# accepts the program $1 lists its libraries, and does not run it (ld.so(8)). $2 is ldd's own list of
# loaders. Any other file, and any other C library, is left to ldd.
IFS=' "'
for loader in $2; do
    case $loader in /*) [ -x "$loader" ] || continue ;; *) continue ;; esac
    "$loader" --verify "$1" >/dev/null 2>&1
    case $? in 0|2)
        export LD_TRACE_LOADED_OBJECTS=1 LD_WARN='' LD_BIND_NOW='' LD_VERBOSE=''
        exec "$loader" "$1" ;;
    esac
done
exec /usr/bin/ldd "$1"

#: needs
lacks() { printf '%s\t%s\t%s\t%s\n' "$unit" "$1" "$2" "${3:-}"; }
# Whether a path survives a boot. Paths that do not are handled by `volatile` in acts.sh.
lasts() {
    case $1 in
    /run/*|/var/run/*|/var/lock/*|/tmp/*|/dev/*|/proc/*|/sys/*|*[%*?\$\\]*) return 1 ;;
    /*) ;;
    *) return 1 ;;
    esac
}
# Whether a path is missing, and neither systemd nor tmpfiles.d creates it.
missing() {
    [ ! -e "$1" ] && ! hidden "$1" || return 1
    for other in $made; do case $other/ in "${1%/}"/*) return 1 ;; esac; done
    ! grep -rqsE "^[dDvqQfFLC]\S*\s+${1%/}([/[:space:]]|\$)" /etc/tmpfiles.d/ /usr/lib/tmpfiles.d/
}
permitted() {
    [ "$own_uid" != 0 ] || has capable || may "$1" "$2" ||
        { lacks access "$2" "${user:-root}"; return 1; }
}
accounts() {
    known=yes
    case $user in *[%\\]*) known=no ;; *[!0-9]*)
        look_up passwd "$user" || { lacks user "$user" User=; known=no; } ;;
    esac
    for member in $group $supplementary; do
        case $member in *[%\\]*) known=no ;; *[!0-9]*)
            look_up group "$member" || { lacks group "$member" Group=; known=no; } ;;
        esac
    done
    # A daemon that drops its privileges looks its user up by name.
    if [ -z "$user" ] && [ -r "/proc/$pid/status" ]; then
        while IFS=' 	' read -r key number rest; do [ "$key" != Uid: ] || break; done <"/proc/$pid/status"
        [ "$number" = 0 ] || [ "$number" -ge 1000 ] || look_up passwd "$number" ||
            ! changed /etc/passwd || lacks account "$number"
    fi
    [ $known = yes ] && become "$user"
}
paths() {
    for need in $needs; do
        key=${need%% *} file=${need#* }
        case $key/$file in
        Exec*/*/*) ;;
        Exec*) case $file in *[%\$\\]*) ;; *) locate "$file" "$search" || lacks program "$file" "$key=" ;; esac
            continue ;;
        esac
        lasts "$file" || continue
        if missing "$file"; then
            case $key in
            Exec*) lacks program "$file" "$key=" ;;
            EnvironmentFile) lacks file "$file" "$key=" ;;
            *) lacks directory "$file" "$key=" ;;
            esac
        elif [ -e "$file" ]; then
            case $key in
            Exec*) [ "$own_uid" != 0 ] || [ -x "$file" ] ||
                # With an execute bit, the cause is not the mode but a noexec mount.
                case $(stat -L -c %A "$file") in
                -??-??-??-)
                    # An interpreter must also read a script, which an execute bit does not allow.
                    ! permitted -r "$file" || lacks mode "$file" "$key=" ;;
                *) lacks program "$file" "$key=" ;;
                esac ;;
            WorkingDirectory) [ -n "$made" ] || permitted -x "$file" ;;
            esac
        fi
    done
}
# ldd gets the real path, since a program may look for libraries beside it ($ORIGIN in ld.so(8)).
libraries() {
    case $1 in */systemd/systemd*|*/bin/systemd-*|*/udevadm|*/agetty|*/bin/true) return ;; esac
    case $variables in *LD_*) ;; *) case $linked in *"$nl$1$nl"*) return ;; esac ;; esac
    linked=$linked$nl$1$nl
    real=$1; [ ! -L "$1" ] || real=$(readlink -f "$1")
    [ -n "$loaders" ] || loaders=$(grep -sI '^RTLDLIST=' /usr/bin/ldd) || loaders=RTLDLIST=
    for line in $(as_service /bin/sh -c @LDD@ sh "$real" "${loaders#*=}" 2>&1); do
        library=${line#"${line%%[![:blank:]]*}"}
        case $line in
        *' => not found') lacks library "${library%% *}" "$1" ;;
        *'version `'*' not found (required by'*)
            library=${line#*\`}; lacks library "${library%%\'*}" "$1" ;;
        esac
    done
}
probe() {
    said=$(as_service "$1" -B -c "$python_probe" "$2" "$3" "$4" 2>&1)
    case $?/$said in
    124/*|137/*) lacks unchecked "$3" "$1 timed out" ;;
    *'Fatal Python error'*) lacks module encodings "$1" ;;
    *) for line in $said; do
        case $line in module"	"*|syntax"	"*) printf '%s\t%s\n' "$unit" "$line" ;; esac
    done ;;
    esac
}
# Follows the main program to its interpreter, and a wrapper script to the program that it execs.
follow() {
    runs=$1
    if ! is_binary "$1"; then
        case $first in '#!'*) ;; *)
            [ ! -r "$1" ] || ! changed "$1" || { [ -s "$1" ] && ! grep -qI . "$1"; } ||
                lacks interpreter '' "$1"
            return ;;
        esac
        IFS=' 	'; set -- "$1" ${first#??}; IFS=$nl
        [ "${2##*/}" != env ] || case $3 in -*|*=*|'') return ;; *) set -- "$1" "$3" ;; esac
        locate "$2" "$path" || {
            # With a Windows line ending, the carriage return becomes part of the interpreter's
            # name.
            hidden "$2" || lacks interpreter "$(printf %s "$2" | tr '\r' '?')" "$1"; return
        }
        runs=$found
    fi
    # Only root can run it as the user of the service.
    [ "$own_uid" = 0 ] || {
        case $module${script:-$1} in /usr/local/*) ;; /usr/*|/bin/*|/sbin/*|/lib/*|/etc/init.d/*) return ;; esac
        lacks unchecked "$1" 'needs root'; return
    }
    # Its libraries and modules may depend on variables that are not known here.
    ! has unknown_variables || return
    # The last boot has shown that the distribution's programs work with its libraries.
    case $system_changed/${script:-$1} in //usr/local/*) ;; //usr/*|//bin/*|//sbin/*|//lib/*)
        [ -n "$module" ] || case $runs in /usr/bin/*|/usr/sbin/*|/usr/lib*|/bin/*|/sbin/*|/lib/*) return ;; esac ;;
    esac
    libraries "$runs"
    [ -z "$script" ] || { [ -f "$script" ] && permitted -r "$script"; } || return
    case ${runs##*/} in
    python|python3*)
        [ -z "$script" ] || probe "$runs" script "$script" ''
        [ -z "$module" ] || { find_workdir; probe "$runs" module "$module" "$workdir"; } ;;
    sh|dash|bash) [ -z "$script" ] || wrapper ;;
    esac
}
wrapper() {
    if changed "$script" && ! grep -qE 'extglob|^exit' "$script"; then
        said=$(as_service "$runs" -n "$script" 2>&1) || case $said in *yntax*|*EOF*)
            said=${said#"$script: "}; said=${said#line }; lacks syntax "$script" "line ${said%%:*}" ;;
        esac
    fi
    # What the script sets or sources may change where programs and libraries are found.
    ! grep -qE 'PATH=|^[[:space:]]*(\.|source|exit)[[:space:]]' "$script" || return
    for line in $(grep -oE '^exec +[A-Za-z/][A-Za-z0-9_./-]*( |$)' "$script"); do
        line=${line% }; line=${line##* }
        case $line in /*) lasts "$line" || continue ;; */*) continue ;; esac
        if ! locate "$line" "$path" || [ ! -x "$found" ]; then lacks program "$line" "$script"
        elif is_binary "$found"; then libraries "$found"; fi
    done
}
configuration() {
    for file in $script $named; do
        lasts "$file" && missing "$file" || continue
        # A file that was missing at the last start is optional, or the program creates it.
        up=$file; while [ -n "$up" ] && [ ! -e "$up" ]; do up=${up%/*}; done
        # Node.js adds the extension itself.
        [ -e "$file.js" ] || ! changed "${up:-/}" || lacks file "$file" ExecStart=
    done
    for file in $settings; do
        [ -f "$file" ] && lasts "$file" && changed "$file" && permitted -r "$file" || continue
        case $file in *.json|*.toml|*.yaml|*.yml)
            [ "$own_uid" != 0 ] || [ ! -x /usr/bin/python3 ] ||
                (variables='' directory=''; probe /usr/bin/python3 settings "$file" "$file") ;;
        esac
    done
}
# cron starts its @reboot jobs as it starts itself, and they stay in its control group.
boot_jobs() {
    set +f; set -- /etc/crontab /etc/cron.d/* /var/spool/cron/* /var/spool/cron/crontabs/*; set -f
    [ "$own_uid" = 0 ] || { hidden /var/spool/cron/crontabs/root; return; }
    jobs=$(grep -hsE '^[[:space:]]*@reboot' "$@")
    for file in $(printf '%s\n' "$jobs" | grep -oE '^\s*@reboot\s+([a-z_][a-z0-9_-]*\s+)?/[A-Za-z0-9_./-]+(\s|$)' |
        grep -vE '@reboot\s+(mkdir|touch|rm|test|rmdir|cd)\s' | grep -oE '/\S+'); do
        # A job that was already missing at the last boot loses nothing.
        up=$file; while [ -n "$up" ] && [ ! -e "$up" ]; do up=${up%/*}; done
        ! lasts "$file" || [ -e "$file" ] || ! changed "${up:-/}" || lacks program "$file" '@reboot in a crontab'
    done
    [ -z "$jobs" ] && [ -r "/sys/fs/cgroup/system.slice/$unit/cgroup.procs" ] || return
    for line in $(ss -H -l -t -n -p | grep -oE '\("[^"]*",pid=[0-9]+'); do
        grep -qx "${line##*=}" "/sys/fs/cgroup/system.slice/$unit/cgroup.procs" || continue
        later=$(($(ps -o etimes= -p "$pid") - $(ps -o etimes= -p "${line##*=}")))
        line=${line#??}
        [ "$later" -gt 5 ] || ! { changed /var/spool/cron/crontabs || changed /var/spool/cron ||
            changed /etc/cron.d || changed /etc/crontab; } || lacks job "${line%%\"*}" @reboot
    done
}
examine() {
    case $unit in cron.service|crond.service) boot_jobs ;; esac
    # A one-time job may have removed its own files; its condition then skips it.
    [ "$state" = running ] || ! has conditional || return
    ! has unreadable || { lacks unchecked "$unit" 'needs root'; return; }
    if has dynamic; then user=nobody group='' supplementary='' flags="$flags capable"; fi
    accounts && ! has isolated || return
    paths
    [ $# -gt 0 ] && locate "$1" "$search" && [ -x "$found" ] || return
    program=$found; shift
    ! has privileged || become root
    lasts "$program" && permitted -x "$program" || return
    if [ "${program##*/}" = env ]; then
        case ${1:--} in -*|*=*) return ;; esac
        locate "$1" "$path" || { hidden "$1" || lacks program "$1" ExecStart=; return; }
        program=$found; shift
    fi
    settings_files "$program" "$@"
    follow "$program"
    configuration
}
linked='' loaders='' python_probe=@PROBE@
first_start=$(ls -dtr /run/systemd/units/invocation:* | head -n 1)
system_changed=$(find -H /etc/ld.so.cache /usr/bin /usr/sbin /usr/lib /usr/lib64/ /usr/local/lib -maxdepth 3 \
    \( -type d -o -name ld.so.cache \) -cnewer "$first_start" -print -quit 2>/dev/null)
[ -n "$first_start" ] && [ -z "$system_changed" ] || system_changed=yes

#: loading
# systemd-analyze loads the unit files as a boot would, and plans the start of each unit. It runs no
# generator, so it gets their output from the running system.
shown=$(systemctl list-units --type=service,socket,timer,path --state=active --no-legend --plain \
    --full --no-pager) || exit
SYSTEMD_UNIT_PATH=''
for place in /etc/systemd/system.control /run/systemd/generator.early /etc/systemd/system \
    /etc/systemd/system.attached /run/systemd/system /run/systemd/generator \
    /usr/local/lib/systemd/system /usr/lib/systemd/system /lib/systemd/system \
    /run/systemd/generator.late; do
    SYSTEMD_UNIT_PATH=$SYSTEMD_UNIT_PATH${SYSTEMD_UNIT_PATH:+:}$place
    for file in "$place"/*.service "$place"/*.d/*.conf; do ! closed "$file" || exit 0; done
done
set -f; IFS='
'
set --
for line in $shown; do
    unit=${line%% *}
    case $unit in user@*|user-runtime-dir@*) continue ;; esac
    [ -e "/run/systemd/transient/$unit" ] || set -- "$@" "$unit"
done
export SYSTEMD_UNIT_PATH SYSTEMD_COLORS=0 SYSTEMD_LOG_TARGET=console SYSTEMD_LOG_LEVEL=notice
set +f; cd /usr || exit
said=$(systemd-analyze verify --man=no -- default.target "$@" 2>&1)
case $?/$said in
12[67]/*|13[0-9]/*|*'Failed to initialize manager'*|*'Failed to start up manager'*|*'Failed to setup working'*)
    printf '%s\n' "$said" >&2; exit 1 ;;
esac
# A unit that starts on demand finds the targets of the boot reached. So a cycle through a target
# counts only among the jobs of the boot itself.
case $said in *'ordering cycle'*)
    said=$(printf '%s\n' "$said" | awk '
        /: Found ordering cycle/ { through_target = 0 }
        /: Found (ordering cycle|dependency on).*\.target\// || /\.target: Found ordering cycle/ { through_target = 1 }
        !(through_target && /break ordering cycle|order is cyclic/)'
        systemd-analyze verify --man=no default.target 2>&1) ;;
esac
for file in /run/systemd/system/*.*; do
    [ ! "$file" -ef /dev/null ] || echo "masked until the next boot: ${file##*/}"
done
case $(systemctl get-default) in
rescue.target|emergency.target|poweroff.target|reboot.target|halt.target)
    echo "default target: $(systemctl get-default)" ;;
esac
# Other messages may quote a command line.
printf '%s\n' "$said" | grep -E -e '^[^ ]+: Failed to create [^ ]+/start: ' -e '^Unit [^ ]+ (is masked|has a bad unit|failed to load)' \
    -e '^[^ ]+: [^:]*Refusing\.$' -e '^[^ ]+: Job [^ ]+/start deleted to break ordering cycle' \
    -e '^[^ ]+: Unit configuration has fatal error'
:

#: changed
# Lists the files of each running service, and the configuration of one-shot services.
examine() {
    case $state/$unit in exited/systemd-*|exited/postgresql.service) return ;; esac
    program=''
    [ $# -eq 0 ] || ! locate "$1" "$search" || { program=$found; shift; }
    settings_files "$program" "$@"
    printf 'unit %s\n' "$unit"
    [ "$state" = running ] || case $program in /usr/local/*) ;; /usr/*|/bin/*|/sbin/*|/lib/*|/etc/init.d/*)
        files='' program='' script='' ;;
    esac
    for file in $files $program $script $settings; do
        [ ! -f "$file" ] || printf 'uses %s\n' "$file"
    done
    case $name in
    systemd-*) set -- "systemd/${name#systemd-}" ;;
    smbd|nmbd|smb|nmb|winbind) set -- samba ;;
    named) set -- bind named ;;
    postgresql) base=${unit#*@}; base=${base%.service}; set -- "postgresql/${base%%-*}/${base#*-}" ;;
    wg-quick) base=${unit#*@}; set -- "wireguard/${base%.service}" ;;
    netfilter-persistent) set -- iptables ;;
    mariadb) set -- mysql ;;
    pve*|docker-*) set -- "$name" ;;
    *) set -- "$name" "${name%d}" "${name%-server}" "${name%-daemon}" ;;
    esac
    for base in "$@"; do
        for file in "/etc/$base" "/etc/$base.conf" "/etc/$base.d" "/etc/$base.conf.d" "/etc/default/$base"; do
            case $file in /etc/|/etc/pve|/etc/systemd|/etc/cron.d|/etc/default/) continue ;; esac
            [ ! -e "$file" ] || printf 'uses %s\n' "$file"
        done
    done
    [ "$pid" = 0 ] || printf 'pid %s\n' "$pid"
    [ -z "$program" ] || printf 'program %s\n' "${program##*/}"
}

#: service_files
# Prints those lists, when each service started, and which of the files changed since the boot.
used=$(sh -c @LISTING@) || exit
[ -n "$used" ] || exit 0
printf '%s\n' "$used"
starts=$(stat -c 'started %.3Y %n' /run/systemd/units/invocation:*.service) || exit
printf '%s\n' "$starts"
earliest=$(printf '%s\n' "$starts" | cut -d ' ' -f 2 | sort -n | head -n 1)
set -f; IFS='
'
set --; maps=''
for line in $used; do
    case $line in
    uses\ *) set -- "$@" "${line#uses }" ;;
    pid\ *) maps="$maps/proc/${line#pid }/maps$IFS" ;;
    esac
done
# Use the status change time, because packages and cp -p preserve the modification time.
find -L "$@" -maxdepth 4 -type f -newerct "@$earliest" ! -name '.*' ! -name '*~' \
    ! -name '*.dpkg-*' ! -name '*.bak' ! -name '*.db*' ! -name '*.log' -printf 'changed %C@ %p\n' \
    2>/dev/null | head -n 2000 | awk '
    # A daemon that saves its state beside its settings names itself at the top of the file.
    { print; file = $0; sub(/^changed [^ ]+ /, "", file) }
    file ~ /^\/etc\// {
        for (n = 0; n < 3 && (getline line <file) > 0; n++)
            if (line ~ /^[#;]/ && match(line, /([Ww]ritten|[Gg]enerated|[Ss]aved) by [A-Za-z0-9_-]+/)) {
                split(substr(line, RSTART, RLENGTH), words, " "); print "author", words[3], file
            }
        close(file)
    }'
# A program or library that was replaced stays mapped under its old name.
grep -HsoE ' /(usr|lib|opt|bin|sbin)[^ ]* \(deleted\)$' /dev/null $maps | sort -u | head -n 2000
