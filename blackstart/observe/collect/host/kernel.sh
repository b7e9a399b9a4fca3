# shellcheck shell=sh

#: kernels
# Arch Linux names a kernel's files after its package, and records that name beside the modules.
# Alpine names them by flavour, and records the release of each. Kernels of a board's firmware, of
# ostree and of systemd-boot (Boot Loader Specification) have no release in their names. On NixOS,
# GRUB may read them from the system profile. Genkernel put its own name before the release.
#
# If the running kernel has no initrd file, the x86 boot protocol shows the size of what it was
# given (ramdisk_size in the kernel's Documentation/arch/x86/boot.rst); microcode updates come that
# way too. Boards without UEFI name the initrd in their device tree: DietPi starts a Raspberry Pi
# without one.
release() {
    alpine=/usr/share/kernel/$2/kernel.release
    [ ! -r "$alpine" ] || { read -r base <"$alpine" && set -- "$1" "$base"; }
    for base in /lib/modules/*/pkgbase; do
        package=''
        [ ! -r "$base" ] || read -r package <"$base" || :
        [ "$package" != "$2" ] || { base=${base#/lib/modules/}; set -- "$1" "${base%/pkgbase}"; }
    done
    case $2 in genkernel-*-*) base=${2#genkernel-} && set -- "$1" "${base#*-}" ;; esac
    [ "$1 $2" != "initrd $release" ] || given=yes
    printf '%s %s\npath %s %s %s\n' "$1" "$2" "$1" "$2" "$path"
}
given=no
read -r release </proc/sys/kernel/osrelease; printf 'running %s\n' "$release"
# A boot menu offers an empty image like any other.
for path in /boot/vmlinuz-* /boot/vmlinux-* /boot/kernel-*; do
    [ -f "$path" ] || continue
    file=${path#/boot/vmlinu?-}
    release image "${file#/boot/kernel-}"
done
for file in /boot/kernel*.img /boot/firmware/kernel*.img /boot/ostree/*/vmlinuz-* \
    /boot/*/*/linux /boot/efi/*/*/linux /efi/*/*/linux /boot/*/*/linux-* /boot/efi/*/*/linux-* \
    /efi/*/*/linux-* /boot/EFI/Linux/*.efi /boot/efi/EFI/Linux/*.efi /efi/EFI/Linux/*.efi \
    /boot/flatcar/vmlinuz-* /boot/EFI/nixos/* /boot/kernels/* /boot/nixos/* \
    /nix/var/nix/profiles/system/kernel; do
    [ ! -s "$file" ] || printf 'firmware %s\n' "$file"
done
for path in /boot/initrd.img-* /boot/initrd-* /boot/initramfs-*; do
    [ -s "$path" ] || continue
    file=${path#/boot/initrd.img-} file=${file#/boot/initrd-} file=${file#/boot/initramfs-}
    release initrd "${file%.img}"
done
[ ! -r /boot/grub2/grubenv ] || while read -r line; do
    case $line in saved_entry=?*) printf 'saved %s\n' "${line#*=}" ;; esac
done </boot/grub2/grubenv
[ ! -r /boot/grub/grub.cfg ] || {
    saved='' next='' wanted='' top=-1 below=-1
    [ ! -r /boot/grub/grubenv ] || while read -r line; do
        case $line in saved_entry=*) saved=${line#*=} ;; next_entry=*) next=${line#*=} ;; esac
    done </boot/grub/grubenv
    while IFS= read -r line; do
        case $line in
        *'default="${next_entry}"'*) ;;
        *'default="${saved_entry}"'*) wanted=$saved ;;
        *'set default="'*) wanted=${line#*'default="'}; wanted=${wanted%%'"'*} ;;
        menuentry*|submenu*) top=$((top + 1)) below=-1 ;;
        [[:blank:]]*'menuentry '*)
            below=$((below + 1))
            [ "${next:-$wanted}" != "$top>$below" ] || printf 'saved %s\n' "$line" ;;
        esac
    done </boot/grub/grub.cfg
    printf 'saved %s\n' "${next:-$wanted}"
}
for file in /lib/modules/*/modules.dep; do
    file=${file#/lib/modules/}
    [ "$file" = '*/modules.dep' ] || printf 'modules %s\n' "${file%/modules.dep}"
done
[ $given = yes ] || [ ! -r /sys/kernel/boot_params/data ] || {
    size=$(od -An -tu4 -j540 -N4 /sys/kernel/boot_params/data) && printf 'given %s\n' "$size"
    for file in /boot/*-uc.img /boot/*-ucode.img /boot/early_ucode.cpio /boot/microcode.cpio; do
        [ ! -s "$file" ] || stat -L -c 'microcode %s' "$file"
    done
}
tree=/proc/device-tree/chosen
[ $given = yes ] || [ ! -d $tree ] || [ -e /sys/firmware/efi ] || [ -e $tree/linux,initrd-start ] ||
    echo 'given 0'
:

#: loader
# With systemd-boot, GRUB is often installed too, but not used.
for file in /sys/firmware/efi/efivars/LoaderInfo-*; do
    [ -e "$file" ] || continue
    named=''
    IFS= read -r named <"$file" || [ -n "$named" ] || { echo unreadable; continue; }
    printf 'named %s\n' "$named"
done
for file in /boot/grub /boot/grub2 /usr/sbin/grub-install /usr/sbin/grub2-install; do
    [ ! -e "$file" ] || printf 'grub %s\n' "$file"
done
:

#: menus
# Older Fedora-like systems keep the whole menu beside the loader; elsewhere a stub points to it.
set --
for file in /boot/grub/grub.cfg /boot/grub2/grub.cfg /boot/efi/EFI/*/grub.cfg; do
    [ ! -f "$file" ] || set -- "$@" "$file"
done
[ $# -gt 0 ] || exit 0
grep -HnE -e '^([^#]*[[:space:];])?(timeout|superusers)=' -e '^[[:space:]]*blscfg' -- "$@" ||
    [ $? -eq 1 ] || exit 2
# Of the menu entries, only the parts that may stop a boot leave the host.
exec grep -HnoE -e '^[[:space:]]*menuentry ' -e '--unrestricted' \
    -e '^[[:space:]]*linux(16|efi)?[[:space:]]' -e '[[:space:]](single|emergency|rescue)$' \
    -e '[[:space:]]((single|emergency|rescue)[[:space:]]|systemd\.unit=(rescue|emergency)\.target)' \
    -- "$@"

#: boot_pool
# grub-probe reads file systems with GRUB's own code, which supports fewer features of ZFS. It runs
# only where the kernels are on ZFS and proxmox-boot-tool does not copy them elsewhere.
#
# GRUB before 2.12 also fails once the pool's top dataset has had a snapshot under OpenZFS 2.2 or a
# snapshot_limit. It then takes the dataset's directory for a dataset, whose compression is "inherit".
on=none at=''
while read -r source target kind rest; do
    case $target in
    /) [ "$at" = /boot ] || { at=/ on=$kind pool=${source%%/*}; } ;;
    /boot) at=/boot on=$kind pool=${source%%/*} ;;
    esac
done </proc/self/mounts
[ "$on" = zfs ] && [ ! -s @PARTITIONS@ ] && { [ -e /boot/grub ] || [ -e /boot/grub2 ]; } ||
    { echo none; exit 0; }
if command -v grub-probe >/dev/null; then
    packaged=$(grub-probe --version); said=$(grub-probe --target=fs "$at" 2>&1)
else packaged=$(grub2-probe --version 2>/dev/null); said=$(grub2-probe --target=fs "$at" 2>&1); fi
status=$? packaged=${packaged##* }
is_old() { case $1 in 1.*|2.0*|2.11*|2.12[~-]rc*) ;; *) return 1 ;; esac; }
was_snapshotted() {
    [ "$(zpool get -H -o value feature@extensible_dataset "$pool" 2>/dev/null)" = active ] &&
        zfs get -Hp -o value snapshots_changed "$pool" 2>/dev/null | grep -q '^[1-9]'
}
# The next boot runs what grub-install last wrote, which may be older or newer than grub-probe.
platform=i386-pc
[ ! -e /sys/firmware/efi ] || platform='*-efi'
# shellcheck disable=SC2086 # a pattern
installed=$(grep -hs '^grub_package_version=' /boot/grub/$platform/modinfo.sh \
    /boot/grub2/$platform/modinfo.sh | cut -d'"' -f2 | sort -ruV | head -n 1)
installed=${installed:-$packaged}
if [ $status = 0 ]; then
    # An old grub-probe that reads the pool has the fix from its distribution.
    if is_old "$installed" && ! is_old "$packaged" && was_snapshotted; then echo 'too old'
    else echo read; fi
    exit 0
fi
case $said in
*'algorithm inherit not supported'*)
    if [ "$installed" = "$packaged" ] || is_old "$installed"; then echo 'too old'; else echo read; fi ;;
*'unknown filesystem'*) echo 'not read' ;;
*) printf '%s\n' "$said" >&2; exit 1 ;;
esac
