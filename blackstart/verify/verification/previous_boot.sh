# shellcheck shell=sh

#: changes
# Print for each kind of software how many seconds ago its files last changed.
now=$(date +%s) || exit
age() {
    kind=$1; shift
    newest=$(stat -c %Z "$@" 2>/dev/null | sort -n | tail -n 1)
    [ -z "$newest" ] || echo "$kind $((now - newest))"
}
age kernel /boot/vmlinu[xz]* /boot/initr* /boot/firmware/kernel*.img
age packages /var/lib/dpkg/info /var/lib/rpm/rpmdb.sqlite /var/lib/rpm/Packages* \
    /var/lib/pacman/local /lib/apk/db/installed /var/lib/snapd/snaps
# A drill's dead-man timer changes the directories, so only their files count.
newest=$(find /etc/systemd/system /etc/containers/systemd /etc/fstab ! -type d ! -name 'blackstart*' \
    -exec stat -c %Z {} + 2>/dev/null | sort -n | tail -n 1)
[ -z "$newest" ] || echo "units $((now - newest))"
docker=$(sed -n 's/.*"data-root" *: *"\([^"]*\)".*/\1/p' /etc/docker/daemon.json 2>/dev/null)
age images "${docker:-/var/lib/docker}"/image/*/imagedb/content/sha256 \
    /var/snap/docker/common/var-lib-docker/image/*/imagedb/content/sha256 \
    /var/lib/containers/storage/*-images/images.json \
    /var/lib/containerd/*.content/blobs/sha256 /var/lib/rancher/*/agent/containerd/*.content/blobs/sha256

#: shutdown
# logind announces a shutdown. Without it, the targets are the first units that systemd stops.
journalctl -q -b -1 -n 1 -o json --output-fields=_PID 2>/dev/null
journalctl -q --since=@@SINCE@ -o json --output-fields=MESSAGE_ID,UNIT \
    MESSAGE_ID=@SHUTDOWN@ + _PID=1 MESSAGE_ID=@STOPPED@ UNIT=multi-user.target 2>/dev/null
:

#: jobs
journalctl -q -b -1 -n 5000 -o json --output-fields=MESSAGE_ID,UNIT _PID=1 @MATCHES@ 2>/dev/null
:

#: units
journalctl -q --since=@@SINCE@ -n 2000 -o json --output-fields=MESSAGE_ID,UNIT,USER_UNIT \
    @MATCHES@ 2>/dev/null
:

#: scopes
journalctl -q --since=@@SINCE@ -o json --output-fields=MESSAGE_ID,UNIT _PID=1 @MATCHES@ 2>/dev/null |
    grep -E '"docker-[0-9a-f]{64}\.scope"' | tail -n 2000

#: docker
# Asking a stopped daemon would start it through its socket.
systemctl -q is-active docker.service snap.docker.dockerd.service || exit 0
unset DOCKER_HOST; export DOCKER_CONTEXT=default
docker ps -aq | xargs -r docker container inspect -f \
    'container {{.Name}} {{.ID}} {{.State.Status}} {{.State.OOMKilled}} {{.State.ExitCode}} {{.State.FinishedAt}}'
root=$(docker info -f '{{.DockerRootDir}}') || exit 0
cd "$root/containers" || exit 0
count=0
for file in */config.v2.json; do
    [ -e "$file" ] || continue
    count=$((count + 1))
    ! grep -qF '"HasBeenManuallyStopped":true' "$file" || echo "by-hand ${file%/*}"
done
echo "directory $(LC_ALL=C stat -c '%W %.3Y' .) $count"
