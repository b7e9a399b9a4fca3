# shellcheck shell=sh
# shellcheck disable=SC2086 # lists are split into words on purpose

#: early
# A diskless machine gets its name from its boot server (systemd.hostname= in systemd(1)). Volumes
# that are opened with the root file system are named on the command line; NixOS has them in its
# initrd.
read -r line </proc/cmdline
case " $line" in *' systemd.hostname='*)
    value=${line#*systemd.hostname=}; printf 'name %s\n' "${value%% *}" ;;
esac
case $line in *luks*|*crypt*) echo opens ;; *) [ ! -e /etc/NIXOS ] || echo opens ;; esac

#: rootless
# Rootless Docker has its socket here while its user's units run.
for socket in /run/user/*/docker.sock; do
    [ -S "$socket" ] || continue
    user=${socket#/run/user/} user=${user%/docker.sock} lingers=no
    while IFS=: read -r called hash number rest; do
        [ "$number" != "$user" ] || [ ! -e "/var/lib/systemd/linger/$called" ] || lingers=yes
    done </etc/passwd
    printf '%s %s\n' "$user" $lingers
done

#: iscsi
# Print each disk, its partitions, and the multipath, LVM or encrypted devices on top of them.
for session in /sys/class/iscsi_session/session*; do
    [ -r "$session/targetname" ] && read -r target <"$session/targetname" || continue
    startup=unknown
    for file in /etc/iscsi/nodes/"$target"/* /etc/iscsi/nodes/"$target"/*/* \
        /var/lib/iscsi/nodes/"$target"/* /var/lib/iscsi/nodes/"$target"/*/*; do
        [ -f "$file" ] || continue
        while read -r key is value || [ -n "$key" ]; do
            case $key in node.startup) startup=$value ;; esac
        done <"$file"
    done
    printf '%s %s' "$target" "$startup"
    waiting=''
    for disk in "$session"/device/target*/*/block/*; do
        [ ! -e "$disk" ] || waiting="$waiting ${disk##*/}"
    done
    while [ -n "$waiting" ]; do
        waiting=${waiting# } disk=${waiting%% *}
        waiting=${waiting#"$disk"} called=/dev/$disk disk=/sys/block/$disk
        [ ! -r "$disk/dm/name" ] || { read -r called <"$disk/dm/name"; called=/dev/mapper/$called; }
        printf ' %s' "$called"
        for held in "$disk"/holders/* "$disk"/*/holders/*; do
            [ ! -e "$held" ] || waiting="$waiting ${held##*/}"
        done
    done
    echo
done

#: by_hand
left=''
for scope in /sys/fs/cgroup/user.slice/user-*.slice/session-*.scope \
    /sys/fs/cgroup/systemd/user.slice/user-*.slice/session-*.scope; do
    session=${scope##*/session-}; session=/run/systemd/sessions/${session%.scope}
    [ -r "$session" ] || continue
    state='' service=''
    while IFS='=' read -r key value; do
        case $key in STATE) state=$value ;; SERVICE) service=$value ;; esac
    done <"$session"
    case $service/$state in *cron*|atd/*) ;; */closing)
        while read -r process; do left="$left $process"; done <"$scope/cgroup.procs" ;;
    esac
done
for unit in /run/systemd/transient/*.service; do
    for scope in /sys/fs/cgroup/system.slice /sys/fs/cgroup/systemd/system.slice; do
        scope=$scope/${unit##*/}/cgroup.procs
        [ ! -e "$scope" ] || while read -r process; do left="$left $process"; done <"$scope"
    done
done
if [ -n "$left" ]; then
    printf 'left%s\n' "$left"
    # ss names only the processes whose open files this user can list.
    for process in $left; do
        [ -r "/proc/$process/fd" ] || [ ! -e "/proc/$process" ] ||
            { echo "no permission to read /proc/$process/fd"; break; }
    done
    timeout -k 1 @SECONDS@ ss -H -l -t -n -p &&
    for file in /etc/crontab /etc/cron.d/* /var/spool/cron/* /var/spool/cron/crontabs/*; do
        [ -f "$file" ] || continue
        while read -r line || [ -n "$line" ]; do
            case $line in @reboot*) printf '%s\n' "$file"; break ;; esac
        done <"$file"
    done
fi

#: places
# The files that may be read at boot. systemd reads /etc/sysctl.conf only through a link in
# sysctl.d, which Debian 13 lacks (systemd-sysctl.service(8)). /etc/pve may hang.
places='' linked=no
for place in /etc/sysctl.d/*.conf /usr/lib/sysctl.d/*.conf; do
    [ ! "$place" -ef /etc/sysctl.conf ] || linked=yes
done
for place in /etc/* /run/sysctl.d/ /usr/lib/sysctl.d/ /usr/local/lib/sysctl.d/ /usr/local/bin/ \
    /usr/local/sbin/ /usr/lib/tuned/ /var/spool/cron/ /root/bin/ /root/*.sh /opt/*.sh; do
    case $linked$place in *' '*|no/etc/sysctl.conf|*/etc/pve) continue ;; esac
    [ ! -e "$place" ] || places="$places $place"
done

#: routing
# Container engines, hypervisors, firewalls and routing daemons enable forwarding themselves.
read -r on </proc/sys/net/ipv4/ip_forward; by=''
for maker in /run/docker.pid /run/containerd /run/crio /run/k3s /run/libvirt /run/lxc /run/incus \
    /run/podman /run/containers /run/firewalld /run/frr /run/waydroid /var/snap/lxd \
    /var/snap/multipass /var/lib/netbird /var/lib/cni /run/user/*/libpod; do
    [ ! -e "$maker" ] || by=$maker
done
if [ "$on" != 1 ]; then :; elif [ -n "$by" ]; then echo written; else
    @FIND_PLACES@
    timeout -k 1 @SECONDS@ grep -rqsIiE \
        -e '^[^#;]*(ip_forward|ipv4\S*forwarding|IPForward)\s*($|[^= ]|=\s*[^0nf ])' \
        -e '^[^#;]*(IPMasquerade|method=shared)' $places
    case $? in 0) echo written ;; 1) echo 'by hand' ;; *) echo 'no answer' ;; esac
fi
