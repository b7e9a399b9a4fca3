# shellcheck shell=sh
# The lease file has two lines: "BOOT_ID UPTIME TTL CONTROLLER TOKEN", and the holder's description.
# Each command is "load", at most one change, and "report". Starting a process is slow on an
# emulated host, so these parts use shell builtins wherever they can.

#: load
lease=/run/blackstart-lease halt=/run/blackstart-halt
me=@CONTROLLER@
umask 022
# Locking the directory needs no lock file, which would stay behind.
exec 9</run/.
flock 9 || exit
read -r this_boot </proc/sys/kernel/random/boot_id || exit
read -r now _ </proc/uptime || exit
now=${now%.*}
boot='' renewed='' ttl='' controller='' token='' holder=''
if [ -f "$lease" ]; then
    { read -r boot renewed ttl controller token; read -r holder; true; } <"$lease" || exit
fi
is_number() { case $1 in '' | *[!0-9]* | 0?* | ???????????*) return 1 ;; esac; }
is_held_by_other() {
    [ "$controller" != "$me" ] && [ "$boot" = "$this_boot" ] &&
        is_number "$renewed" && is_number "$ttl" &&
        [ "$renewed" -le "$now" ] && [ "$((now - renewed))" -le "$ttl" ]
}

#: acquire
if ! is_held_by_other; then
    if printf '%s\n' "$this_boot $now @TTL@ $me @TOKEN@" @HOLDER@ >"$lease"; then
        echo acquired
    else
        # A full /run leaves an empty file.
        rm -f "$lease" 2>/dev/null
    fi
fi

#: release
if [ "$token" = @TOKEN@ ]; then rm -f "$lease"; fi

#: remove_stale
is_held_by_other || rm -f "$lease"

#: halt
if is_held_by_other; then printf '%s\n' @REASON@ >"$halt"; fi

#: resume
if [ -f "$halt" ]; then rm -f "$halt" && echo resumed; fi

#: report
if is_held_by_other; then printf 'holder %s\n' "${holder:-another controller}"; fi
if [ -f "$halt" ]; then
    read -r reason <"$halt"
    printf 'halt %s\n' "${reason:-drills are halted}"
fi
for timer in @TIMERS@; do
    if [ -e "$timer" ]; then printf 'timer %s\n' "${timer##*/}"; fi
done
echo end
