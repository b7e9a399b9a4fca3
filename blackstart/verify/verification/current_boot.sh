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
timeout -k 1 5 systemctl is-system-running 2>/dev/null
:
