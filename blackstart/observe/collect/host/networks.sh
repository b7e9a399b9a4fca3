# shellcheck shell=sh

#: netplan
# netplan's files contain keys, and often only root may read them. From each line, only the names
# for which a file was generated are printed.
generated=''
for file in /run/systemd/network/10-netplan-* /run/NetworkManager/system-connections/netplan-*; do
    [ ! -e "$file" ] || generated="$generated /${file##*netplan-}"
done
[ -z "$generated" ] ||
for file in /etc/netplan/*.yaml /usr/lib/netplan/*.yaml /run/netplan/*.yaml; do
    [ -f "$file" ] || continue
    printf 'file %s\n' "$file"
    [ -r "$file" ] || { echo '1:?|'; continue; }
    row=0; set -f
    while [ "$row" -lt 3000 ] && { IFS= read -r line || [ -n "$line" ]; }; do
        row=$((row + 1)) kept='' IFS=" 	:,{}[]\"'"
        for word in ${line%%#*}; do
            case "$generated /?." in *" /$word"[.-]*) kept="$kept $word" ;; esac
        done
        unset IFS
        printf '%s:%s|\n' "$row" "$kept"
    done <"$file"
    set +f
done
