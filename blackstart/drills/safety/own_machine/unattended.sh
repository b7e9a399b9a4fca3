# shellcheck shell=sh
#: path
# Prints why a path would be unavailable after a boot without a login.
path=@PATH@
while [ ! -e "$path" ]; do path=$(dirname "$path"); done
type=$(findmnt -fno FSTYPE -d backward -T "$path")
mount=$(stat -c %m "$path")
show() { systemctl show -p "$1" -- "$2" | cut -d= -f2-; }
unit=$(systemd-escape -p --suffix=mount "$mount")
logins=$(show ActiveEnterTimestampMonotonic systemd-user-sessions.service)
case $path/:$type in
*:ecryptfs | *:fuse.*crypt* | *:fuse.encfs) echo encrypted ;;
/tmp/* | *:tmpfs | *:ramfs) echo volatile ;;
*)
    if lsattr -d "$path" 2>/dev/null | cut -d' ' -f1 | grep -q E; then
        echo encrypted
    elif [ "$(show ActiveEnterTimestampMonotonic "$unit")" -gt "$logins" ] &&
        ! show WantedBy,RequiredBy,TriggeredBy "$unit" | grep -qE '\.(target|automount)'; then
        echo unmounted
    fi
    ;;
esac

#: passphrases
# Prints the volumes that the boot waits for, and that have no key file, TPM or token.
PATH=$PATH:/usr/sbin:/sbin
grep -sv '^[[:space:]]*#' /etc/crypttab | while read -r name device key options; do
    case ${key:-none}:$options in
    *noauto* | *nofail* | *tpm2-device* | *keyscript* | *fido2-device* | *pkcs11-uri*) ;;
    none:* | -:*)
        [ -e "/dev/mapper/$name" ] || continue
        cryptsetup luksDump "$(findfs "$device" || echo "$device")" 2>/dev/null |
            grep -qE 'systemd-tpm2|clevis' || echo "$name"
        ;;
    esac
done
