# shellcheck shell=sh disable=SC2016,SC2154 # nested scripts; the plan file sets the variables
# Runs inside a twin, as root. Providers are held for as long as /etc/blackstart-races/hold exists.

#: remove
cd /etc/systemd/system || exit
rm -f /etc/blackstart-races/hold blackstart-hold*.service sysinit.target.wants/blackstart-hold*.service \
    ./*.service.d/blackstart-hold.conf /etc/network/if-pre-up.d/000-blackstart-hold

#: install
# PLAN CONTROLLER RUNC UNITS TIMED_UNITS; follows `remove`.
set -e
own=/etc/blackstart-races
mkdir -p $own/bin sysinit.target.wants
printf '%s\n' "$1" >$own/plan
printf '%s\n' "$2" >$own/controller
# shellcheck source=/dev/null
. $own/plan

# A unit that is only ordered before a provider leaves its sandbox and its timeouts alone.
gate() {
    printf '%s\n' '[Unit]' DefaultDependencies=no IgnoreOnIsolate=yes After=systemd-journald.service \
        "Before=$2" ConditionPathExists=$own/hold '[Service]' Type=oneshot RemainAfterExit=yes \
        TimeoutStartSec=infinity StandardOutput=journal SyslogIdentifier=blackstart-races \
        SyslogLevel=notice "ExecStart=/bin/sh $3" >"$1"
    ln -s "../$1" sysinit.target.wants/
}
override() {
    mkdir -p "$1.d"
    printf '[Service]\n%s\n' "$2" >"$1.d/blackstart-hold.conf"
}
gate blackstart-hold.service "$4" $own/controller
[ -z "$5" ] || gate blackstart-hold-consumers.service "$5" \
    '-c "until [ -e /run/blackstart-races/settled ]; do sleep 1; done"'

# ifupdown ignores the carrier, and its DHCP client would give up during the hold.
if [ -n "$nics" ] && [ -d /etc/network/if-pre-up.d ]; then
    printf '%s\n' '#!/bin/sh' 'case $IFACE in lo | --all) exit 0 ;; esac' \
        "while [ -e $own/hold ]; do sleep 1; done" >/etc/network/if-pre-up.d/000-blackstart-hold
    chmod +x /etc/network/if-pre-up.d/000-blackstart-hold
    override networking.service TimeoutStartSec=infinity
    override ifup@.service TimeoutStartSec=infinity
fi

if runc=$(command -v runc) && systemctl -q is-active docker.service; then
    if [ ! -x $own/bin/runc ]; then
        root=$(docker info --format '{{.DockerRootDir}}')
        printf '#!/bin/sh\nrunc="%s" root="%s"\n%s\n' "$runc" "$root" "$3" >$own/bin/runc
        chmod +x $own/bin/runc
    fi
    override containerd.service "Environment=PATH=$own/bin:$PATH"
    override docker.service "Environment=PATH=$own/bin:$PATH"
fi
: >$own/hold
sync

#: runc
# Defers `runc start ID`. Docker sees a running container whose program is slow to begin.
verb='' id=''
for word; do verb=$id id=$word; done
if [ "$verb" != start ] || [ ! -e /etc/blackstart-races/hold ]; then exec "$runc" "$@"; fi
# shellcheck source=/dev/null
. /etc/blackstart-races/plan
name=$(sed -n 's|.*"Name":"/\([^"]*\)".*|\1|p' "$root/containers/$id/config.v2.json" 2>/dev/null)
[ -n "$name" ] || exec "$runc" "$@"
start() {
    logger -t blackstart-races "started $name"
    touch "/run/blackstart-races/container-$name"
    exec "$runc" "$@"
}
case " $containers | $timed " in
*" $name "*"|"*)
    logger -t blackstart-races "held $name"
    (while [ -e /etc/blackstart-races/hold ]; do sleep 1; done; start "$@") </dev/null >/dev/null 2>&1 &
    ;;
*" $name "*)
    (until [ -e /run/blackstart-races/settled ]; do sleep 1; done; start "$@") </dev/null >/dev/null 2>&1 &
    ;;
*) start "$@" ;;
esac

#: controller
# shellcheck source=/dev/null
. /etc/blackstart-races/plan
mkdir -p /run/blackstart-races && cd /run/blackstart-races || exit

clock() {
    read -r now _ </proc/uptime
    now=${now%.*}
}

# Sets `jobs` to what remains of the boot. Later jobs, as of a restart loop, are no progress.
list_jobs() {
    all=$(systemctl list-jobs --no-legend --full) || return
    jobs='' is_incomplete='' highest=0
    while read -r id unit _ state; do
        case $id in '' | *[!0-9]*) continue ;; esac
        [ "$id" -le "$highest" ] || highest=$id
        case " $awaited " in
        *" $unit "*) [ "$state" = running ] || [ "$id" -gt "${last_job:-$id}" ] || is_incomplete=1 ;;
        esac
        [ "$id" -gt "${last_job:-$id}" ] || [ "$state" = running ] || jobs="$jobs $unit"
    done <<END
$all
END
    last_job=${last_job:-$highest}
    set -- container-*
    jobs="$jobs $*"
}

# Succeeds if most of one processor was in use since the previous call.
is_busy() {
    read -r _ user nice system _ </proc/stat
    used=$((user + nice + system - ${ticks:-0})) ticks=$((user + nice + system))
    span=$((now - ${measured:-0})) measured=$now
    [ $used -gt $((span * 80)) ]
}

# SECONDS PATIENCE: waits until nothing has started for SECONDS. While the processor is busy or an
# awaited unit has not started, it waits for up to PATIENCE. Both together mean a slow start.
settle() {
    clock
    began=$now changed=$now previous=''
    while [ $((now - began)) -lt "$limit" ]; do
        list_jobs
        clock
        [ "$jobs" = "$previous" ] || changed=$now previous=$jobs
        wanted=$1
        [ -z "$is_incomplete" ] || wanted=$2
        if is_busy; then
            wanted=$2
            [ -z "$is_incomplete" ] || changed=$now
        fi
        [ $((now - changed)) -le "$wanted" ] || return 0
        sleep "$poll"
    done
}

has_carrier() {
    for nic in $nics; do
        ! grep -qsx 1 "/sys/class/net/$nic/carrier" || return 0
    done
    return 1
}

if [ -n "$is_timed" ]; then
    settle $((delay / 4)) "$delay"
    : >settled
    patience=$delay
fi
settle "$delay" "$patience"
systemctl list-jobs --no-legend --full | awk '$4 == "running" { print "running", $2 }'
[ -z "$nics" ] || has_carrier || echo unplugged
echo released
# Without a network, only the serial port can tell blackstart to connect the NICs.
for port in /dev/ttyS0 /dev/ttyAMA0; do
    [ ! -c $port ] || timeout 5 sh -c 'echo "$1" >"$2"' sh "$signal" $port 2>/dev/null
done
[ -z "$nics" ] || sleep 3
rm /etc/blackstart-races/hold || { mount -o remount,rw / && rm /etc/blackstart-races/hold; }
sync /etc/blackstart-races

# If sshd has lost a race, nobody could log in to find that out.
for unit in ssh.service sshd.service; do
    systemctl -q is-failed $unit || continue
    (
        sleep "$delay"
        systemctl -q is-failed $unit || exit
        echo "rescued $unit"
        systemctl reset-failed $unit
        systemctl start $unit
    ) &
    break
done

#: await
# Prints "released" once the hold has ended, and the jobs that waited for it have had time to run.
for _ in 1 2 3 4 5 6 7 8 9 10; do
    if [ ! -e /etc/blackstart-races/hold ]; then
        timeout 20 systemctl is-system-running --wait >/dev/null
        echo released
        break
    fi
    sleep 2
done

#: marks
journalctl -b -q --no-pager -o short-monotonic -t blackstart-races

#: restart
# CONTAINER...: Docker may not start a container at boot that had stopped before.
timeout 60 docker start "$@" || :
