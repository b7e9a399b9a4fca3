# shellcheck shell=sh

#: sysctls
cd /proc/sys || exit
exec grep -sH '' @PATHS@

#: wireguard
# Only single fields: `wg show all dump` prints the private keys.
[ -O / ] || { echo 'unavailable listing them requires root'; exit 0; }
wg show all allowed-ips && wg show all public-key && exec wg show all listen-port
