# shellcheck shell=sh
# shellcheck disable=SC2030,SC2031 # functions reuse the names of scratch variables

#: nut_syntax
# Reads the next directive of a NUT file into $key, $count (of arguments) and $arg1 to $arg5. It
# splits words as NUT's parseconf.c does: double quotes, backslashes, `#` starts a comment even
# within a word, `=` is a word of its own, and `#` within quotes invalidates the line.
double='"' single="'"
directive() {
    set --
    while [ $# -eq 0 ]; do
        read -r rest || [ -n "$rest" ] || return 1
        while :; do
            case $rest in *'#'*) break ;; *\\) rest=${rest%?} ;; *) break ;; esac
            IFS= read -r part; rest=$rest$part
        done
        while :; do
            rest=${rest#"${rest%%[![:space:]]*}"}; word='' quoted=no
            case $rest in
            ''|'#'*) break ;;
            =*) rest=${rest#?}; set -- "$@" '='; continue ;;
            \"*) rest=${rest#?} quoted=yes ;;
            esac
            while :; do
                part=${rest%%[#\\]*}
                if [ $quoted = yes ]; then part=${part%%"$double"*}; else part=${part%%[=[:space:]]*}; fi
                word=$word$part rest=${rest#"$part"}
                case $rest in \\*) rest=${rest#?} ;; *) break ;; esac
                part=${rest%"${rest#?}"}; word=$word$part rest=${rest#?}
            done
            case $quoted$rest in yes'#'*) set --; break ;; yes*) rest=${rest#?} ;; esac
            set -- "$@" "$word"
        done
    done
    key=$1 count=$(($# - 1)) arg1=$2 arg2=$3 arg3=$4 arg4=$5 arg5=$6
}
# Sets $role from a MONITOR directive. Fails for a UPS with the power value 0, which is only watched.
monitor_role() {
    [ "$count" -ge 5 ] || return 1
    case $arg1 in ''|-*|*[[:space:]]*) return 1 ;; esac
    power=${arg2#+}; power=${power%%[!0-9]*}
    case $power in *[1-9]*) ;; *) return 1 ;; esac
    case $arg5 in
    [Pp][Rr][Ii][Mm][Aa][Rr][Yy]|[Mm][Aa][Ss][Tt][Ee][Rr]) role=primary ;;
    *) role=secondary ;;
    esac
}

#: ups
# Credentials stay on the host.
set -f; set --; flag=no stays=no
for file in /etc/nut/upsmon.conf /etc/ups/upsmon.conf; do
    ! hidden "$file" && ! closed "$file" && [ -f "$file" ] || continue
    while directive; do
        case $key in
        POWERDOWNFLAG) flag=yes ;;
        SHUTDOWNCMD) stays=no
            case $arg1 in *[\;\&\|]*) continue ;; esac
            name=${arg1%% *}
            case ${name##*/} in ''|true|false|echo|logger) stays=yes ;; esac ;;
        MONITOR) ! monitor_role || set -- "$@" "$role/$arg1" ;;
        esac
    done <"$file"
