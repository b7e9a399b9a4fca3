# shellcheck shell=sh disable=SC2016,SC2154,SC2242 # dpkg's format; jobs is the prologue's; placeholders
# Runs inside the copy of a guest or a twin, as root. `prologue` comes before every other part.

#: prologue
LC_ALL=C PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/snap/bin
HOME=/root
export LC_ALL PATH HOME
# Kept in memory, so that a job that fills the disk can still report that.
jobs=/run/blackstart-upgrade

#: packages
command -v dpkg-query >/dev/null || exit 0
dpkg-query -W -f '${db:Status-Status}\t${Package}:${Architecture}\t${Version}\t${Section}\t${Provides}, ${Replaces}\n' || exit
apt-mark showmanual

#: logs
docker logs --tail 5 "$1" 2>&1 |
    awk 'length($0) > 1000 { $0 = substr($0, 1, 1000); sub(/[^ ]*$/, "") } 1'

#: receive
# DIRECTORY, then FILE OFFSET LENGTH for each piece on standard input. Safe to repeat.
mkdir -p "$1" && cd "$1" || exit
shift
while [ $# -gt 0 ]; do
    # A package that apt has already downloaded would otherwise use its space twice.
    case $1 in *.deb) rm -f "../$1" ;; esac
    dd of="$1" bs=65536 iflag=count_bytes,fullblock oflag=seek_bytes conv=notrunc \
        seek="$2" count="$3" status=none || exit
    shift 3
done

#: start
# NAME DIRECTORY. Safe to repeat. The job outlives the guest agent, which it may restart.
[ -d "$jobs/$1" ] && exit 0
mkdir -p "$jobs/$1" && cd "$jobs/$1" && mkfifo terminal || exit
cat >run <<END
echo \$\$ >$jobs/$1/pid
cd $2 && sh ./job.sh 0<>$jobs/$1/terminal >$jobs/$1/log 2>&1
: >$jobs/$1/ended.\$?
END
if [ -d /run/systemd/system ]; then
    systemd-run --quiet --collect --unit="blackstart-upgrade-$1" --property=KillMode=process \
        /bin/sh "$jobs/$1/run" || { rm -r "${jobs:?}/$1"; exit 1; }
else
    setsid sh "$jobs/$1/run" </dev/null >/dev/null 2>&1 &
fi

#: poll
# NAME. Prints `ended STATUS`, `lost`, `running LOG_SIZE`, or `reading LOG_SIZE` while a process
# waits for input: its pipe is being read, and the first argument of its system call is 0.
cd "$jobs/$1" 2>/dev/null || { echo lost; exit; }
alive=yes state=running
if read -r number 2>/dev/null <pid && ! [ -d "/proc/$number" ]; then alive=; fi
for file in ended.*; do
    [ -e "$file" ] && { echo "ended ${file#ended.}"; exit; }
done
[ -n "$alive" ] || { echo lost; exit; }
for process in /proc/[0-9]*; do
    # shellcheck disable=SC3013
    [ "$process/fd/0" -ef terminal ] || continue
    case $(cat "$process/wchan") in *pipe*) ;; *) continue ;; esac
    read -r _ first _ <"$process/syscall" && [ "$first" = 0x0 ] && state=reading
done 2>/dev/null
echo "$state $(wc -c 2>/dev/null <log)"

#: report
# NAME. Prints log lines, each with a tag. For debconf, only the names of the questions leave the
# copy, because the answers may be passwords.
cd "$jobs/$1" || exit
grep -aE '^(Preparing to unpack|Unpacking|Setting up|Removing|Processing triggers for) ' log |
    tail -n 1 | sed 's/^/step /'
sed -n "s/^Configuration file '\(.*\)'.*/file \1/p
s/^debconf (developer): <-- SUBST ucf\/changeprompt[a-z_]* FILE /file /p" log | head -n 200
sed -nE 's/^debconf \(developer\): <-- INPUT (high|critical) ([^ ]+).*/\2/p' log | sort -u |
    grep -v ^ucf/ | head -n 200 | while read -r question; do
    sed -n "\\|^Name: $question\$|,/^\$/p" /var/cache/debconf/config.dat 2>/dev/null |
        grep -q '^Flags:.*seen' || echo "question $question"
done
words() { # cuts long lines between words, because part of a secret cannot be masked
    grep -av '^debconf (developer): ' log |
        awk 'length($0) > 1000 { $0 = substr($0, 1, 1000); sub(/[^ ]*$/, "") } 1'
}
words | grep -a -m 1 -B 12 -A 3 '^dpkg: error' | sed 's/^/error /'
words | tail -n 12 | sed 's/^/last /'

#: clean
rm -rf "$1"

#: verify
sha256sum -c --quiet sums || exit @DAMAGED@

#: apt
# Without sources apt can take only these files. needrestart would restart this very job.
export DEBIAN_FRONTEND=noninteractive DEBCONF_DEBUG=developer NEEDRESTART_SUSPEND=1
export APT_LISTCHANGES_FRONTEND=none APT_LISTBUGS_FRONTEND=none
apt-get -q -y --allow-downgrades --allow-change-held-packages --allow-remove-essential \
    -o Dir::Etc::SourceList=/dev/null -o Dir::Etc::SourceParts=/dev/null \
    -o Dir::Cache::pkgcache= -o Dir::Cache::srcpkgcache= -o APT::Sandbox::User=root \
    -o APT::Get::AutomaticRemove=false -o DPkg::Lock::Timeout=600 -o Dpkg::Use-Pty=false \
    -o Dpkg::Options::=--force-confold install -- @WANTED@

#: load
docker load -i @FILE@ && rm @FILE@ || exit @NOT_LOADED@

#: up
# docker-compose 1 has no --pull, and pulls only what is missing.
cd @DIRECTORY@ || exit
if docker compose version >/dev/null 2>&1; then
    docker compose @OPTIONS@ up -d --no-build --pull never @SERVICES@
else
    docker-compose @OPTIONS@ up -d --no-build @SERVICES@
fi </dev/null || exit
