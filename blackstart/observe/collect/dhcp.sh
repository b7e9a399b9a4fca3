# shellcheck shell=sh

#: files
root=@ROOT@
show() {
    size=$(wc -c <"$1") || exit
    [ "$size" -le @MAX_BYTES@ ] || {
        echo "${1#"$root"} has $size bytes; the limit is @MAX_BYTES@" >&2; exit 1; }
    echo "=${1#"$root"}"
    # Other sections of AdGuard Home's configuration contain keys and passwords.
    case $1 in *.yaml)
        part=''
        while IFS= read -r line || [ -n "$line" ]; do
            case $line in dhcp:*) part=dhcp ;; [!\ ]*) part='' ;; esac
            if [ "$part" = dhcp ]; then printf '|%s\n' "$line"; else echo '|'; fi
        done <"$1"
        return ;;
    esac
    # Remove the keys of dhcpd.conf(5) and the passwords of Kea's databases.
    sed -E -e 's/(secret[[:space:]]+)[^;]*;/\1"";/' \
        -e 's/("(password|secret|token)"[[:space:]]*:[[:space:]]*)"[^"]*"/\1""/g' \
        -e 's/^/|/' "$1" || exit
    echo
}
for place in @PLACES@; do
    echo "<$place"
    if [ -d "$root$place" ]; then
        for file in "$root${place%/}"/*; do [ ! -f "$file" ] || show "$file"; done
    elif [ -e "$root$place" ]; then show "$root$place"; fi
done

#: first_server
# Each place is CONFIGURATION:FILE. Prints the file of the first server that is configured.
root=@ROOT@
for place in @PLACES@; do
    [ -e "$root${place%%:*}" ] || continue
    file=$root${place#*:}
    size=$(wc -c <"$file") || exit
    [ "$size" -le @MAX_BYTES@ ] || {
        echo "${place#*:} has $size bytes; the limit is @MAX_BYTES@" >&2; exit 1; }
    echo "${place#*:}"
    @PRINT@
    exit
done
echo 'found no dhcpd.conf of MAAS or isc-dhcp-server' >&2
exit 1
