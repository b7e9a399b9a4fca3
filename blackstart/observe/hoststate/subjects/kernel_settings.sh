# shellcheck shell=sh

#: sysctls
cd /proc/sys || exit
exec grep -sH '' @PATHS@

#: wireguard
# Only single fields: `wg show all dump` prints the private keys.
[ -O / ] || { echo 'unavailable listing them requires root'; exit 0; }
wg show all allowed-ips && wg show all public-key && wg show all listen-port || exit
# Only the start of each preshared key's digest leaves the host.
wg show all preshared-keys | while read -r interface peer key; do
    [ "$key" = '(none)' ] ||
        printf '%s\t%s\tpreshared\t%.8s\n' "$interface" "$peer" "$(printf %s "$key" | sha256sum)"
done
