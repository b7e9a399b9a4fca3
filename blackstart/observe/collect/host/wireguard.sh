# shellcheck shell=sh

#: saved_peers
# These files contain private keys, so only the matching part of a few kinds of line is printed.
interfaces=$(wg show interfaces) || exit
[ -n "$interfaces" ] || exit 0
[ -O / ] || { echo 'no permission to read the WireGuard peers'; exit 0; }
public='\[(WireGuard)?Peer\]|\[wireguard-peer\..{8}|PublicKey(File)?\s*=\s*\S{8}'
public="$public|Allowed-?IPs\s*=[0-9a-f.:/,;[:blank:]]*|SaveConfig\s*=\s*true"
for name in $interfaces; do
    for file in "/etc/wireguard/$name.conf" /etc/systemd/network/*.netdev /run/systemd/network/*.netdev \
        /etc/NetworkManager/system-connections/* /run/NetworkManager/system-connections/netplan-*; do
        [ -f "$file" ] || continue
        case $file in */wireguard/*) ;; *)
            grep -qE "^\s*(Name|interface-name)\s*=\s*$name\s*\$" "$file" || continue ;;
        esac
        printf 'file %s %s\n' "$name" "$file"
        grep -hsoiE "^\s*($public)" "$file" "$file.d"/*.conf
    done
done
grep -rlsIE '^[^#]*wg +(addconf|set .*allowed-ips)' /etc/crontab /etc/cron.d /etc/cron.hourly \
    /var/spool/cron /usr/local/bin /usr/local/sbin | while IFS= read -r file; do
    printf 'script %s\n' "$file"
done
