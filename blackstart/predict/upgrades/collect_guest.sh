# shellcheck shell=sh
# shellcheck disable=SC2086 # lists are split into words on purpose
# shellcheck disable=SC2016 # apt and dpkg fill in their own fields
# shellcheck disable=SC2218 # each part is a script of its own

#: installed
command -v apt-get >/dev/null || { echo 'no apt'; exit 0; }
dpkg-query -W -f '${db:Status-Status} ${Package}:${Architecture} ${Version}\n'

#: sources
# Credentials in URLs, including those in apt's errors, never leave the guest. `--no-release-info`
# also shows the sources that have no lists yet.
hide() { printf '%s\n' "$1" | sed -E 's,://[^ /]*@,://,g'; }
text=$(apt-get -o Dir::Cache::pkgcache= -o Dir::Cache::srcpkgcache= indextargets --no-release-info \
    --format 'source $(REPO_URI) $(RELEASE) $(METAKEY) $(FILENAME)' 'Created-By: Packages' 2>&1) ||
    { hide "$text" >&2; exit 1; }
hide "$text"
printf '%s\n' "$text" | while read -r word uri _ _ file; do
    [ "$word" = source ] || continue
    printf 'directory %s\n' "${file%/*}"
    case $uri in mirror+file:*|mirror+copy:*) uri=${uri%/}; printf 'mirrors %s\n' "${uri#*:}" ;; esac
done | sort -u | while read -r word path; do
    if [ "$word" = directory ]; then
        stat -L -c 'list %Y %n' "$path"/*Release "$path"/*Packages* 2>/dev/null
    else
        hide "$(head -n 200 "$path")" | while read -r line; do
            printf 'mirror %s %s\n' "$path" "$line"
        done
    fi
done
hide "$(apt-config dump | grep -iE '^Acquire::https?::Proxy(::[^ ]+)? ')"
date '+now %s'

#: plan
# `--print-uris` takes no lock and writes no log. apt builds no cache, runs no hooks, and does not
# see downloaded packages, which it would omit. It prints MD5 by default, and no digest if a
# repository lacks the requested one.
hide() { printf '%s\n' "$1" | sed -E 's,://[^ /]*@,://,g'; }
for digest in SHA256 SHA512; do
    text=$(printf '%s\n' '#clear APT::Install::Pre-Invoke;' '#clear AptCli::Hooks;' |
        apt-get -c /dev/stdin -o Dir::Cache::pkgcache= -o Dir::Cache::srcpkgcache= \
        -o Dir::Cache::archives=/proc/none -o Dir::Log::Planner= -o Dir::Log::Solver= \
        -o quiet=1 -o APT::Get::Assume-Yes=false -o APT::Get::Show-Versions=false \
        -o APT::Get::Simulate=false -o Acquire::ForceHash=$digest \
        --print-uris dist-upgrade 2>&1) ||
        { hide "$text" | grep -E '^(E:| .*(Depends|Breaks|Conflicts):)' >&2; exit 1; }
    hide "$text"
    printf '%s\n' "$text" | grep -qE "^'.* [0-9]+ *\$" || break
done

#: project
# $1: the project's directory. A stopped engine is not queried, as that would start it. Compose is
# called with the files that the project was started with. Its output and errors may contain
# passwords, so only the keys that affect a pull leave the guest.
systemctl is-active --quiet docker.service snap.docker.dockerd.service ||
    { echo 'docker.service is not active' >&2; exit 1; }
unset DOCKER_HOST; export DOCKER_CONTEXT=default
cd -- "$1" || exit
docker info --format \
    'engine [{{json .IndexServerAddress}},{{json .RegistryConfig}},{{json .Architecture}}]' || exit
docker version --format 'platform {{.Server.Os}}/{{.Server.Arch}}' || exit
label=com.docker.compose.project started=''
for directory in "$(pwd -P)" "${1%/}"; do
    ids=$(docker ps -aq --filter "label=$label.working_dir=$directory" \
        --filter label=com.docker.compose.oneoff=False) || exit
    [ -z "$ids" ] || break
done
if [ -n "$ids" ]; then
    docker inspect --type container --format \
        'container [{{json (index .Config.Labels "com.docker.compose.service")}},{{json .Config.Image}},{{json .Image}}]' \
        $ids || exit
    images=$(docker inspect --type container --format '{{.Image}}' $ids) || exit
    # containerd's store forgets an image whose tag has moved, even while a container uses it.
    docker inspect --type image --format 'image [{{json .Id}},{{json .RepoDigests}}]' \
        $images 2>/dev/null
    started=$(docker inspect --type container --format \
        '{{index .Config.Labels "com.docker.compose.project.config_files"}}|{{index .Config.Labels "com.docker.compose.project.environment_file"}}' \
        $ids | head -n 1)
fi
set -f; set --; IFS=,
for file in ${started%%|*}; do
    [ -e "$file" ] || file=${file##*/}
    set -- "$@" -f "$file"
done
for file in ${started#*|}; do set -- "$@" --env-file "$file"; done
unset IFS
if docker compose config --help 2>/dev/null | grep -q 'compose.* config\|compose.* convert'; then
    text=$(docker compose "$@" --project-directory . --profile '*' config 2>/dev/null)
else
    text=$(docker-compose "$@" --project-directory . config 2>/dev/null)
fi || { echo '`docker compose config` fails there' >&2; exit 1; }
printf '%s\n' "$text" |
    grep -E '^(  )?[^ ]+:$|^    (image|platform|pull_policy): |^    build:' |
    sed -E 's/^ +build:.*/    build:/' -
