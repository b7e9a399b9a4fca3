# shellcheck shell=sh

#: mount_options
# The kernel parses options in a file system context, which is discarded without a mount or a device:
# fsopen(2) and fsconfig(2), system calls 430 and 431. A driver that predates this interface accepts
# any option there. Perl is part of every Debian system. Only the names of options leave the host.
probe='my $type = shift;
my $context = syscall(430, $type, 1);
sub rejects {
    my ($key, $value) = split /=/, $_[0], 2;
    my $result = defined $value
        ? syscall(431, $context, 1, $key, $value, 0) : syscall(431, $context, 0, $key, 0, 0);
    return $result < 0 && $! == 22;
}
exit 1 if $context < 0 || !rejects("no-such-option");
print map { (split /=/)[0] . " " } grep { rejects($_) } @ARGV;'
[ -e /etc/fstab ] || exit 0
booted=$(grep '^btime ' /proc/stat) && written=$(stat -L -c %Y /etc/fstab) || exit
set -f; row=0
while read -r spec path kind options rest || [ -n "$spec" ]; do
    row=$((row + 1))
    case $spec in '#'*) continue ;; esac
    case $kind in @TYPES@) ;; *) continue ;; esac
    case ,$options, in *,bind,*|*,rbind,*) continue ;; esac
    # A helper program has options of its own.
    [ ! -e "/sbin/mount.$kind" ] || continue
    case $options in *'"'*'"'*) options=${options%%'"'*}${options##*'"'} ;; esac
    IFS=,; set --
    for option in $options; do
        case ${option#no} in
        # mount(8) handles these itself.
        defaults|auto|fail|user|users|user=*|owner|group|_netdev|_rnetdev|[xX]-*|comment*|loop|\
        loop=*|offset=*|sizelimit=*|encryption=*|helper=*|uhelper=*|verity.*|*context=*|ro|rw|exec|\
        suid|dev|sync|async|dirsync|atime|diratime|relatime|strictatime|lazytime|iversion|mand|\
        symfollow|silent|loud|remount|private|rprivate|shared|rshared|slave|rslave|unbindable|\
        runbindable|[ug]id=*[!0-9]*) ;;
        # Parsing these would open a device. A list of numbers continues the option before it.
        device=*|journal_path=*|''|[0-9]*) ;;
        *) set -- "$@" "$option" ;;
        esac
    done
    unset IFS
    [ $# -gt 0 ] || continue
    # Opening a context for a driver that is not loaded would load it.
    if grep -qw -e "$kind" /proc/filesystems &&
        rejected=$(perl -e "$probe" -- "$kind" "$@" 2>/dev/null); then
        for option in $rejected; do printf 'rejected %s %s\n' $row "$option"; done
    elif [ "$written" -gt "${booted#btime }" ]; then
        for option in "$@"; do printf 'unchecked %s %s\n' $row "${option%%=*}"; done
    fi
done </etc/fstab
