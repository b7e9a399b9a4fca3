# shellcheck shell=sh

#: script
# Arguments: NAME ask | look | start WAKE_AT | clear WAKE_AT.
# A shutdown command may contain a password, so it is checked here and refusals name only programs.
set -f
LC_ALL=C; PATH=$PATH:/usr/sbin:/sbin; export LC_ALL PATH
root=@ROOT@
unit=blackstart-ups-shutdown.service
alarm=$root/sys/class/rtc/rtc0/wakealarm
newline='
'

refuse() { printf 'refused %s\n' "$*"; exit 0; }
readable() { [ -f "$1" ] && [ -r "$1" ] || refuse "$1 cannot be read"; }
bounded() { timeout -k 1 5 "$@" 2>/dev/null; }
# The value of the last line "KEY VALUE" or "KEY=VALUE" in the files, without quotes.
setting() {
    key=$1; shift
    sed -n "s/^[[:blank:]]*\(export \)\{0,1\}${key}[[:blank:]=][[:blank:]]*//p" "$@" 2>/dev/null |
        tail -n 1 | sed "s/[[:blank:]]#.*//; s/[\"']//g; s/[[:space:]]*\$//"
}

# Split shell text into one simple command per line, without quotes. Print "> FILE" for a
# redirection, and "? WHAT" for syntax that could hide a command.
simple_commands() {
    awk '
    function end_word() {
        if (begun && target) print "> " word
        else if (begun) line = line " " (word == "" ? "_" : word)
        if (begun) target = 0
        word = ""; begun = 0
    }
    function end_command() { end_word(); if (line != "") print line; line = "" }
    function add(c) { word = word (c ~ /[ \t\n]/ ? "_" : c); begun = 1 }
    { text = text $0 "\n" }
    END {
        gsub(/\$\(date[^()`$;&|<>\n]*\)/, "DATE", text)
        for (i = 1; i <= length(text); i++) {
            c = substr(text, i, 1); after = substr(text, i + 1, 1)
            if (quote != "" && c == quote) quote = ""
            else if (quote == "\047") add(c)
            else if (c == "\\") { i++; if (after != "\n") add(after) }
            else if (c == "`" || c after == "$(") print "? a command substitution"
            else if (quote != "") add(c)
            else if (c == "\"" || c == "\047") { quote = c; begun = 1 }
            else if (c == "#" && !begun) i += index(substr(text, i), "\n") - 2
            else if (c after == "&&") { i++; end_command() }
            else if (c ~ /[;|\n]/) end_command()
            else if (c ~ /[ \t]/) end_word()
            else if (c == ">") {
                if (word ~ /^[0-9]$/) begun = 0
                end_word()
                if (substr(text, i + 1, 2) ~ /^&[12]$/) i += 2; else target = 1
            }
            else if (c ~ /[&<()]/) print "? the character " c
            else add(c)
        }
        if (quote != "") print "? an open quotation"
        end_command()
    }'
}

unknown() { refuse "$where contains $*, which might affect more than this node"; }
plain_arguments() {
    for word in "$@"; do case $word in -*) unknown "options of $name" ;; esac; done
}
powers_off() {
    for word in "$@"; do
        case $word in
        -h|-P|-hP|-Ph|-p|-f|-i|--poweroff|--force|--no-wall|--no-block|--ignore-inhibitors) ;;
        -*|\$*|+??*|[0-9][0-9:]*)
            refuse "$where calls $name with an option or a time that may not power off at once" ;;
        esac
    done
    ends=yes
}

# Allow only commands that are known to affect this node alone. Any other could reach the UPS.
judge_command() {
    while [ $# -gt 0 ]; do
        case $1 in
        if|then|elif|else|fi|do|done|!|exec|sudo|/usr/bin/sudo|PATH=*) shift ;;
        sh|bash|/bin/sh|/bin/bash) [ $# -gt 1 ] || unknown "a shell"; shift ;;
        *) break ;;
        esac
    done
    [ $# -gt 0 ] || return 0
    path=$1 name=${1##*/}; shift
    case $path in
    \?) unknown "$@" ;;
    \>) case $1 in
        "${flag#"$root"}"|*killpower*|*powerfail*|*..*|*\$*) ;;
        /dev/null|/dev/console|/var/log/*|/tmp/*) return ;;
        esac
        unknown "output to a file that is not a log" ;;
    *=*) unknown "an assignment to ${path%%=*}" ;;
    "/bin/$name"|"/sbin/$name"|"/usr/bin/$name"|"/usr/sbin/$name") ;;
    /*) judge_script "$path"; return ;;
    */*) unknown "a relative path" ;;
    *) for local in "$root/usr/local/sbin/$name" "$root/usr/local/bin/$name"; do
            [ ! -e "$local" ] || { judge_script "$local"; return; }
        done ;;
    esac
    case $name/${1-} in
    echo/*|printf/*|logger/*|wall/*|sleep/*|sync/*|date/|date/+*) ;;
    true/*|false/*|:/*|test/*|\[/*|exit/*|set/*|for/*) ;;
    shutdown/*|poweroff/*|halt/-p|systemctl/poweroff|init/0) powers_off "$@" ;;
    halt/*|reboot/*|systemctl/halt|systemctl/reboot)
        refuse "$where does not power the node off, so the BMC cannot detect when it is done" ;;
    systemctl/stop|docker/stop|virsh/shutdown) plain_arguments "$@"; stops=yes ;;
    qm/shutdown|pct/shutdown|pvenode/stopall|umount/*) stops=yes ;;
    *) unknown "$name" ;;
    esac
}

judge_text() {
    commands=$(printf '%s\n' "$1" | simple_commands) || refuse "awk cannot read $where"
    while read -r command; do
        # shellcheck disable=SC2086 # its words; set -f is on
        judge_command $command
    done <<END
$commands
END
}

judge_script() {
    scripts=$((scripts + 1))
    [ "$scripts" -le 8 ] || unknown "more than 8 scripts"
    readable "$1"
    head -n 1 "$1" | grep -Eq '^#! ?/(usr/)?bin/(env )?(ba|da)?sh( |$)' ||
        unknown "${1##*/}, not a shell script"
    [ "$(wc -c <"$1")" -le 20000 ] || unknown "${1##*/}, a long script"
    set -- "$1" "$where"
    where=$1
    judge_text "$(cat "$1")"
    where=$2
}

# The shutdown hooks tell the UPS to cut its outlets if they find a flag file.
no_cut_at_the_end() {
    flag=$root$(setting POWERDOWNFLAG "$nut/upsmon.conf")
    fails=$(setting PWRFAILDIR "$apc/apcupsd.conf")
    for file in "$flag" "$root/etc/killpower" "$root${fails:-/etc/apcupsd}/powerfail"; do
        [ ! -f "$file" ] ||
            refuse "$file exists, so the UPS would cut its outlets; find out why, and remove it"
    done
    for file in "$nut/nut.conf" "$nut/ups.conf" "$nut/upsmon.conf" "$apc/apcupsd.conf"; do
        [ ! -e "$file" ] || readable "$file"
    done
    # With MODE=none, Debian's upsmon wrapper exits with 0, which the hook takes for a set flag.
    if [ "$(setting MODE "$nut/nut.conf")" = none ] && grep -qs '^[[:blank:]]*\[' "$nut/ups.conf"
    then
        refuse "nut.conf has MODE=none and ups.conf names a UPS, so every shutdown may cut its" \
            "outlets; set MODE in $nut/nut.conf"
    fi
    set +f
    set -- "$root"/usr/lib/systemd/system-shutdown/* "$root"/lib/systemd/system-shutdown/* \
        "$root"/etc/systemd/system/*.service
    set -f
    for file in "$@"; do
        [ -f "$file" ] || continue
        readable "$file"
        grep -Eq '^[^#]*(upsdrvctl.* shutdown|upscmd|upsrw|[ -]killpower)' "$file" || continue
        grep -Eq '^[^#]*(upsmon.* -K|-[ef] .*/(powerfail|killpower))' "$file" ||
            refuse "$file sends a command to the UPS without checking for the flag file"
    done
}

nobody_follows() {
    clients=$(bounded upsc -c "$1") || refuse "upsc -c $1 could not list the clients of this UPS"
    own=" $(bounded hostname -I) ::1 "
    for client in $clients; do
        client=${client#::ffff:}
        case $own in *" $client "*) continue ;; esac
        case $client in 127.*) continue ;; esac
        refuse "the node serves $1 to $client, which would shut down too; drill a secondary instead"
    done
}

read_nut() {
    program=upsmon where="SHUTDOWNCMD of $nut/upsmon.conf"
    readable "$nut/upsmon.conf"
    # A UPS with power value 0 is monitored, but does not feed this node.
    monitored=$(awk '$1 == "MONITOR" && $3 != "0" {
        gsub(/"/, "", $2); print (tolower($0) ~ /[ \t"](primary|master)"?[ \t\r]*(#.*)?$/) "/" $2 }' \
        "$nut/upsmon.conf")
    [ -n "$monitored" ] || refuse "$nut/upsmon.conf names no UPS that powers this node"
    for entry in $monitored; do
        ups=${entry#*/}
        case $ups in -*) refuse "$nut/upsmon.conf has a MONITOR line that cannot be parsed" ;; esac
        status=$(bounded upsc "$ups" ups.status) || refuse "upsc $ups gives no status"
        case " $status " in
        *" OB "*|*" LB "*|*" FSD "*|*" OFF "*) refuse "$ups says $status; wait until it is OL" ;;
        *" OL "*) ;;
        *) refuse "$ups says $status; wait until it is OL" ;;
        esac
        if [ "${entry%%/*}" = 1 ] || grep -qsF "[${ups%%@*}]" "$nut/ups.conf"; then
            nobody_follows "$ups"
        fi
    done
    # The last line counts. It has one word, or text in double quotes with backslash escapes.
    order=$(grep '^[[:blank:]]*SHUTDOWNCMD[[:blank:]]' "$nut/upsmon.conf" | tail -n 1 | sed -En '
        s/^[[:blank:]]*SHUTDOWNCMD[[:blank:]]+//
        s/^("(([^"\\#]|\\.)*)"|([^"\\#[:space:]]+))[[:space:]]*(#.*)?$/\2\4/p' |
        sed 's/\\\(.\)/\1/g')
    [ -n "$order" ] || refuse "$where is missing or cannot be parsed"
    judge_text "$order"
}

