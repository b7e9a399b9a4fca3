# shellcheck shell=sh

#: functions
# Prints the write locks of NFSv3 clients as MAJOR:MINOR:INODE. The kernel lists them under lockd.
nfs3_locks() {
    awk '$4 == "WRITE" {
        file = "/proc/" $5 "/comm"; program = ""; getline program <file; close(file)
        if (program == "lockd") print $6
    }' /proc/locks
}
# Prints each NFSv4 client with the files that it has open for writing.
nfs4_opens() {
    read -r release </proc/sys/kernel/osrelease
    for client in /proc/fs/nfsd/clients/*/; do
        info=$(cat "${client}info" 2>/dev/null) || continue
        # From Linux 6.9 to 6.10.7, reading the states of an NFSv4.0 client can crash the kernel
        # (CVE-2024-46682). Only its traffic is sampled there.
        case $release:$info in
        6.9.*'minor version: 0'* | 6.10.[0-7][!0-9]*'minor version: 0'*) echo skipped; continue ;;
        esac
        printf '%s\n' "$info"
        grep -s 'type: open, access: .w' "${client}states"
    done
    return 0
}

#: activity
sample() {
    echo sample
    ss -tin state established '( sport = :2049 or sport = :445 or sport = :139 )' || exit
    grep -s -e '^io ' -e '^th ' /proc/net/rpc/nfsd
    [ ! -e /proc/fs/nfsd/export_stats ] || sed 's/^/export /' /proc/fs/nfsd/export_stats
    nfs3_locks | sed 's/^/lock /'
}
sample
# Every reboot drill reads this, so a host without a file server does not wait.
if ss -tuan '( sport = :2049 or sport = :445 or sport = :139 )' | grep -q ':[0-9]'; then
    sleep @SAMPLE_S@
fi
sample

#: versions
sed 's/^/versions /' /proc/fs/nfsd/versions 2>/dev/null
grep -s '^proc[23] ' /proc/net/rpc/nfsd
listeners=$(ss -tlnp 'sport = :2049') || exit
case $listeners in *pid=*) echo user-space ;; esac

#: exports
[ ! -e /var/lib/nfs/etab ] || sed 's/^/export /' /var/lib/nfs/etab || exit
sed 's/^/mount /' /proc/self/mountinfo

#: paths
# The server reports files by inode. This search is best effort, because an export can be huge.
inodes=$({
    nfs3_locks
    if @WITH_OPENS@; then nfs4_opens | sed -n 's/.* superblock: "\([^"]*\)".*/\1/p'; fi
} | awk -F: '!listed[$3]++ && NR <= 100 { printf " -o -inum %s", $3 }')
[ -n "$inodes" ] && [ -e /var/lib/nfs/etab ] || exit 0
set --
while read -r path _; do
    case " $* " in *" $path "*) ;; *) set -- "$@" "$path" ;; esac
done </var/lib/nfs/etab
[ $# -gt 0 ] || exit 0
# shellcheck disable=SC2086 # a list of tests
timeout -k 1 @SEARCH_S@ find "$@" -xdev -maxdepth 5 \( ${inodes# -o} \) \
    -exec stat -c '%i %n' {} \; 2>/dev/null
exit 0

#: samba
# ksmbd, and Samba in a container, cannot list open files here. Only their traffic is sampled.
command -v smbstatus >/dev/null && grep -qsx smbd /proc/[0-9]*/comm || exit 0
if status=$(smbstatus --json 2>/dev/null); then
    case $status in '{'*) printf '%s\n' "$status"; exit ;; esac
fi
exec smbstatus
