# shellcheck shell=sh

#: packages
# One process for all of them; dpkg and apt hold fcntl locks only while they work.
stat -c '%i %n' /var/lib/dpkg/lock-frontend /var/lib/dpkg/lock \
    /var/lib/apt/lists/lock /var/cache/apt/archives/lock 2>/dev/null |
while read -r inode path; do
    while read -r line; do
        case $line in *":$inode "*) echo "$path"; break ;; esac
    done </proc/locks
done
[ -r /proc/locks ]

#: programs
# These programs are busy whenever they run; those that only wait for requests are excluded. Avoid
# the variable `name`, which the enclosing script uses (blackstart.drivers.sections).
for file in /proc/[0-9]*/comm; do
    read -r program 2>/dev/null <"$file" || continue
    case $program in apt|apt-get|aptitude|dpkg|dnf|yum|zypper|pacman|apk|vzdump|restic|borg|\
        duplicity|rclone|kopia|rsync|zfs|btrfs|e2fsck|fsck.ext4|xfs_repair) ;; *) continue ;; esac
    words=$(tr '\0' ' ' <"${file%comm}cmdline" 2>/dev/null) || continue
    case $words in
    ''|*--daemon*|*'rclone '[ms]*|*'kopia '[ms]*|*'restic mount'*|*'borg mount'*) continue ;;
    esac
    echo "$program"
done
:

#: btrfs
none=yes
while read -r source target fstype rest; do
    [ "$fstype" = btrfs ] || continue
    case " $seen " in *" $source "*) continue ;; esac
    seen="$seen $source" none=no
    btrfs @QUESTION@ "$target" || exit 1
done </proc/self/mounts
[ "$none" = no ] || echo absent

#: ceph
if [ -e /etc/ceph/ceph.conf ] || [ -e /etc/pve/ceph.conf ]; then ceph health; else echo absent; fi
