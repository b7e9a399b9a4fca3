# shellcheck shell=sh

#: etcd
# Turns flags, variables or YAML, one to a line, into NAME=VALUE. The first value of a name counts.
normalize() {
    awk '
        flag != "" && !/^-/ { print flag "=" $0; flag = ""; next }
        { flag = "" }
        sub(/^--?/, "") { if (/=/) print; else flag = $0; next }
        sub(/^ETCD_/, "") {
            name = tolower($0); sub(/=.*/, "", name); gsub(/_/, "-", name)
            sub(/^[^=]*/, ""); print name $0; next
        }
        { sub(/(^|[ \t])#.*/, ""); gsub(/["\047\r]|,$/, "") }
        /-transport-security:/ { prefix = /peer-/ ? "peer-" : "" }
        sub(/: +/, "=") { sub(/^[ \t]+/, ""); print (/^((client-)?(cert|key)|trusted-ca)-file/ ? prefix : "") $0 }
    '
}
# Sets $value to the first item of the first of these settings that has one.
setting() {
    for name; do
        value=${settings#*"
$name="}
        [ "$value" != "$settings" ] || continue
        value=${value%%[,"
"]*}
        value=${value%% *}
        [ -z "$value" ] || return 0
    done
    value=''
    return 1
}
# Sets $url to where this machine reaches a listener.
listener() {
    url=${value:-$1}
    case $url in
    *//0.0.0.0:* | *//:*) url=${url%%:*}://127.0.0.1:${url##*:} ;;
    *'//[::]:'*) url="${url%%:*}://[::1]:${url##*:}" ;;
    esac
}
# Sets $cert and $key. A path is that of the daemon, which may run in a container.
identity() {
    cert='' key=''
    setting "${1}client-cert-file" "${1}cert-file" || return 0
    case $value in /*) cert=$root$value ;; *) cert=$cwd/$value ;; esac
    setting "${1}client-key-file" "${1}key-file"
    case $value in /*) key=$root$value ;; *) key=$cwd/$value ;; esac
}
# Sets $ca to the authority of a listener, if that can be read. With auto-tls, there is none.
authority() {
    ca=''
    setting "${1}trusted-ca-file" || return 0
    case $value in /*) ca=$root$value ;; *) ca=$cwd/$value ;; esac
    [ -r "$ca" ] || ca=''
}
# `fetch URL [BODY [ENDPOINT]]` sets $reply, and $status as curl does. No request has a secret.
fetch() {
    unverified=yes
    [ -z "$ca" ] || unverified=''
    if command -v curl >/dev/null; then
        reply=$(curl -q -gsi --http1.1 --noproxy '*' -m @SECONDS@ ${cert:+--cert "$cert" --key "$key"} \
            ${ca:+--cacert "$ca"} ${unverified:+-k} ${2:+-d "$2"} ${3:+--connect-to "::$3"} --url "$1")
        status=$?
    else
        reply=$(timeout -k 1 @SECONDS@ wget --no-config -q -t 1 -O - --save-headers --content-on-error \
            --no-proxy --no-hsts ${ca:+--ca-certificate "$ca"} ${unverified:+--no-check-certificate} \
            ${2:+--post-data "$2"} ${cert:+--certificate "$cert" --private-key "$key"} -- "$1" 2>/dev/null)
        status=$?
        case $status in 6 | 8) status=0 ;; 4) status=7 ;; 5) status=60 ;; 124) status=28 ;; esac
    fi
}
# `request PATH [BODY]` queries $url. The certificate may have only a name that the member advertises.
request() {
    fetch "${url%/}$1" "${2-}"
    endpoint=${url#*//}; endpoint=${endpoint%/}
    for advertised in initial-advertise-peer-urls advertise-client-urls; do
        case $status in 51 | 60) setting $advertised || continue ;; *) break ;; esac
        value=${value#*//}; value=https://${value%:*}:${endpoint##*:}$1
        fetch "$value" "${2-}" "$endpoint"
        # The peer port also rejects a client whose certificate lacks its source address.
        case $status in 0 | 28 | 51 | 60) ;; *) [ "$1" != /members ] || fetch "$value" ;; esac
        case $status in 6 | 7) status=60 ;; esac
    done
    [ "$status" = 0 ]
}
# show TAG PATTERN prints the status of the last request, and the matching lines of its reply.
show() {
    echo "$1-status $status"
    printf '%s\n' "$reply" | sed -nE "s/\r\$//; /^HTTP\/|$2/s/^/$1 /p"
}
has_peers() {
    grep -Eiqs '^[^#]*initial.cluster([=: "]+[^ ]*,[^ ]*=|.state.*existing)' "$@" && echo 'has-peers'
}
query() {
    printf '%s\n' "$settings" | has_peers
    ! setting name || echo "name $value"
    setting listen-peer-urls; listener http://localhost:2380; identity peer-; authority peer-
    request /members; show members '^[Xx]-[Ee]tcd-[Cc]luster|^\['
    [ "$status" = 0 ] || return 0
    # etcd 3.5 keeps counting a frozen peer as active. Members send each other this request, too.
    for url in $(printf '%s\n' "$reply" | grep -o '"peerURLs":."[^"]*' | cut -d'"' -f4); do
        { fetch "${url%/}/version"; [ "$status" != 28 ] || echo "silent $url"; } &
    done
    wait
    setting listen-client-http-urls listen-client-urls; listener http://localhost:2379; identity ''
    authority ''
    client=$url
    ! setting listen-metrics-urls || listener
    # A server's certificate need not be valid for a client, but that of a peer is.
    request /metrics || [ "$status" = 28 ] || { identity peer-; request /metrics; }
    show metrics '^etcd_(server_(id|has_leader|proposals_(appl|comm))|network_active_peers)'
    metrics=$reply
    case $metrics in *'etcd_server_has_leader 1'*) ;; *) return 0 ;; esac
    case $metrics in *'etcd_server_is_learner 1'*) return 0 ;; esac
    healthy() { case $reply in *'"health":"true"'*) ;; *) return 1 ;; esac; }
    request /health; healthy || request /health
    show health '^\{'
    url=$client
    # etcd 3.4 names an alarm only here.
    healthy || { request /v3/maintenance/status '{}'; show alarms 'alarm:'; }
    case $metrics in *'etcd_server_is_leader 1'*) request /debug/vars; show raft '^"raft.status"' ;; esac
}
load() {
    settings="
$(normalize)"
}
enabled() { ! systemctl -q is-enabled "$1" 2>/dev/null || echo 'enabled'; }

root='' cwd=''
for flavor in k3s rke2; do
    file=/var/lib/rancher/$flavor/server/db/etcd/config
    [ -r "$file" ] || continue
    case $flavor in k3s) unit=k3s.service ;; *) unit=rke2-server.service ;; esac
    echo "instance $flavor"; echo "unit $unit"; enabled "$unit"
    load <"$file"; query
done
found='' denied=''
# shellcheck disable=SC2013 # these paths have no spaces
for path in $(grep -lsx etcd /proc/[0-9]*/comm); do
    pid=${path%/comm} root=${path%/comm}/root cwd=${path%/comm}/cwd
    [ -O / ] || [ -e "$pid/ns/net" ] || denied=yes
    # A daemon in a container counts if it uses this machine's network; that of a guest does not.
    # shellcheck disable=SC3013 # dash, BusyBox and bash all have -ef
    [ "$pid/ns/net" -ef /proc/self/ns/net ] || continue
    arguments=$(tr '\0' '\n' <"$pid/cmdline")
    case $arguments in *grpc-proxy?start* | *gateway?start*) continue ;; esac
    load <<END
$arguments
-
$(tr '\0' '\n' <"$pid/environ" | grep ^ETCD_)
END
    # With a configuration file, etcd ignores its flags and variables.
    if setting config-file; then
        case $value in
        /var/lib/rancher/rke2/server/db/etcd/config) continue ;;
        /*) load <"$root$value" ;;
        *) load <"$cwd/$value" ;;
        esac
    fi
    found=yes
    echo 'instance process'
    find_owner "${pid##*/}"; print_owner
    query
done
[ -z "$found" ] || exit 0
manifest=/etc/kubernetes/manifests/etcd.yaml
if [ -e $manifest ]; then
    echo 'instance pod'; enabled kubelet.service; has_peers $manifest
else
    echo 'instance unit'; echo 'unit etcd.service'; enabled etcd.service
    has_peers /etc/default/etcd /etc/etcd.env /etc/etcd/* /etc/systemd/system/etcd.service \
        /etc/systemd/system/etcd.service.d/*
    ! systemctl -q is-active etcd.service 2>/dev/null || echo 'active'
fi
[ -z "$denied" ] || echo 'denied'