done
for ups in "$@"; do
    name=${ups#*/} order=ends
    status=$(timeout -k 1 3 upsc "$name" ups.status 2>/dev/null) || status=''
    [ "${ups%%/*}/$flag/$stays" != primary/no/yes ] ||
        [ "$(timeout -k 1 3 upsc -c "$name" 2>/dev/null | sort -u | wc -l)" -lt 2 ] || order=stays
    printf 'ups %s %s %s\n' "$name" $order "$status"
done

#: running
within=/
top=${within%/}
runs() {
    pid=$1; shift
    if [ -d "$top/run/systemd/system" ]; then systemctl is-active --quiet "$@"
    else [ -s "$top/run/$pid" ]; fi
}
nut_runs() { runs nut/upsmon.pid nut-monitor.service nut-client.service upsmon.service; }
apcupsd_runs() { runs apcupsd.pid apcupsd.service; }

#: power
# Only listed settings, values and words leave the host: all of these files may hold passwords.
readable() { ! hidden "$top$1" && ! closed "$top$1" && [ -f "$top$1" ]; }
unquote() { word=${1#[\"\']}; word=${word%[\"\']}; }

# Prints the outline of shell text, with ? for every word that is not known to be harmless.
outline() {
    sed -E -e 's/(^|[[:blank:]])#.*//' -e 's/[$][(][^()]*[)]/?/g' \
        -e "s/[\"']([^\"'[:blank:];|&()]*)[\"']/\\1/g" -e "s/\"[^\"]*\"|'[^']*'/?/g" \
        -e 's/[0-9&]?>+&?[[:blank:]]*[^[:blank:];|&]+//g' -e 's/[$][{]([A-Z1]+)[}]/$\1/g' \
        -e 's/(;;|;|&&|[|][|]|[|&()])/ \1 /g' - | {
        set -f; count=0
        # shellcheck disable=SC2162 # a backslash joins two lines
        while read line || [ -n "$line" ]; do
            [ -n "$line" ] || continue
            count=$((count + 1)); kept=''
            [ $count -le 400 ] || { printf '%s ?\n' "$1"; break; }
            for word in $line; do
                case $timers in *" $word "*) kept="$kept $word"; continue ;; esac
                case $kept/$word in *sleep/[0-9]|*sleep/[0-9][0-9ms]|*sleep/[0-9][0-9][0-9ms])
                    kept="$kept $word"; continue ;;
                esac
                case $word in
                [A-Za-z_]*=*) word='X=' ;;
                /*[!A-Za-z0-9/._-]*) word='?' ;;
                /usr/*|/bin/*|/sbin/*|/lib/*|/etc/*|/opt/*|/root/*|/home/*) ;;
                'case'|'in'|'esac'|'if'|'then'|'elif'|'else'|'fi'|'{'|'}'|'['|']'|'[['|']]') ;;
                ';;'|';'|'&&'|'||'|'|'|'&'|'('|')'|'*'|'='|'=='|':'|\$1|\$NOTIFYTYPE) ;;
                ONBATT|ONLINE|LOWBATT) ;;
                shutdown|poweroff|halt|reboot|systemctl|init|upsmon|upssched|sudo|exec|test) ;;
                true|false|echo|printf|logger|wall|mail|sendmail|touch|rm|date|sleep|sync) ;;
                exit|set|cat|curl|wget|apprise|ntfy|now|fsd|[0-9]|99|+[0-9]|+[0-9][0-9]) ;;
                -[A-Za-z]|-[hHP][hHP]|--poweroff|--halt|--reboot|--force|--no-wall|--no-block) ;;
                *[*[]*) word='*?' ;;
                *) word='?' ;;
                esac
                kept="$kept $word"
            done
            printf '%s%s\n' "$1" "$kept"
        done
    }
}
script() {
    first=''
    # A file that nobody may execute does nothing.
    case $2 in /*) [ ! -f "$top$2" ] || [ -x "$top$2" ] || case $(stat -L -c %A "$top$2") in
        *[xst]*) ;;
        ?*) printf '%s false\n' "$1"; return ;;
        esac ;;
    esac
    case $2 in /*) [ ! -f "$top$2" ] || [ ! -r "$top$2" ] || read -r first <"$top$2" ;; esac
    case $first in '#!'*sh|'#!'*'sh '*) outline "$1" <"$top$2" ;; *) printf '%s ?\n' "$1" ;; esac
}
# systemd-shutdown kills its hooks after a compiled-in timeout that no setting changes. The comments
# of the shipped system.conf show it; Fedora has 45 s since release 38.
hook_timeout() {
    for file in /usr/lib/systemd/system.conf /etc/systemd/system.conf; do
        [ ! -r "$top$file" ] || while read -r line || [ -n "$line" ]; do
            case $line in '#DefaultTimeoutSt'*Sec=[0-9]*s|'#DefaultDeviceTimeoutSec='[0-9]*s)
                printf 'systemd-timeout %s %s\n' "$file" "${line#*=}" ;;
            esac
        done <"$top$file"
    done
    file=$top/etc/os-release
    [ -r "$file" ] || file=$top/usr/lib/os-release
    [ ! -r "$file" ] || while read -r line || [ -n "$line" ]; do
        case $line in ID=*|VERSION_ID=*)
            unquote "${line#*=}"; printf 'os %s %s\n' "${line%%=*}" "$word" ;;
        esac
    done <"$file"
}
hooks() {
    [ -d "$top/run/systemd/system" ] || { echo 'no-systemd'; return; }
    hook_timeout
    place=/usr/lib/systemd/system-shutdown
    [ -d "$top$place" ] || place=/lib/systemd/system-shutdown
    for hook in "$top$place"/*; do
        [ -f "$hook" ] && [ -x "$hook" ] && ! closed "$hook" || continue
        has='' pause=''
        while read -r line || [ -n "$line" ]; do
            case $line in
            '#'*) continue ;;
            *'sleep '[0-9]*) pause=${line#*sleep }; pause=${pause%%[!0-9.smh]*} ;;
            esac
            case $line in *sed\ *POWEROFF_WAIT=*|*grep\ *POWEROFF_WAIT*|*awk\ *POWEROFF_WAIT*)
                has="$has verbatim" ;;
            esac
            case $line/$pause in *reboot*/?*) has="$has reboots=$pause" ;; esac
            for word in "$@"; do
                case $has in *" $word"*) continue ;; esac
                case $line in *"$word"*) has="$has $word" ;; esac
            done
        done <"$hook"
        [ -z "$has" ] || printf 'hook %s%s\n' "$place/${hook##*/}" "$has"
    done
}

