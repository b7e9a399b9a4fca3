# shellcheck shell=sh

#: units
# Print what each active automount unit mounts. A password can be in the options or before the
# server's name, and neither leaves the host.
[ -d /run/systemd/system ] || exit 0
set -f
units=$(systemctl show --property=Triggers --value '*.automount') || exit
[ -n "$units" ] || exit 0
# shellcheck disable=SC2086 # one word for each unit
systemctl show --property=What,Where,Type -- $units | while IFS= read -r line; do
    case $line in What=*//*@*) line=What=//${line##*@} ;; esac
    printf '%s\n' "$line"
done
