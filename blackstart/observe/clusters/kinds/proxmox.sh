# shellcheck shell=sh

#: proxmox_cluster
[ -r /etc/corosync/corosync.conf ] || exit 0
read -r line </proc/sys/kernel/hostname; echo "hostname $line"
read -r line _ </proc/uptime; echo "uptime $line"
date '+now %s'
sed 's/^/config /' /etc/corosync/corosync.conf; echo
device=$(sed -n 's/^[[:space:]]*host:[[:space:]]*//p' /etc/corosync/corosync.conf)
case $device in *[a-z]*) timeout -k 1 5 getent ahosts "$device" | sed 's/^/device /' ;; esac
[ -O / ] || echo 'login unprivileged'
grep -qsx corosync /proc/[0-9]*/comm || exit 0
echo 'daemon running'
corosync-quorumtool -s 2>/dev/null | sed 's/^/quorum /'
systemctl list-jobs --no-legend pve-guests.service 2>/dev/null | sed 's/^/job /'
corosync-cfgtool -s 2>/dev/null | sed 's/^/links /'
# /etc/pve is a FUSE mount, which hangs while its daemon does.
grep -sH . /etc/pve/ha/manager_status "/etc/pve/nodes/$(sed 's/\..*//' /proc/sys/kernel/hostname)/lrm_status" \
    /etc/pve/replication.cfg /var/lib/pve-manager/pve-replication-state.json | sed 's|^[^:]*/||; s/:/ /'
