# shellcheck shell=sh

#: ceph
# shellcheck disable=SC2013 # these paths have no spaces
for path in $(grep -Elsx 'ceph-(mon|osd|mds|mgr)' /proc/[0-9]*/comm); do
    sed -nE 's/^(0:|[0-9]+:name=systemd):/cgroup /p' "${path%comm}cgroup" 2>/dev/null
done
# Packages name a unit ceph-osd@0.service, and cephadm names it ceph-FSID@osd.0.service.
[ -d /run/systemd/system ] || exit 0
units=$(systemctl show --all -p Id -p SubState -p UnitFileState 'ceph-*@*.service') || exit
found='' fsid='' osds='' monitors='' unit='' state='' enabled=''
while IFS='=' read -r key value; do
    case $key in
    Id) unit=$value; continue ;;
    SubState) state=$value; continue ;;
    UnitFileState) enabled=$value; continue ;;
    esac
    prefix=${unit%%@*} daemon=${unit#*@}
    prefix=${prefix#ceph-} daemon=${daemon%.service}
    case $prefix in *-*-*-*-*) fsid=$prefix ;; *) daemon=$prefix.$daemon ;; esac
    case $daemon:$state:$enabled in
    *:running:* | *:enabled*)
        case $daemon in mon.* | mgr.* | osd.* | mds.*) found=yes; echo "unit $daemon $state $unit" ;; esac ;;
    esac
    case $daemon:$state in
    osd.*:running) osds="$osds ${daemon#osd.}" ;;
    mon.*:running) monitors="$monitors ${daemon#mon.}" ;;
    esac
    unit='' state='' enabled=''
done <<END
$units

END
[ -n "$found" ] || exit 0

options='' config=/var/lib/ceph/$fsid/config
if [ -z "$fsid" ]; then
    [ ! -r /etc/ceph/ceph.conf ] || while IFS=' 	=' read -r key value _; do
        [ "$key" != fsid ] || fsid=$value
    done </etc/ceph/ceph.conf
elif [ -r "$config/ceph.client.admin.keyring" ]; then
    options="--conf $config/ceph.conf --keyring $config/ceph.client.admin.keyring"
fi
echo "fsid $fsid"
read -r value </proc/sys/kernel/hostname; echo "hostname $value"

# Only results and error summaries leave the host: the client's log can quote a malformed key.
query() {
    tag=$1; shift
    # shellcheck disable=SC2086 # the options have no spaces
    output=$(timeout -k 1 @TIMEOUT@ ceph $options "$@" 2>&1)
    status=$?
    printf '%s\n' "$output" | sed -nE "s/^ *([{]|.errno |Error |mgr: )/$tag \\1/p"
    echo "$tag exit $status"
    return $status
}
query report report --format json || exit 0
read -r value _ </proc/uptime; echo "uptime $value"
query status status
# shellcheck disable=SC2086 # one argument for each daemon
[ -z "$monitors" ] || query mon mon ok-to-stop $monitors
# shellcheck disable=SC2086
[ -z "$osds" ] || query osd osd ok-to-stop $osds
:
