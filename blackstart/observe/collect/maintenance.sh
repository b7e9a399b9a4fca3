# shellcheck shell=sh
# shellcheck disable=SC2015 # any failed test skips the process

#: packages
# One process for all of them; dpkg, apt and rpm hold write locks only while they work. A query of
# rpm may hold a read lock. One of its two directories may be a link to the other.
stat -c '%i %n' /var/lib/dpkg/lock-frontend /var/lib/dpkg/lock \
    /var/lib/apt/lists/lock /var/cache/apt/archives/lock \
    /var/lib/rpm/.rpm.lock /usr/lib/sysimage/rpm/.rpm.lock 2>/dev/null |
while read -r inode path; do
    [ "$inode" != "${previous-}" ] || continue
    previous=$inode
    while read -r line; do
        case $line in *" WRITE "*":$inode "*) echo "$path"; break ;; esac
    done </proc/locks
done
[ -r /proc/locks ]

#: programs
# These programs are busy whenever they run; those that only wait for requests are excluded. Avoid
# the variable `name`, which the enclosing script uses (blackstart.drivers.sections).
for file in /proc/[0-9]*/comm; do
    read -r program 2>/dev/null <"$file" || continue
    case $program in
    apt|apt-get|aptitude|dpkg|dnf|yum|zypper|pacman|apk|zfs|btrfs|e2fsck|fsck.ext4|xfs_repair) ;;
    vzdump|qmrestore|proxmox-backup-|restic|rustic|borg|borgmatic|duplicity|duplicacy|kopia) ;;
    rclone|rsync|rsnapshot|rdiff-backup|btrbk|syncoid|pg_dump|pg_dumpall|pg_basebackup) ;;
    mysqldump|mariadb-dump|mariabackup|mariadb-backup|xtrabackup|mongodump) ;;
    *) continue ;;
    esac
    words=$(tr '\0' ' ' <"${file%comm}cmdline" 2>/dev/null) && [ -n "$words" ] || continue
    case $program:$words in
    # The kernel truncates the name, so the client shares it with the server's daemons.
    proxmox-backup-:*'proxmox-backup-client '*) program=proxmox-backup-client ;;
    proxmox-backup-:*) continue ;;
    rsync:*' --server '*) ;;
    rsync:*' --daemon '*)
        # The daemon forks for each transfer.
        read -r _ _ _ parent _ 2>/dev/null <"${file%comm}stat" &&
            read -r parent 2>/dev/null <"/proc/$parent/comm" && [ "$parent" = rsync ] || continue ;;
    esac
    # Options may precede the subcommand, so the first argument that names one decides.
    words="$words "
    while [ -n "$words" ]; do
        case $program:${words%% *} in
        rclone:mount|rclone:cmount|rclone:nfsmount|rclone:serve|rclone:rcd|kopia:mount|kopia:server|\
            restic:mount|rustic:mount|rustic:webdav|borg:mount|borgmatic:mount|\
            proxmox-backup-client:mount|proxmox-backup-client:map) continue 2 ;;
        *:backup|*:restore|*:create|*:snapshot|*:sync|*:bisync|*:copy|*:move) break ;;
        esac
        words=${words#* }
    done
    echo "$program"
done
:

#: snaps
# A query would start an idle snapd through its socket.
systemctl is-active --quiet snapd.service || exit 0
changes=$(LC_ALL=C snap changes --abs-time 2>&1) || case $changes in
    *'no changes found'*) ;;
    *) echo "$changes" >&2; exit 1 ;;
esac
printf '%s\n' "$changes"

#: inhibitors
# logind keeps a file for each lock. A query would start it if it is not running.
[ -n "$(ls /run/systemd/inhibit 2>/dev/null)" ] || exit 0
systemctl is-active --quiet systemd-logind.service || exit 0
busctl call org.freedesktop.login1 /org/freedesktop/login1 org.freedesktop.login1.Manager \
    ListInhibitors

#: btrfs
none=yes
while read -r source target fstype rest; do
    [ "$fstype" = btrfs ] || continue
    case " $seen " in *" $source "*) continue ;; esac
    seen="$seen $source" none=no
    btrfs @QUESTION@ "$target" || exit 1
done </proc/self/mounts
[ "$none" = no ] || echo absent

#: peers
# Prints the peer and the program of each connection. ssh only carries the data of its parent.
ss -H -t -n -p | while read -r _ _ _ _ peer users; do
    pid=${users#*pid=}; pid=${pid%%,*}
    read -r program 2>/dev/null <"/proc/$pid/comm" || continue
    if [ "$program" = ssh ]; then
        read -r _ _ _ pid _ 2>/dev/null <"/proc/$pid/stat" &&
            read -r program 2>/dev/null <"/proc/$pid/comm" || continue
    fi
    echo "${peer%:*} $program"
done
