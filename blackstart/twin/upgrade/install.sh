# shellcheck shell=sh
# Runs in a twin, as root.

#: upgrade
# The owner's own command, with the downloaded files as apt's cache. needrestart would restart this
# very job.
export DEBIAN_FRONTEND=noninteractive DEBCONF_DEBUG=developer NEEDRESTART_SUSPEND=1
export APT_LISTCHANGES_FRONTEND=none APT_LISTBUGS_FRONTEND=none
mkdir -p partial
apt-get -q -y --no-download --allow-downgrades --allow-remove-essential \
    -o Dir::Cache::archives="$PWD" -o APT::Sandbox::User=root -o DPkg::Lock::Timeout=600 \
    -o Dpkg::Use-Pty=false -o Dpkg::Options::=--force-confold dist-upgrade

#: kernel_errors
dmesg -l emerg,alert,crit,err 2>/dev/null | tail -n 50
