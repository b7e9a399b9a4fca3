# shellcheck shell=sh
# shellcheck disable=SC2086 # lists are split into words on purpose
# shellcheck disable=SC2154 # unit_settings.sh sets the variables

#: recent_logins
# Prints USER CLIENT ADDRESS PORT METHOD for each user's last login since sshd loaded its settings.
# If there was none, and they were edited since, it takes the last one before that.
edited=$(stat -c %Y /etc/ssh/sshd_config /etc/ssh/sshd_config.d/* 2>/dev/null | sort -n | tail -n 1)
journalctl -b -q -o short-unix -n 20000 _UID=0 -t sshd -t sshd-session 2>/dev/null | awk -v edited="$edited" '
{ at = $1; sub(/^[^ ]+ [^ ]+ [^ ]+ /, "") }
/^Server listening on / { if (!is_listing) { port = $6 + 0; loaded = at; split("", last) }; is_listing = 1; next }
{ is_listing = 0 }
/^Accepted [a-z\/-]+ for [A-Za-z0-9_][A-Za-z0-9_.@-]* from [0-9a-f.:]+ / && port {
    last[$4] = latest = $4 " " $6 " " port " " $2
}
END {
    for (user in last) if (count++ < 5) print last[user]
    if (!count && latest && edited > loaded) print latest
}
' | sort -u | while read -r user client port method; do
    address=$(ip route get "$client" 2>/dev/null | sed -n 's/.* src \([^ ]*\).*/\1/p')
    [ -z "$address" ] || echo "$user $client $address $port $method"
done

#: server
# Finds the sshd that serves this login. When blackstart runs on the host itself, it has no login of
# its own, and takes those of the host's users.
server='' process=$$
while [ -n "${SSH_CONNECTION:-}" ] && [ "$process" -gt 1 ]; do
    [ -r "/proc/$process/status" ] || { echo unprivileged; exit 0; }
    while read -r key value; do
        case $key in Name:) name=$value ;; PPid:) parent=$value; break ;; esac
    done <"/proc/$process/status"
    case $name in
    sshd*) server=$process ;;
    python*|pytest|blackstart) [ -n "$server" ] || break ;;
    esac
    process=$parent
done
if [ -n "$server" ]; then
    set -- $SSH_CONNECTION; logins="${SUDO_USER:-root} $1 $3 $4 publickey"
else
    server=$(systemctl show --value -p MainPID ssh.service sshd.service | grep -m 1 '^[1-9]') || exit 0
    logins=$(
        @LOGINS@
    )
    [ -n "$logins" ] || exit 0
fi
# Only its own unit is needed. An sshd that a socket starts has moved into the login's session.
units='*.service'
[ ! -r "/proc/$server/cgroup" ] || while read -r line; do
    case $line in 0::/system.slice/ssh.service|0::/system.slice/sshd.service) units=${line##*/} ;; esac
done <"/proc/$server/cgroup"

#: login
effective() {
    config=$("$program" "$@" -T -C "user=$login,host=$client_name,addr=$client,laddr=$address,lport=$port" 2>&1) ||
        return
    # Since OpenSSH 10.4, the keywords are in mixed case.
    config=$(printf '%s\n' "$config" | awk '{ print tolower($1) substr($0, length($1) + 1) }')
}
# With StrictModes, only the user and root may be able to change the file or a directory above it,
# up to the home directory (sshd(8), "FILES"). Debian also allows the user's own group.
unsafe() {
    place=$(readlink -f "$1")
    while [ -n "$place" ]; do
        case $(stat -c '%A %u %G' "$place") in
        ????????w*) return 0 ;;
        *" 0 $login"|*" $number $login"|?????-*' 0 '*|?????-*" $number "*) ;;
        *) return 0 ;;
        esac
        [ ! "$place" -ef "$login_home" ] || break
        place=${place%/*}
    done
    return 1
}
key_file() {
    rest=$1 file=''
    while :; do
        file=$file${rest%%%*}
        case $rest in *%?*) rest=${rest#*%} ;; *) break ;; esac
        case $rest in h*) file=$file$login_home ;; u*) file=$file$login ;; U*) file=$file$number ;; *) file=$file% ;; esac
        rest=${rest#?}
    done
    case $file in /*) ;; *) file=$login_home/${file#'~/'} ;; esac
    case $file in *[*?]*) echo "keys usable $file"; return ;; esac
    if [ ! -s "$file" ]; then echo "keys missing $file"
    elif ! may -r "$file"; then echo "keys unreadable $file"
    elif unsafe "$file"; then echo "keys unsafe $file"
    else echo "keys usable $file"; fi
}
examine() {
    [ "$pid" = "$server" ] && [ "${1##*/}" = sshd ] && ! has unresolved || return
    [ "$own_uid" = 0 ] || { echo unprivileged; return; }
    program=$1; shift
    for row in $logins; do
        IFS=' '; choose_login $row; IFS=$nl
        examine_login "$@" || return
    done
}
choose_login() { login=$1 client=$2 address=$3 port=$4 method=$5; }
examine_login() {
    client_name=$client
    effective "$@" || {
        if "$program" "$@" -t >/dev/null 2>&1; then echo 'unknown -T fails, although -t accepts the configuration'
        else echo invalid; fi
        return 1
    }
    case $config in *'usedns yes'*)
        for line in $(getent hosts "$client" | tr -s ' ' | cut -d ' ' -f 2); do client_name=$line; done
        effective "$@" ;;
    esac
    for key in authorizedkeysfile permitrootlogin pubkeyauthentication passwordauthentication strictmodes; do
        case $nl$config in *"$nl$key "*) ;; *) echo "unknown -T printed no $key"; return 1 ;; esac
    done
    echo "login $login $client $client_name $address $port"
    [ "$method" = publickey ] || echo password
    IFS=' '
    for line in $(id -G "$login"); do look_up group "$line" && echo "group ${entry%%:*}"; done
    IFS=$nl
    case $(getent shadow "$login") in "$login:!"*) echo locked ;; esac
    # A socket unit decides where sshd listens, unless Ubuntu's generator derives it from sshd_config.
    if systemctl is-active --quiet ssh.socket sshd.socket; then
        [ -e /usr/lib/systemd/system-generators/sshd-socket-generator ] &&
            [ ! -e /etc/systemd/system/ssh.socket ] && [ ! -e /etc/systemd/system/ssh.socket.d ] &&
            [ ! -e /etc/systemd/system-generators/sshd-socket-generator ] || echo socket
    fi
    group='' supplementary=''; become "$login"
    number=${uid:-0} login_home=$(getent passwd "$login" | cut -d : -f 6)
    for line in $config; do
        case $line in
        'forcecommand internal-sftp'*) echo 'config forcecommand internal-sftp' ;;
        'authorizedkeysfile '*) IFS=' '; for word in ${line#* }; do IFS=$nl; key_file "$word"; done ;;
        'authorizedkeyscommand none'|'trustedusercakeys none') ;;
        'authorizedkeyscommand '*|'trustedusercakeys '*) echo "keys usable ${line%% *}" ;;
        *) case ${line%% *} in
            listenaddress|permitrootlogin|allowusers|denyusers|allowgroups|denygroups|usepam|strictmodes|\
            passwordauthentication|kbdinteractiveauthentication|\
            pubkeyauthentication|authenticationmethods|chrootdirectory|maxsessions|refuseconnection)
                printf 'config %s\n' "$line" ;;
            esac ;;
        esac
    done
}
