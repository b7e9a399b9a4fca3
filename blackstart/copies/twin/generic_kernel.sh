# shellcheck shell=sh
# The init of a twin with a generic kernel. /settings defines the variables.
# shellcheck disable=SC2154,SC1091
/busybox mount -t devtmpfs dev /dev
exec </dev/console >/dev/console 2>&1
/busybox mount -t proc proc /proc
/busybox mount -t tmpfs -o mode=755,nosuid,nodev tmpfs /run
. /settings
for module in /early/*.ko; do /busybox insmod "$module"; done

# Rename in two steps, because one NIC may need the name that another has now.
number=0
for name in $nics; do
    /busybox ip link set "eth$number" name "twin$number"
    number=$((number + 1))
done
number=0
for name in $nics; do
    /busybox ip link set "twin$number" name "$name"
    number=$((number + 1))
done
/busybox mkdir -p /run/udev/rules.d
/busybox cp /disks.rules /run/udev/rules.d/60-twin-disks.rules

if ! /busybox mount -t "$type" -o "$options" "$device" /target; then
    echo "cannot mount $device as $type"
    echo '(initramfs)'
    exec /busybox sleep 86400
fi
# The host's services load modules, for Docker or a firewall, and need those of this kernel.
/busybox mount -t tmpfs -o mode=755 modules /target/lib/modules &&
    /busybox cp -a /modules/. /target/lib/modules
/busybox umount /proc
/busybox mount -o move /dev /target/dev
/busybox mount -o move /run /target/run
exec /busybox switch_root /target /sbin/init
