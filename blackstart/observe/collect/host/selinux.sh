# shellcheck shell=sh

#: labels
# Arguments of a command stay on the host.
grep -qsiE '^SELINUX="?enforcing' /etc/selinux/config || exit 0
read -r line </proc/cmdline
case " $line " in *' enforcing=0 '*) exit 0 ;; esac
read -r enforcing </sys/fs/selinux/enforce
while read -r key booted; do [ "$key" != btime ] || break; done </proc/stat
set --
for file in /etc/systemd/system/*.service /etc/systemd/system/*.wants/*@?*.service \
    /etc/systemd/system/*.service.d /usr/local/lib/systemd/system/*.service; do
    name=${file##*/}
    case $name in *@.*) ;; *) [ ! -e "$file" ] || set -- "$@" "${name%.d}" ;; esac
done
[ $# -gt 0 ] || exit 0
shown=$(systemctl show -p Id,ExecStart,ExecStartPre -- "$@") || exit
set --
printf '%s\n\n' "$shown" | while read -r line; do
    case $line in
    Id=*) unit=${line#Id=} ;;
    *ignore_errors=yes*) ;;
    Exec*'{ path=/'*) line=${line#*path=}; set -- "$@" "${line%% ;*}" ;;
    '') for path in "$@"; do
            [ -e "$path" ] || { hidden "$path"; continue; }
            said=$(stat -L -c '%C %Z' -- "$path") || exit
            since=-; [ "$enforcing" != 1 ] || since=$((${said#* } - booted))
            printf '%s %s %s %s\n' "$unit" "${said% *}" $since "$path"
        done
        set -- ;;
    esac
done