read_apcupsd() {
    program=apcupsd
    readable "$apc/apcupsd.conf"
    status=$(bounded apcaccess -p STATUS) || refuse "apcaccess gives no status"
    case $status in
    *ONBATT*|*LOWBATT*|*SHUTTING*) refuse "the UPS says $status; wait until it is ONLINE" ;;
    *ONLINE*) ;;
    *) refuse "the UPS says $status; wait until it is ONLINE" ;;
    esac
    case $(setting UPSTYPE "$apc/apcupsd.conf")/$(setting NETSERVER "$apc/apcupsd.conf") in
    net/*|*/off) ;;
    *) case $(setting NISIP "$apc/apcupsd.conf") in
        127.*) ;;
        *) refuse "apcupsd on this node serves the network (NISIP), so other machines may shut" \
            "down too; drill one of them instead" ;;
        esac ;;
    esac
    scriptdir=$(setting SCRIPTDIR "$apc/apcupsd.conf")
    scriptdir=$root${scriptdir:-/etc/apcupsd}
    where=$scriptdir/apccontrol
    readable "$where"
    shutdown=$(setting SHUTDOWN "$where" "$scriptdir/config")
    order=$(sed -n '/^[[:blank:]]*doshutdown)[[:blank:]]*$/,/;;/p' "$where" | sed "
        1d; s/;;.*//; s/\${\{0,1\}WALL}\{0,1\}/wall/g; s|\${\{0,1\}SHUTDOWN}\{0,1\}|$shutdown|g")
    [ -n "$order" ] || refuse "$where has no doshutdown section that can be parsed"
    # A user's doshutdown script runs first; if it exits with 99, the default action is skipped.
    if [ -x "$scriptdir/doshutdown" ]; then
        order="$scriptdir/doshutdown; [ \$? != 99 ] || exit 0$newline$order"
    fi
    judge_text "$order"
}

examine() {
    nut=$root/etc/nut apc=$root/etc/apcupsd scripts=0 ends=no stops=no
    [ -d "$nut" ] || nut=$root/etc/ups
    for folder in "$nut" "$apc"; do
        [ ! -d "$folder" ] || [ -x "$folder" ] || refuse "$folder cannot be read"
    done
    no_cut_at_the_end
    if bounded systemctl is-active --quiet nut-monitor.service; then
        read_nut
    elif bounded systemctl is-active --quiet apcupsd.service; then
        read_apcupsd
    else
        refuse "neither upsmon (nut-monitor.service) nor apcupsd is running on this node"
    fi
    [ "$stops/$ends" != yes/no ] || refuse "$where stops guests or services, but not the node"
    ! under_way || refuse "a shutdown is already scheduled or in progress"
}

under_way() {
    [ -e "$root/run/systemd/shutdown/scheduled" ] || bounded systemctl is-active --quiet $unit
}
alarm_is() { [ -w "$alarm" ] && [ "$(cat "$alarm")" = "$1" ]; }

main() {
    case $2 in
    ask) examine
        echo "program $program"
        if alarm_is ''; then echo "clock $(cat "${alarm%/*}/since_epoch")"; fi ;;
    start) examine
        if [ "$3" != 0 ] && alarm_is ''; then echo "$3" >"$alarm"; fi
        if alarm_is "$3"; then echo "alarm set"; fi
        # To systemd, $$ is a $.
        systemd-run --quiet --collect --unit=$unit \
            /bin/sh -c "$(printf '%s\n' "$order" | sed 's/\$/$$/g')" || return
        echo "started $program" ;;
    look) if under_way; then echo "under-way yes"; else echo "under-way no"; fi ;;
    clear) if alarm_is "$3"; then echo 0 >"$alarm"; fi
        if alarm_is "$3"; then echo "alarm set"; else echo "alarm cleared"; fi ;;
    esac
}
main "$@" </dev/null
