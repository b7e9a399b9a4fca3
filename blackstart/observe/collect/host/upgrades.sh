# shellcheck shell=sh
# shellcheck disable=SC2086 # lists are split into words on purpose

#: upgrades
# apt is slow, so it is queried only if something could break, and it writes no cache. Held packages
# are not pending. A stopped engine is not queried, as that would start it.
set -f; set --; confined=no old=''
unset DOCKER_HOST; export DOCKER_CONTEXT=default
profile=''
[ "${container_type?}" != lxc ] || read -r profile 2>/dev/null </proc/self/attr/current
case $profile in lxc*) confined=yes; echo confined ;; esac
for row in $(dpkg-query -W -f '${db:Status-Want},${Package},${Version}\n' \
    docker-ce docker.io containerd.io lxc-pve 2>/dev/null); do
    version=${row##*,} name=${row#*,}; name=${name%%,*}
    case $row in install,*,?*|hold,*,?*) ;; *) continue ;; esac
    printf 'installed %s %s\n' "$name" "$version"
    case ${row%,*},${version#*:} in
    install,docker*,1?.*|install,docker*,2[0-8].*) old=$name ;;
    install,containerd.io,1.*) [ $confined = no ] || set -- "$name" ;;
    esac
done
if [ -n "$old" ] && ! grep -qs '"min-api-version"' /etc/docker/daemon.json &&
    ! grep -rqs '^[^#]*DOCKER_MIN_API_VERSION' /etc/systemd/system/docker.service.d; then
    systemctl is-active --quiet docker.service || exit 0
    ids=$(docker ps -q) || exit
    rows=''
    [ -z "$ids" ] || rows=$(docker inspect --type container \
        --format '{{.Name}},{{.Config.Image}},{{.Image}}' $ids) || exit
    for row in $rows; do
        name=${row%%,*} image=${row#*,}; image=${image%,*}
        case $image in *traefik*|*portainer*|*watchtower*) ;; *) continue ;; esac
        uses=$(docker inspect --type container \
            --format '{{json .Mounts}}{{json .Args}}{{json .Config.Env}}' "$name") || exit
        case $image$uses in
        *watchtower*DOCKER_API_VERSION=1.4[4-9]*|*watchtower*DOCKER_API_VERSION=1.5*) continue ;;
        *docker.sock*|*providers.docker*|*DOCKER_HOST=*) ;;
        *) continue ;;
        esac
        built=$(docker inspect --type image --format '{{.Created}}' "${row##*,}") || exit
        printf 'client %s %s %s\n' "${name#/}" "$image" "${built%%[T ]*}"
        set -- "$@" $old; old=''
    done
fi
[ $# -gt 0 ] || exit 0
policy=$(apt-cache -o Dir::Cache::pkgcache= -o Dir::Cache::srcpkgcache= policy "$@") || exit
case $policy in *Installed:*Candidate:*) ;; *) echo 'apt-cache policy names no candidate' >&2; exit 1 ;; esac
printf '%s\n' "$policy" | while read -r key value; do
    case $key$value in
    *table:) ;;
    *:) name=${key%:} ;;
    Installed:*) version=$value ;;
    Candidate:[0-9]*) [ "$value" = "$version" ] || printf 'due %s %s\n' "$name" "$value" ;;
    esac
done
