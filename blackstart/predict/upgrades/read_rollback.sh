# shellcheck shell=sh

#: menu
# Only the id of each entry leaves the host: a kernel command line may contain a password.
for tool in proxmox-boot-tool apt-get dnf yum; do
    ! command -v $tool >/dev/null || echo "tool $tool"
done
[ ! -s /etc/kernel/proxmox-boot-uuids ] || echo 'synced yes'
for file in /sys/firmware/efi/efivars/LoaderInfo-*; do
    [ -r "$file" ] || continue
    IFS= read -r named <"$file" || :
    case $named in *systemd-boot*) echo 'loader systemd-boot' ;; esac
done
for top in /boot /boot/efi /efi; do
    hidden $top/loader/entries || closed $top/loader/entries
    for file in "$top"/loader/entries/*.conf; do
        [ ! -r "$file" ] || while read -r key value || [ -n "$key" ]; do
            [ "$key" != version ] || printf 'entry %s %s\n' "$value" "${file##*/}"
        done <"$file"
    done
    for file in "$top"/EFI/Linux/*.efi; do
        [ ! -s "$file" ] || printf 'unified %s\n' "${file##*/}"
    done
done
for file in /boot/grub/grub.cfg /boot/grub2/grub.cfg; do
    hidden $file || closed $file || [ ! -s $file ] || {
        echo 'loader grub'
        while IFS= read -r line; do
            case $line in
            submenu*"menuentry_id_option '"*) kind=submenu ;;
            menuentry*"menuentry_id_option '"*) kind=top ;;
            *menuentry\ *"menuentry_id_option '"*) kind=nested ;;
            blscfg*|*[[:blank:]]blscfg) echo 'loader bls'; continue ;;
            *) continue ;;
            esac
            line=${line##*"menuentry_id_option '"}
            printf 'grub %s %s\n' "$kind" "${line%%"'"*}"
        done <$file
    }
done
:

#: root
source='' kind=''
while read -r device target type _; do
    [ "$target" != / ] || source=$device kind=$type
done </proc/self/mounts
printf 'root %s %s\n' "$kind" "$source"
case $kind:$source in
zfs:*)
    found=$(zfs list -H -t snapshot -o name -s creation -d 1 "$source") || exit
    [ -z "$found" ] || printf 'snapshot %s\n' "${found##*[[:space:]]}" ;;
btrfs:*)
    found=$(btrfs subvolume show /) || exit
    case $found in *'Snapshot(s):'*)
        found=${found#*'Snapshot(s):'}
        printf '%s\n' "${found%%Quota group:*}" | while read -r line; do
            [ -z "$line" ] || printf 'snapshot %s\n' "$line"
        done ;;
    esac ;;
*:/dev/mapper/*)
    command -v lvs >/dev/null || exit 0
    exec lvs --readonly --noheadings --separator '|' --units m --nosuffix -O lv_time \
        -o lv_dm_path,vg_name,lv_name,pool_lv,origin,vg_free ;;
esac
:
