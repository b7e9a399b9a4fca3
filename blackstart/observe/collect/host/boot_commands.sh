# shellcheck shell=sh
# shellcheck disable=SC2086 # lists are split into words on purpose

#: acts
# Only the names and paths of these programs are printed; for `docker run`, only the container name.
# Programs from the distribution are not treated as the user's scripts. A cron job that runs at
# least hourly counts as running at boot, and so does a container's stop or removal at shutdown.
within=/
mounts='(mount\.[a-z0-9]+|systemd-mount|sshfs|mergerfs|gocryptfs|encfs|bindfs|s3fs|ntfs-3g|juicefs)[[:space:]]'
programs='(mount|cryptsetup|docker|docker-compose|podman|systemctl|service|swapon|cd|zfs|zpool|ifup|nmcli|ip|chmod|chown|chgrp|setfacl|ln)[[:space:]]'
places='/(root|home|opt|srv|etc|data|usr/local)/'
one="'" two='"' end='
'
parts() { IFS=';&|(){}'; for part in $2; do IFS=' 	'; act "$1" $part; done; }
act() {
    file=$1; shift
    while [ $# -gt 0 ]; do
        program=${1#Exec*=}; program=${program#RUN*=}; program=${program#[-@:+!]}
        program=${program#"$two"}; program=${program#"$one"}
        case $program in
        */init.d/*) program=${program##*/}; shift; set -- service "$program" "$@" ;;
        esac
        program=${program##*/}
        case $1 in service) program=service ;; esac
        case $program in
        mount.*|systemd-mount|sshfs|mergerfs|gocryptfs|encfs|bindfs|s3fs|ntfs-3g|juicefs)
            program=mount; break ;;
        mount|cryptsetup|docker|docker-compose|podman|systemctl|service|swapon|cd) break ;;
        zfs|zpool|ifup|nmcli|chmod|chown|chgrp|setfacl|ln) break ;;
        mv|cp) case $* in *zpool.cache*) printf 'act %s %s zpool.cache\n' "$file" "$program"; return 0 ;; esac ;;
        ip) [ "$2" = netns ] || break ;;
        esac
        shift
    done
    [ $# -gt 1 ] || return 0
    shift; kept='' name=no run=no
    # Print only commands that bring an interface up; others may contain keys.
    case $program/$* in
    ip/*key*|ip/*xfrm*|ip/*macsec*|nmcli/*psk*|nmcli/*pass*|nmcli/*secret*) return 0 ;;
    ip/*'link '*' up'*|ip/*'l set '*' up'*|ip/*'addr'*' add '*|ip/*'a add '*) ;;
    nmcli/*' up '*|nmcli/*'dev connect '*|nmcli/*'device connect '*|nmcli/*'d connect '*) ;;
    ip/*|nmcli/*) return 0 ;;
    esac
    for word in "$@"; do
        word=${word#"$two"}; word=${word%"$two"}; word=${word#"$one"}; word=${word%"$one"}
        case $word in /?*/) word=${word%/} ;; esac
        case $program/$word in
        # The remaining arguments may contain a password.
        */login|*/exec) return 0 ;;
        ip/[0-9]*.*.*.*) continue ;;
        zfs/load-key|zfs/mount|zpool/import|z*/-[a-zA-Z]*) ;;
        zpool/cachefile=none|zpool/-ocachefile=none) kept="$kept cachefile=none"; continue ;;
        zpool/*) case $kept in *import*) ;; *) continue ;; esac ;;
        zfs/*) continue ;;
        docker*/run|podman/run) run=yes; kept="$kept run" ;;
        mount/-a) ;;
        mount/[!/]*) continue ;;
        ch*//*|setfacl//*) case $word in *[!]A-Za-z0-9/._@%+*?[-]*) ;; *) kept="$kept $word" ;; esac; continue ;;
        ch*/-R|setfacl/-R*|ln//*) ;;
        ch*/*|setfacl/*|ln/*) continue ;;
        esac
        [ "$name" = no ] || { kept="$kept $word"; name=no; continue; }
        case $run/$word in
        */--name|*/--file|*/-f) name=yes ;;
        */--name=*|*/--file=*) kept="$kept ${word#*=}" ;;
        yes/--replace) kept="$kept $word" ;;
        yes/*|*[!A-Za-z0-9/._@%+-]*) ;;
        *) kept="$kept $word" ;;
        esac
    done
    printf 'act %s %s%s\n' "$file" "$program" "$kept"
}
scripts() {
    here='' before='' home=/home
    case $1 in */root) home=/root ;; *) home=$home/${1##*/} ;; esac
    for word in $2; do
        word=${word#*=}; word=${word#[-@:+!]}; word=${word#"$two"}; word=${word%"$two"}
        word=${word#"$one"}; word=${word%"$one"}
        case $word in ./*) word=$here${word#.} ;; '~'/*|'$HOME'/*) word=$home/${word#*/} ;; esac
        [ "$before" != cd ] || here=$word
        before=$word
        case $word in
        /bin/*|/sbin/*|/usr/bin/*|/usr/sbin/*|/usr/lib/*) continue ;; /*/*) ;; *) continue ;;
        esac
        word=$within${word#/}
        case $word in *.sh|*/bin/*|*/sbin/*) hidden "$word" || closed "$word" ;; esac
        [ -f "$word" ] && [ -r "$word" ] && IFS= read -r first <"$word" || continue
        case $first in '#!'*) printf 'by %s %s\n' "$1" "$word" ;; esac
    done
}
! grep -qsE '^ZPOOL_IMPORT_OPTS=.*-[a-zA-Z]*l' /etc/default/zfs ||
    echo 'act /etc/default/zfs zpool import -l'
# libvirt mounts its pools of these types itself.
for file in /etc/libvirt/storage/autostart/*.xml; do
    [ -r "$file" ] || continue
    pool=''
    while read -r line; do
        case $pool$line in
        '<pool type='?fs[!a-z]*|'<pool type='?netfs*) pool=mounts ;;
        'mounts<path>'/*) line=${line#*>}; line=${line%%<*}
            printf 'act %s mount %s\n' "${file%/*}" "${line%/}" ;;
        esac
    done <"$file"
done
more='' ended='' scripts=''
# A file that only root can read may run anything.
for spool in /var/spool/cron /var/spool/cron/crontabs; do
    [ -d "$spool" ] && [ ! -r "$spool" ] || continue
    printf 'act %s %s\n' "$spool" mount "$spool" 'docker start' "$spool" 'systemctl start'
done
# Up to systemd 259, a generator starts the unit of an executable rc.local. Since then, the owner
# has to provide and enable that unit.
for file in /etc/rc.local /etc/rc.d/rc.local; do
    [ -f "$file" ] && [ -x "$file" ] || continue
    case $(systemctl is-enabled rc-local.service 2>/dev/null) in
    masked*|not-found) continue ;;
    static|disabled) [ -x /lib/systemd/system-generators/systemd-rc-local-generator ] || continue ;;
    esac
    more="$more $file"
done
for file in /etc/network/if-up.d/* /etc/network/if-pre-up.d/* \
    /etc/NetworkManager/dispatcher.d/* /etc/networkd-dispatcher/routable.d/* \
    /etc/libvirt/hooks/* /etc/libvirt/hooks/qemu.d/*; do
    [ -f "$file" ] && [ -x "$file" ] && more="$more $file"
done
set --
for file in /etc/crontab /etc/cron.d/* /var/spool/cron/* /var/spool/cron/crontabs/* \
    /etc/network/interfaces /etc/network/interfaces.d/* /etc/systemd/system/*.service \
    /usr/local/lib/systemd/system/*.service /home/*/.config/systemd/user/*.service \
    /etc/systemd/system/*.service.d/*.conf /etc/udev/rules.d/*.rules /etc/wireguard/*.conf \
    /etc/keepalived/*.conf /etc/systemd/system/*.socket.d/*.conf; do
    [ ! -f "$file" ] || set -- "$@" "$file"
done
set -f
hook='^[[:space:]]*(P(re|ost)Up[[:space:]]*=|notify(_master)?[[:space:]])|^[^#]*[[:space:],]RUN[+]?='
often='([0-9*/,-]+[[:space:]]+[*][[:space:]]+[*][[:space:]]+[*][[:space:]]+[*]|@hourly)[[:space:]]'
own='^(@reboot[[:space:]]|Exec(Start|StartPre|StartPost)=|[[:space:]]*(pre-|post-)?up[[:space:]])'
removal='^ExecStop(Post)?=[^;&|]*(docker|podman)[^;&|]* (rm|down|stop)( |$)'
told=''
[ $# -eq 0 ] || told=$(grep -HsE -e "$own" -e "^$often" -e "$hook" -e "$removal" \
    -e '^WorkingDirectory=' -- "$@")
for depth in 0 1 2 3; do
    IFS=$end; said=$(for line in $told; do
        file=${line%%:*} line=${line#*:}
        case $line in (exit*) ended=$file ;; esac
        [ -n "$line" ] && [ "$file" != "$ended" ] || continue
        case $line in
        (WorkingDirectory=*) printf 'act %s cd %s\n' "$file" "${line#*=}"; continue ;;
        esac
        IFS=' 	;'; scripts "$file" "$line"; parts "$file" "$line"
    done)
    [ -z "$said" ] || printf '%s\n' "$said"
    for line in $said; do
        [ "${line#by }" = "$line" ] || more="$more ${line##* }"
    done
    [ -n "$more" ] || break
    unset IFS; scripts=$scripts$more
    told=$(grep -HsE -e "^[^#]*$programs" -e "^[^#]*$mounts" \
        -e "^([^#]*[[:space:]$one$two])?$places" -e '^exit( [0-9])?$' -- $more); more=''
done

#: volatile
# Runs after `acts`, in the same shell. Only the setting and its volatile paths leave the host. "$@"
# are the user's units and crontabs, and $scripts are the scripts that they start. For packaged
# units, only directories count.
set +f; unset IFS
emptied='(/(var/)?run|/tmp|/dev/shm|%t)/'
settings='User|DynamicUser|PermissionsStartOnly|RuntimeDirectory|WorkingDirectory|ExecStartPre'
told=$(grep -HsE -e "^[^#;]*$emptied" -e "^($settings)=" -e '^[A-Za-z]+=$' -- /dev/null "$@" \
    $scripts /etc/systemd/system/*.socket /etc/tmpfiles.d/*.conf /usr/lib/tmpfiles.d/*.conf \
    /usr/local/lib/tmpfiles.d/*.conf
exec grep -HsE -e '^RuntimeDirectory=' -e "^(WorkingDirectory=|Listen|Exec.*mkdir).*$emptied" \
    -- /usr/lib/systemd/system/*.service /usr/lib/systemd/system/*.socket)
set -f; IFS=$end
for line in $told; do
    file=${line%%:*} line=${line#*:} kept=''
    case $file in
    */lib/tmpfiles.d/*) [ ! -e "/etc/tmpfiles.d/${file##*/}" ] || continue ;;
    esac
    case $file in
    */tmpfiles.d/*) unset IFS; set -- $line; key=tmpfiles line=$2 kept=" ${1%"${1#?}"}" ;;
    *.service|*.socket|*.service.d/*) key=${line%%=*}
        case $key in ''|*[!A-Za-z]*) key=ExecStart ;; *) line=${line#*=} ;; esac ;;
    *) key=script ;;
    esac
    case $key=$line in
    *=) kept=' reset' ;;
    User=root|User=0|DynamicUser=no|DynamicUser=false) kept=' root' ;;
    PermissionsStartOnly=[ty1]*|Exec*=+*|Exec*=-+*) kept=' root unconfined' ;;
    Exec*=!*|Exec*=-!*) kept=' root' ;;
    esac
    IFS=" 	=:;,<>&|()$one$two"
    for word in $line; do
        case $key in RuntimeDirectory) word=%t/$word ;; esac
        case $word in -/*|-%t/*) word=${word#-} kept="$kept optional" ;; esac
        case $word in ///*) word=${word#//} ;; esac
        case $word in
        mkdir|*/mkdir|install|*bin/install) kept="$kept mkdir" ;;
        %t/?*) kept="$kept $word" ;;
        /*) case ${word#/} in run/*|var/[r]un/*|tmp/*|dev/shm/*) kept="$kept $word" ;; esac ;;
        esac
    done
    printf 'volatile %s %s%s\n' "$file" "$key" "$kept"
done
