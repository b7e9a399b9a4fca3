# shellcheck shell=sh

#: dpkg
# Both logs have the host's local time.
since=$(date -d @@SINCE@ '+%F %T') || exit
cat /var/log/dpkg.log.1 /var/log/dpkg.log 2>/dev/null |
    awk -v since="$since" '$1 " " $2 >= since && $3 ~ /^(startup|remove|install)$/ { print $3, $4, $5 }'

#: apt
since=$(date -d @@SINCE@ '+%F %T') || exit
{ gzip -dc /var/log/apt/history.log.1.gz; cat /var/log/apt/history.log; } 2>/dev/null |
    awk -v since="$since" '
        $1 == "Start-Date:" { is_recent = $2 " " $3 >= since }
        is_recent && /^(Start-Date|Commandline|Remove|Purge):/'

#: protocols
getent services @PORTS@
:

#: installed
for unit in @UNITS@; do
    for directory in /etc /usr/lib /lib; do
        [ ! -f "$directory/systemd/system/$unit" ] || echo "$unit"
    done
done
