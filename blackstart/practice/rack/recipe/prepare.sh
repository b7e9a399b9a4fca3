#!/bin/sh
# Run by mmdebstrap on the root directory ($1), after the essential packages and before all others.
set -eu
root=$1

# The image needs neither the packages' enabled units nor a hardware database. These links shadow
# the programs in /usr/bin until customize.sh removes them.
ln -s /usr/bin/true "$root/usr/sbin/deb-systemd-helper"
ln -s /usr/bin/true "$root/usr/sbin/systemd-hwdb"
# Preconfiguration only serves to ask questions early.
rm -f "$root/etc/apt/apt.conf.d/70debconf"
