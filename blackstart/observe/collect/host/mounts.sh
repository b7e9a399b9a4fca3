# shellcheck shell=sh
# shellcheck disable=SC2030,SC2031 # `content` and `answers` run inside `each_mount`

#: crypt_keys
# This runs in its own shell, because a key on a dead mount must not hang the script. An initrd
# opens only the volumes below the root, /usr and swap (README.initramfs of cryptsetup,
# clevis-luks-unlockers(7)). systemd uses a TPM key in a volume's header even if crypttab does not
# mention it (systemd-cryptenroll(1)); initramfs-tools does not. The header is read as a file,
# because cryptsetup(8) may repair it. A Clevis binding begins with the type of its pin in base64: a
# server (Tang), the TPM, or shares of several pins.
[ -e /etc/crypttab ] || exit 0
read -r line </proc/cmdline
case " $line" in *' ip='*|*' rd.neednet=1'*) echo online ;; esac
while read -r volume device key rest || [ -n "$volume" ]; do
    case $volume$key in '#'*) ;; */*)
        if [ -e "$key" ]; then printf '%s\n' "$key"; else hidden "$key"; fi ;;
    esac
done </etc/crypttab
for key in /etc/cryptsetup-keys.d/*.key /usr/share/initramfs-tools/hooks/clevis \
    /usr/share/initramfs-tools/hooks/cryptroot /usr/lib/dracut/modules.d/*clevis; do
    [ ! -e "$key" ] || printf '%s\n' "$key"
done
tang=eyJhbGciOiJFQ0RILUVTIiwiY2xldmlzIjp7InBpbiI6InRhbmci
own=eyJhbGciOiJkaXIiLCJjbGV2aXMiOnsicGluIjoi
while read -r volume device key rest || [ -n "$volume" ]; do
    case $volume,$key in '#'*|,*) continue ;; *,|*,-|*,none) ;; *) continue ;; esac
    case $device in
    PARTUUID=*) device=/dev/disk/by-partuuid/${device#*=} ;;
    UUID=*) device=/dev/disk/by-uuid/${device#*=} ;;
    esac
    closed "$device"
    told=$(timeout -k 1 2 head -c 16384 "$device" 2>/dev/null |
        grep -aoE '"(systemd-tpm2"|tpm2-pin": *true|tokens": *[{][}])|'"$tang|${own}....")
    case $told in *-pin*) ;; *systemd-tpm2*) printf 'chip %s\n' "$volume" ;; esac
    case $told in
    *"$own"dHBt*) ;;
    *"$own"*) printf 'shares %s\n' "$volume" ;;
    *"$tang"*) printf 'tang %s\n' "$volume" ;;
    *tokens*) printf 'nothing %s\n' "$volume" ;;
    esac
done </etc/crypttab
below() {
    [ ! -r "/sys/class/block/$1/dm/name" ] || {
        read -r called <"/sys/class/block/$1/dm/name"; printf 'early %s\n' "$called"
    }
    for lower in "/sys/class/block/$1"/slaves/* "/sys/class/block/$1"/../slaves/*; do
        [ ! -e "$lower" ] || below "${lower##*/}"
    done
}
disk() { real=$(readlink -f "$1") && below "${real##*/}"; }
while read -r source target kind rest; do
    case $target in /|/usr) ;; *) continue ;; esac
    case $kind/$source in
    zfs/*)
        for part in $(zpool list -v -H -P -L "${source%%/*}"); do
            case $part in /dev/*) disk "$part" ;; esac
        done ;;
    btrfs/*)
        real=$(readlink -f "$source")
        for pool in /sys/fs/btrfs/*/devices; do
            [ -e "$pool/${real##*/}" ] || continue
            for part in "$pool"/*; do below "${part##*/}"; done
        done
        below "${real##*/}" ;;
    */dev/*) disk "$source" ;;
    esac
done </proc/self/mounts
while read -r source rest; do case $source in /dev/*) disk "$source" ;; esac; done </proc/swaps

#: mount_files
# Test the files named by options of mount.cifs(8), mount.ceph(8) and ssh_config(5); their content
# stays on the host. Also print the Proxmox VE storage that guests start from, and the real path of
# each entry that is not mounted at its written path: mount(8) and systemd follow links.
store() {
    case $path$content in /*images*|/*rootdir*|/*iso*|/*snippets*) printf 'store %s\n' "$path" ;;
    esac
    path='' content=''
}
path='' content=''
[ ! -r /etc/pve/storage.cfg ] || {
    while read -r key value || [ -n "$key" ]; do
        case $key in path) path=$value ;; content) content=:$value ;; '') store ;; esac
    done </etc/pve/storage.cfg
    store
}
[ -e /etc/fstab ] || exit 0
set -f
mounted=' '
while read -r source target rest; do mounted="$mounted$target "; done </proc/self/mounts
while read -r spec path kind options rest || [ -n "$spec" ]; do
    case $spec in '#'*) continue ;; esac
    case $mounted in *" ${path%/} "*) ;; *) case $path in /?*)
        { real=$(timeout -k 1 2 readlink -m "$(printf '%b' "$path")") &&
            printf 'real %s %s\n' "$path" "$real"; } & ;;
    esac ;; esac
    IFS=,
    for option in $options; do
        case $option in
        credentials=/*|cred=/*|secretfile=/*|IdentityFile=/*) file=${option#*=} ;;
        *) continue ;;
        esac
        if [ -e "$file" ]; then printf 'there %s\n' "$file"
        else hidden "$file" || printf 'gone %s\n' "$file"; fi
    done
    unset IFS
done </etc/fstab
wait

#: each_mount
# Examines every mounted file system in parallel, so that ten dead servers cost as much time as one.
# The command for each must have its own timeout. The path is never used as a pattern: expanding it
# would read the mount outside that timeout. %b undoes the octal escapes of proc_pid_mounts(5).
while read -r source target fstype rest; do
    # Skip the mounts of the kernel and of container engines. Types are excluded rather than
    # included, so that unknown ones (a new network file system) are examined. The root always
    # counts.
    [ "$target" = / ] ||
    case $fstype in autofs|binfmt_misc|bpf|cgroup|cgroup2|configfs|debugfs|devpts|devtmpfs|\
        efivarfs|fusectl|hugetlbfs|mqueue|nfsd|nsfs|overlay|proc|pstore|ramfs|rpc_pipefs|\
        securityfs|selinuxfs|squashfs|sysfs|tmpfs|tracefs) continue ;; esac
    case $target in @COMES_AND_GOES@) continue ;; esac
    {
        path=$target; case $path in *\\*) path=$(printf '%b' "$path") ;; esac
        @EXAMINE@
    } &
done </proc/self/mounts
wait

#: content
# Runs for each mount. %f would transfer the names of users' files; one dot is enough.
case $fstype in
@LOCAL@) found=$(timeout -k 1 @SECONDS@ find "$path" -mindepth 1 -maxdepth 1 \
    ! -name lost+found ! -name '@CANARY@*' -printf . -quit) || { [ -d "$path" ] && [ ! -r "$path" ] &&
    found=closed; } ;;
*) found=$(timeout -k 1 @SECONDS@ sh -c 'stat -f -- "$1" >/dev/null &&
    exec find "$1" -mindepth 1 -maxdepth 1 ! -name lost+found ! -name "@CANARY@*" \
    -printf . -quit' sh "$path" 2>&1) &&
    found=${found:+.} || { [ "${found%denied}" != "$found" ] && found=closed; } ;;
esac 2>/dev/null && said=${found:-nothing} || said=lost
printf '%s %s\n' "$said" "$target"

#: answers
# For each mount, a read that reaches the server: an NFS client serves a directory from its cache
# for up to acdirmax seconds (nfs(5)), but never statfs. A file is opened too, see open_in().
case $fstype in
@LOCAL@) timeout -k 1 @SECONDS@ ls -Ua -- "$path" ||
    { [ -d "$path" ] && [ ! -r "$path" ]; } ;;
*) timeout -k 1 @SECONDS@ sh -c 'stat -f -- "$1" && ls -Ua -- "$1" || exit
    @OPEN@' sh "$path" ;;
esac >/dev/null 2>&1 && answers=yes || answers=no
printf '%s %s %s %s\n' "$answers" "$fstype" "$source" "$target"
