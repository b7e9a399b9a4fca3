#!/bin/bash
# Install packages in a Debian tree, which is created first if it is empty.
# Run as process 1 of new mount, PID and UTS namespaces.
#   $1: the tree    $2: its release    $3...: the packages
set -euo pipefail
tree=$1 release=$2
shift 2
umask 022
export DEBIAN_FRONTEND=noninteractive LC_ALL=C.UTF-8

in_tree() { PATH=/usr/sbin:/usr/bin TMPDIR=/tmp chroot "$tree" "$@"; }

if [ ! -e "$tree/usr" ]; then
    own_release=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
    # shellcheck disable=SC2016
    mirror=$(apt-get indextargets --no-release-info --format '$(REPO_URI)' \
        "Release: $own_release" "Component: main" | sed -n 1p)
    mkdir -p "$tree/etc/dpkg/dpkg.cfg.d"
    printf '%s\n' force-unsafe-io 'path-exclude=/usr/share/locale/*/*' \
        >"$tree/etc/dpkg/dpkg.cfg.d/tests"
    unshare --mount debootstrap --variant=minbase "$release" "$tree" "${mirror:?apt has no source}"
fi

apt-config dump Acquire::http Acquire::https Acquire::Check-Date Acquire::Check-Valid-Until \
    >"$tree/etc/apt/apt.conf.d/90host"
for file in /etc/hosts /etc/resolv.conf /etc/ssl/certs/ca-certificates.crt; do
    [ ! -e "$file" ] || install -D -m 644 "$file" "$tree$file"
done
# Packages must neither start services nor change this computer's kernel parameters.
printf '#!/bin/sh\nexit 101\n' >"$tree/usr/sbin/policy-rc.d"
chmod +x "$tree/usr/sbin/policy-rc.d"
mount -t proc -o ro proc "$tree/proc"

in_tree apt-get -q -o Acquire::Languages=none update
in_tree apt-get -qy -o Acquire::Retries=2 -o Dpkg::Use-Pty=0 --no-install-recommends install "$@"
in_tree apt-get clean
rm "$tree/usr/sbin/policy-rc.d" "$tree/etc/apt/apt.conf.d/90host"