ups_conf() {
    readable "$1/ups.conf" || return 0
    while read -r line || [ -n "$line" ]; do
        line=${line%%#*}; key=${line%%[[:blank:]=]*}
        case $key in
        '['*']') used=yes; key=${key#?}; printf 'driver %s\n' "${key%?}" ;;
        driver|offdelay|ondelay|pollinterval|ignorelb|sdorder|sdcommands|stayoff) printf 'option %s\n' "$line" ;;
        override.battery.*|override.ups.delay.*) printf 'option %s\n' "$line" ;;
        esac
    done <"$top$1/ups.conf"
}
# Succeeds if upsmon's unprivileged user is known to be unable to create the file $1.
cannot_create() {
    folder=${1%/*}
    case $folder in /*) ;; *) return 1 ;; esac
    # NUT's package creates this directory, though not every one below it.
    case $folder/ in /run/nut/*|/var/run/nut/*) [ -d "$top/run/nut" ] || return 1 ;; esac
    hidden "$top$folder/." >/dev/null && return 1
    [ -d "$top$folder" ] || return 0
    [ $privileged = no ] && [ "$account" != root ] || return 1
    groups=$(id -Gn "$account" 2>/dev/null) || return 1
    # shellcheck disable=SC2046 # mode, links, owner and group; `+` after the mode marks an ACL
    set -- $(ls -ldL "$top$folder")
    case $1/$3 in *+/*|??w*/"$account"|????????w*) return 1 ;; esac
    case "$1 $groups " in ?????w*" $4 "*) return 1 ;; esac
}
# upssched exits at the first AT unless CMDSCRIPT, PIPEFN and LOCKFN precede it. It compares the UPS
# of an AT with the whole name in MONITOR.
upssched_conf() {
    readable "$1/upssched.conf" || return 0
    pipe='' lock=''
    while directive; do
        case $key in
        CMDSCRIPT) handler=${arg1%% *} ;;
        PIPEFN) pipe=$arg1 ;;
        LOCKFN) lock=$arg1 ;;
        AT) [ "$count" -ge 4 ] || continue
            if [ "$timers" = ' ' ]; then
                [ -n "$handler" ] || echo 'upssched-lacks CMDSCRIPT'
                [ -n "$pipe" ] || echo 'upssched-lacks PIPEFN'
                [ -n "$lock" ] || echo 'upssched-lacks LOCKFN'
                for file in "$pipe" "$lock"; do
                    ! cannot_create "$file" || printf 'upssched-cannot-create %s\n' "$file"
                done
            fi
            timers="$timers$arg4 "
            case "$watched x/* " in *"/$arg2 "*) kind='at' ;; *) kind='at-unmatched' ;; esac
            printf '%s %s %s %s %s %s\n' $kind "$arg1" "${arg2%%@*}" "$arg3" "$arg4" "$arg5" ;;
        esac
    done <"$top$1/upssched.conf"
    [ "$timers" != ' ' ] || return 0
    printf 'handler %s\n' "$handler"
    script handler-does "$handler"
    [ ! -f "$top$handler" ] || ! grep -qs '^[^#]*ups\.status' "$top$handler" || echo handler-asks
}
ask_nut() {
    case $1 in *@*) server=${1#*@} ;; *) server=localhost ;; esac
    printf 'watch %s %s %s\n' "${1%%@*}" "$server" "$2"
    [ "$running" = yes ] && values=$(timeout -k 1 3 upsc "$1" 2>/dev/null) || return 0
    printf '%s\n' "$values" | while read -r key value; do
        case $key in
        battery.charge*|battery.runtime*|ups.delay.*|ups.status:|ups.mfr:|ups.model:|ups.vendorid:) ;;
        driver.name:|driver.version.data:|driver.flag.ignorelb:|driver.parameter.pollinterval:) ;;
        driver.parameter.override.battery.*) ;;
        *) continue ;;
        esac
        printf 'value %s %s\n' "${key%:}" "$value"
    done
    values=$(timeout -k 1 3 upscmd -l "$1" 2>/dev/null) || return 0
    printf 'commands'
    for word in $values; do case $word in shutdown.[a-z]*) printf ' %s' "$word" ;; esac; done
    echo
}
nut() {
    readable "$1/upsmon.conf" || [ -f "$top$1/ups.conf" ] || return 0
    printf 'software nut %s\n' "$1"
    used=no running=no watched='' flag='' order='' notify='' handler='' timers=' '
    account=nut privileged=no supplies=0
    if readable "$1/nut.conf"; then
        while read -r line || [ -n "$line" ]; do
            # The hook of NUT 2.8.0 passes the rest of each such line to sleep verbatim.
            case $line in
            POWEROFF_WAIT=*[!0-9.smhd[:blank:]]*) echo 'wait-verbatim ?' ;;
            POWEROFF_WAIT=*) printf 'wait-verbatim %s\n' "${line#*=}" ;;
            esac
            line=${line#export }
            case $line in UPSMON_OPTIONS=*-p*) privileged=yes ;; esac
            case $line in MODE=*|POWEROFF_WAIT=*)
                word=${line#*=}
                case $word in
                [\"\']*) word=${word#?}; word=${word%%["$double$single"]*} ;;
                *) word=${word%%[[:blank:];]*} ;;
                esac
                printf 'set %s %s\n' "${line%%=*}" "$word" ;;
            esac
        done <"$top$1/nut.conf"
    fi
    ups_conf "$1"
    if readable "$1/upsmon.conf"; then
        while directive; do
            [ "$count" -gt 0 ] || continue
            case $key in
            POLLFREQ|POLLFREQALERT|HOSTSYNC|FINALDELAY|DEADTIME|SHUTDOWNEXIT|OFFDURATION|MINSUPPLIES)
                printf 'set %s %s\n' "$key" "$arg1" ;;
            NOTIFYFLAG) [ "$count" -gt 1 ] || continue
                case +$arg2+ in *+IGNORE+*) word=off ;; *+EXEC+*) word=on ;; *) word=off ;; esac
                printf 'notify %s %s\n' "$arg1" $word ;;
            NOTIFYCMD) notify=${arg1%% *} ;;
            POWERDOWNFLAG) flag=$arg1 ;;
            RUN_AS_USER) account=$arg1 ;;
            SHUTDOWNCMD) order=$arg1 ;;
            MONITOR) case "$watched " in *"/$arg1 "*) continue ;; esac
                monitor_role || continue
                watched="$watched $role/$arg1" supplies=$((supplies + ${power#"${power%%[1-9]*}"})) ;;
            esac
        done <"$top$1/upsmon.conf"
    fi
    [ -n "$watched" ] || [ $used = yes ] || return 0
    echo "supplies $supplies"
    if [ -n "$flag" ]; then
        # Only a file with this line counts (upsmon.c).
        line=''
        ! readable "$flag" || read -r line <"$top$flag"
        case $line in upsmon-shutdown-file*) echo "flag set $flag" ;; *) echo "flag clear $flag" ;; esac
    fi
    hooks upsmon upsdrvctl POWEROFF_WAIT MODE
    [ $used = no ] || ! grep -qs 'upsmon disabled' "$top/sbin/upsmon" "$top/usr/sbin/upsmon" || echo wrapped
    if [ -n "$watched" ] && nut_runs; then running=yes monitored=yes; echo running; fi
    set -f
    for ups in $watched; do ask_nut "${ups#*/}" "${ups%%/*}"; done
    set +f
    [ $running = yes ] || return 0
    # upsc prints its version on standard error.
    upsc -V 2>&1 | while read -r line; do
        case $line in 'Network UPS Tools'*) printf 'version %s\n' "$line" ;; esac
    done
    printf '%s\n' "$order" | outline command
    case ${order%% *} in /bin/*|/sbin/*|/usr/bin/*|/usr/sbin/*) ;; /*) script command-does "${order%% *}" ;; esac
    [ -n "$notify" ] || return 0
    printf 'notifier %s\n' "$notify"
    case $notify in */upssched|upssched) ;; *) script notifier-does "$notify" ;; esac
    upssched_conf "$1"
}
apc() {
    readable "$1/apcupsd.conf" || return 0
    printf 'software apcupsd %s\n' "$1"
    flag=$1/powerfail scripts=$1 kind='' device='' timers=' '
    while read -r key value rest || [ -n "$key" ]; do
        case $key in
        UPSTYPE) kind=$value ;;
        DEVICE) device=$value ;;
        PWRFAILDIR) flag=$value/powerfail ;;
        SCRIPTDIR) scripts=$value ;;
        UPSNAME|BATTERYLEVEL|MINUTES|TIMEOUT|KILLDELAY|POLLTIME) printf 'set %s %s\n' "$key" "$value" ;;
        esac
    done <"$top$1/apcupsd.conf"
    # With other types than net, DEVICE may hold a password.
    if [ "$kind" = net ]; then echo "watch ups $device secondary"
    else echo 'driver ups'; echo 'watch ups localhost primary'; fi
    if [ -f "$top$flag" ]; then echo "flag set $flag"; else echo "flag clear $flag"; fi
    hooks apccontrol --killpower powerfail
    [ ! -x "$top$scripts/killpower" ] || script cut-does "$scripts/killpower"
    apcupsd_runs || return 0
    monitored=yes; echo running
    if [ -x "$top$scripts/doshutdown" ]; then
        echo "command $scripts/doshutdown"; script command-does "$scripts/doshutdown"
    fi
    timeout -k 1 3 apcaccess status 2>/dev/null | while read -r key value; do
        case $key in STATUS|MODEL|VERSION|BCHARGE|TIMELEFT|DSHUTD|DWAKE|RETPCT)
            printf 'value %s %s\n' "$key" "${value#: }" ;;
        esac
    done
}

dsm() {
    readable "$1" || return 1
    server=no client=no cuts=no seconds=''
    while IFS='=' read -r key value || [ -n "$key" ]; do
        unquote "$value"
        case $key/$word in
        ups_enabled/yes) server=yes ;;
        upsslave_enabled/yes) client=yes ;;
        ups_safeshutdown/yes) cuts=yes ;;
        ups_wait_time/*[!0-9]*) ;;
        ups_wait_time/*) seconds=$word ;;
        esac
    done <"$top$1"
    case $client/$server in
    yes/*) echo "appliance DSM $1 client no $seconds" ;;
    */yes) echo "appliance DSM $1 cabled $cuts $seconds" ;;
    esac
}
opnsense() {
    [ -d "$top/usr/local/opnsense" ] && readable "$1" || return 0
    if grep -q '^MODE=netclient' "$top$1"; then echo "appliance OPNsense $1 client no"; fi
    grep -q '^MODE=standalone' "$top$1" || return 0
    # FreeBSD's start script of NUT cuts the power only with nut_upsshut; a user's hook may do so
    # too.
    cuts=no
    if grep -qsE '^[^#]*(nut_upsshut:?[-=]"?[Yy]|upsdrvctl.* shutdown)' "$top"/etc/rc.conf \
        "$top"/etc/rc.conf.local "$top"/etc/rc.conf.d/nut "$top"/usr/local/etc/rc.halt \
        "$top"/usr/local/etc/rc.syshook.d/stop/* ||
        grep -qsE '^[^#]*nut_upsshut:?[-=]"?[Yy]' "$top"/usr/local/etc/rc.d/nut; then cuts=yes; fi
    echo "appliance OPNsense $1 cabled $cuts"
}

macs() { grep -v '^[[:blank:]]*#' "$1" | grep -oE '([0-9A-Fa-f]{2}:){5}[0-9A-Fa-f]{2}'; }
wolnut() {
    [ -f "$1" ] && [ -r "$1" ] || return 0
    printf 'waker %s\n' "${1#"$top"}"
    seconds=30 # wolnut's default
    while read -r line || [ -n "$line" ]; do
        line=${line#- }; line=${line%%[[:blank:]]#*}; line=${line%"${line##*[![:space:]]}"}
        unquote "${line##*[[:blank:]]}"
        case $line in
        mac:*|host:*) printf 'wakes %s\n' "$word" ;;
        restore_delay_sec:*) seconds=$word ;;
        esac
    done <"$1"
    printf 'wakes-after %s\n' "$seconds"
}
wake_scripts() {
    grep -lIsE '^[^#]*(wakeonlan|ether-?wake)' "$top"/etc/nut/* "$top"/etc/ups/* "$top"/etc/apcupsd/* \
        "$top"/etc/rc.local "$top"/etc/cron.d/* "$top"/usr/local/bin/* "$top"/usr/local/sbin/* \
        "$top"/var/spool/cron/crontabs/* | while read -r file; do
        case ${file#"$top"} in
        /usr/local/*) grep -qE 'upsc|apcaccess|ONLINE' "$file" || continue ;;
        /etc/cron.d/*|/var/*) grep -qE '^@reboot.*(wakeonlan|ether-?wake)' "$file" || continue ;;
        esac
        printf 'waker %s\n' "${file#"$top"}"
        for word in $(macs "$file"); do printf 'wakes %s\n' "$word"; done
    done
}
wake_cards() {
    command -v ethtool >/dev/null || return 0
    for card in "$top"/sys/class/net/*; do
        [ -e "$card/device" ] && [ ! -e "$card/device/physfn" ] || continue
        address=$card/bonding_slave/perm_hwaddr
        [ -r "$address" ] || address=$card/address
        read -r mac <"$address" || continue
        ethtool "${card##*/}" 2>/dev/null | while read -r key value; do
            [ "$key" != Wake-on: ] || printf 'card %s %s %s\n' "${card##*/}" "$mac" "$value"
        done
    done
}

monitored=no
nut /etc/nut
dsm /usr/syno/etc/ups/synoups.conf || [ -L "$top/etc/ups" ] || nut /etc/ups
opnsense /usr/local/etc/nut/nut.conf
apc /etc/apcupsd
for place in @WOLNUT@; do
    wolnut "$place/config.yaml"; wolnut "$place/config/config.yaml"
done
[ $monitored = no ] || { wake_scripts; wake_cards; }
:

#: shutdowns
# One indexed query for all boots: when logind began a shutdown, and how far the journal got. The
# ids are those of sd-messages.h.
nut_runs || apcupsd_runs || exit 0
[ -d "$top/var/log/journal" ] || exit 0
exec journalctl -q --no-pager -n 30 -o json --output-fields=MESSAGE_ID,UNIT \
    MESSAGE_ID=@BEGUN@ + MESSAGE_ID=d93fb3c9c24d451a97cea615ce59c00b + UNIT=final.target
