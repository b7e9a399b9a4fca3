# shellcheck shell=sh

#: boot
read -r boot </proc/sys/kernel/random/boot_id
read -r uptime _ </proc/uptime
# A container shares its host's uptime, so subtract the start of its first process.
ticks=$(sed 's/.*) //' /proc/1/stat 2>/dev/null | cut -d ' ' -f 20)
age=$((${uptime%.*} - ${ticks:-0} / 100))
[ "$age" -ge 0 ] || age=${uptime%.*}
echo "$boot"
echo "$age"
id -u
timeout 5 systemctl is-system-running 2>/dev/null
:

#: shutdown
# logind announces a shutdown. Without it, the targets are the first units that systemd stops.
journalctl -q -b -1 -n 1 -o json --output-fields=_PID 2>/dev/null
journalctl -q --since=@@SINCE@ -o json --output-fields=MESSAGE_ID,UNIT \
    MESSAGE_ID=@SHUTDOWN@ + _PID=1 MESSAGE_ID=@STOPPED@ UNIT=multi-user.target 2>/dev/null
:

#: units
journalctl -q --since=@@SINCE@ -n 2000 -o json --output-fields=MESSAGE_ID,UNIT \
    _PID=1 @MATCHES@ 2>/dev/null
:

#: containers
# Asking a stopped daemon would start it through its socket.
systemctl -q is-active docker.service || exit 0
docker container inspect -f \
    '{{.Name}} {{.State.Status}} {{.State.OOMKilled}} {{.State.ExitCode}} {{.State.FinishedAt}}' \
    -- @NAMES@ 2>/dev/null
:
