# shellcheck shell=sh

#: conditions
# A condition that starts with | is one of several alternatives. Files in /run are created at each
# boot. A unit also fails to start without its program, directory or environment file, unless that
# is prefixed with a dash (systemd.exec(5)). Only the program of a command leaves the host.
set --
for file in /usr/lib/systemd/system/*.service; do
    name=${file##*/}
    [ ! -f "$file" ] || [ -e "/etc/systemd/system/$name" ] || set -- "$@" "$file"
done
for file in /etc/systemd/system/*.service /etc/systemd/system/*.service.d/*.conf; do
    [ ! -f "$file" ] || set -- "$@" "$file"
done
[ $# -gt 0 ] || exit 0
one='^(Condition|Assert)(PathExists|PathIsDirectory|FileNotEmpty|FileIsExecutable)=[!/]'
need='^(EnvironmentFile|WorkingDirectory|LoadCredential(Encrypted)?|ExecStart|Root(Directory|Image))='
told=$(grep -HsE -e "$one" -e '^Condition[A-Za-z]+=$' -e "$need" -- "$@")
set -f; IFS='
'
for line in $told; do
    file=${line%%:*} line=${line#*:}; key=${line%%=*} value=${line#*=}; path=${value#!}
    case $key in
    Condition*|Assert*) ;;
    Root*) printf '%s %s=\n' "$file" "$key"; continue ;;
    *)
        case $file:$path in
        *:) printf '%s reset %s\n' "$file" "$key"; continue ;;
        *.d/*:*) [ "$key" != WorkingDirectory ] || printf '%s reset %s\n' "$file" "$key" ;;
        esac
        case $key in
        LoadCredential*) path=${path#*:} ;;
        ExecStart) path=${path#[@:+!]}; path=${path#[@:+!]} ;;
        esac
        case $key=$path in
        "$key"='"'*) path=${path#\"}; path=${path%%\"*} ;;
        Exec*) path=${path%%[[:blank:]]*} ;;
        esac
        case $path in *[*?\$\\\[]*) continue ;; /*) ;; *) continue ;; esac
        value=$path line=$key=$path ;;
    esac
    case $path in
    '') printf '%s reset\n' "$file"; continue ;;
    /run/*|/var/run/*|/proc/*|/sys/*|/dev/*|*%*) continue ;;
    /tmp/*) holds=no ;;
    *)
        holds=yes
        case $key in
        *Exists) [ -e "$path" ] || holds=no ;;
        *IsDirectory) [ -d "$path" ] || holds=no ;;
        *NotEmpty) [ -s "$path" ] || holds=no ;;
        EnvironmentFile|Load*) [ -e "$path" ] || holds=no ;;
        WorkingDirectory) [ -d "$path" ] || holds=no ;;
        # Root may run any file that is executable for anybody.
        *) [ -x "$path" ] || case $(ls -Lld "$path" 2>&1) in
            -??[xs]*|-?????[xs]*|-????????[xt]*) ;; *) holds=no ;; esac ;;
        esac
        [ $holds = yes ] || ! hidden "$path" || continue ;;
    esac
    case $value/$holds in !*/yes|/*/no) printf '%s %s\n' "$file" "$line" ;; esac
done

#: typed_keys
# Detect a passphrase that a person typed: the program runs now, but no file holds the passphrase.
set -- /etc/openvpn/*.conf /etc/openvpn/client/*.conf /etc/openvpn/server/*.conf
for file in "$@"; do
    [ -f "$file" ] && grep -qE '^[[:space:]]*(auth-user-pass|askpass)[[:space:]]*$' "$file" ||
        continue
    name=${file##*/}; name=${name%.conf}
    case $file in
    */client/*) unit=openvpn-client@$name ;; */server/*) unit=openvpn-server@$name ;;
    *) unit=openvpn@$name ;;
    esac
    printf '%s.service %s\n' "$unit" "$file"
done
keys() {
    unit=$1 key=$2 other=$3; shift 3
    told=$(grep -rhsoE -e "^[[:space:]]*$other.*" \
        -e "^[[:space:]]*${key}[[:space:]]+[^;[:space:]]+" "$@")
    set -f; IFS='
'
    set -- ; seen=''
    for line in $told; do
        file=${line##*[[:blank:]]}
        case $line in
        *ask-for-passphrase*) continue ;; *"${other%%[[]*}"*) set -- ; break ;;
        esac
        case $seen in *" $file "*) continue ;; esac
        seen="$seen $file "
        if [ -r "$file" ]; then set -- "$@" "$file"; else hidden "$file"; fi
    done
    # shellcheck disable=SC2013 # IFS is a newline
    [ $# -eq 0 ] || for file in $(grep -ls ENCRYPTED -- "$@"); do
        printf '%s %s\n' "$unit" "$file"
    done
    set +f; unset IFS
}
[ ! -d /etc/nginx ] || keys nginx.service ssl_certificate_key ssl_password_file \
    /etc/nginx/nginx.conf /etc/nginx/conf.d /etc/nginx/sites-enabled/*
[ ! -d /etc/apache2 ] || keys apache2.service SSLCertificateKeyFile \
    'SSLPassPhraseDialog[[:space:]]+(exec:|\|)' /etc/apache2/mods-enabled/* \
    /etc/apache2/conf-enabled/* /etc/apache2/sites-enabled/*
:

#: user_units
# List the units of users' own systemd instances, except desktop units, which start at login. A unit
# that no other machine can reach, such as a key agent, may be meant only for logins.
asked=no
serves() {
    [ $asked = yes ] || others=$(ss -H -l -t -n -p | grep -v ' 127\.[0-9.]*:\| \[::1\]:')
    asked=yes
    while read -r process; do
        case $others in *"pid=$process,"*) return 0 ;; esac
    done <"$1/cgroup.procs"
    return 1
}
for slice in /sys/fs/cgroup/user.slice/user-*.slice/user@*.service; do
    user=${slice##*@}; user=${user%.service} lingers=no home=''
    while IFS=: read -r called hash number group about where rest; do
        [ "$number" != "$user" ] || {
            home=$where; [ ! -e "/var/lib/systemd/linger/$called" ] || lingers=yes
        }
    done </etc/passwd
    for session in /run/systemd/sessions/*; do
        [ -f "$session" ] || continue
        owner='' kind=''
        while IFS='=' read -r key value; do
            case $key in UID) owner=$value ;; TYPE) kind=$value ;; esac
        done <"$session"
        case $owner/$kind in "$user"/x11|"$user"/wayland|"$user"/mir) home='' ;; esac
    done
    [ -n "$home" ] || continue
    own=$home/.config
    for unit in "$slice"/*.service "$slice"/*.slice/*.service; do
        [ -d "$unit" ] || continue
        group=$unit unit=${unit##*/}; file=${unit%%@*}; [ "$file" = "$unit" ] || file=$file@.service
        made=/run/user/$user/systemd/generator kind=''
        [ ! -e "$made/$file" ] || kind=quadlet
        [ ! -e "$own/systemd/user/$file" ] && [ ! -e "/etc/systemd/user/$file" ] || kind=own
        starts=no
        for link in "$own"/systemd/user/*.wants/"$unit" /etc/systemd/user/*.wants/"$unit" \
            "$made"/*.wants/"$unit"; do
            [ ! -L "$link" ] || { starts=yes; kind=${kind:-package}; }
        done
        for by in timer socket path; do
            [ ! -e "$own/systemd/user/${unit%.service}.$by" ] || kind=''
        done
        [ "$unit" != podman.service ] || continue
        [ $lingers/$starts != no/yes ] || serves "$group" || continue
        [ -z "$kind" ] || printf '%s %s %s %s %s\n' "$user" "$lingers" "$starts" "$kind" "$unit"
    done
done
