# shellcheck shell=sh

#: maas_backends
# Prints the addresses of MAAS's regions and database. The files also have a password.
resolve() {
    tr -d "\"'" | while read -r name _; do
        case $name in
        '' | /*) ;;
        *[!0-9.]*) getent ahostsv4 "$name" | while read -r address _; do echo "$1 $address"; done ;;
        *) echo "$1 $name" ;;
        esac
    done
}
for file in /etc/maas/r*d.conf /var/snap/maas/current/r*d.conf; do
    [ -e "$file" ] || continue
    [ -r "$file" ] || { echo "$file: Permission denied" >&2; exit 1; }
    grep -E '^(maas_url:| *- )' "$file" | grep -oE '://[[:alnum:]._-]+' | cut -c 4- | resolve region
    grep '^database_host:' "$file" | cut -d: -f2- | resolve database
done
