# shellcheck shell=sh
# shellcheck disable=SC2016 # the formats of other programs
# shellcheck disable=SC2046 # the lists of packages are split on purpose

#: pending
read -r boot </proc/sys/kernel/random/boot_id && echo "boot $boot"
[ -z "${container_type?}" ] || echo 'container yes'
for file in @PINS@; do
    [ ! -s "$file" ] || echo "pin $(head -n 1 "$file")"
done
if [ -e @MARKER@ ]; then
    echo 'marker yes'
    set -- $(cat @MARKER@.pkgs 2>/dev/null)
    [ $# -eq 0 ] || dpkg-query -W -f 'package ${Package} ${Version}\n' -- "$@" 2>/dev/null
fi
# This is the rule of `dnf needs-restarting -r`, which may be missing, and writes logs and caches.
if command -v dnf >/dev/null; then
    booted=$(grep '^btime ' /proc/stat | cut -d ' ' -f 2)
    rpm -q --qf '%{INSTALLTIME} package %{NAME} %{VERSION}-%{RELEASE}\n' kernel kernel-rt glibc \
        linux-firmware microcode_ctl systemd dbus dbus-broker dbus-daemon \
        $(cat /etc/dnf/plugins/needs-restarting.d/*.conf 2>/dev/null) |
        while read -r installed line; do
            case $installed in *[!0-9]*) ;; *) [ "$installed" -le "$booted" ] || echo "$line" ;; esac
        done
fi
:
