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

#: progress
# shellcheck disable=SC2154 # the prologue sets jobs
awk '/^Unpacking / { u++ } /^Setting up / { c++ }
    END { print u + 0 " unpacked, " c + 0 " configured" }' "$jobs/packages/log" 2>/dev/null || :

#: failed_output
# Prints the end of what the first package that failed has printed.
# shellcheck disable=SC2154 # the prologue sets jobs
awk '/^dpkg: error/ { exit }
    /^(Preparing to unpack|Unpacking|Setting up|Removing|Processing triggers for) / { n = 0; next }
    length($0) > 1000 { $0 = substr($0, 1, 1000); sub(/[^ ]*$/, "") }
    NF && !/^(debconf \(developer\): |sudo: unable to resolve)/ { line[++n] = $0 }
    END { for (i = n > 20 ? n - 19 : 1; i <= n; i++) print line[i] }' "$jobs/packages/log"

#: kernel_errors
dmesg -l emerg,alert,crit,err 2>/dev/null | tail -n 50
