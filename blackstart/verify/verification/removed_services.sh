# shellcheck shell=sh

#: containers
@DOCKER_RUNS@ || exit 1
docker ps -a --format '{{.Names}}|{{.State}}|{{.Ports}}|{{.Label "com.docker.compose.service"}}|{{.Label "com.docker.compose.project.working_dir"}}|{{.Label "com.docker.compose.project.config_files"}}'

#: missing_units
for unit in @UNITS@; do
    [ "$(systemctl show -p LoadState --value -- "$unit")" != not-found ] ||
        systemctl -q is-active -- "$unit" || printf '%s\n' "$unit"
done

#: defined_services
cd -- @DIRECTORY@ || exit
if docker compose version >/dev/null 2>&1; then
    docker compose @FILES@ --profile '*' config --services
else
    docker-compose @FILES@ config --services
fi

#: is_project_deleted
# A disk that is not mounted leaves the parent directory empty, or missing too.
directory=@DIRECTORY@
if [ -e "$directory" ]; then
    ! mountpoint -q -- "$directory" && files=$(ls -A -- "$directory") && [ -n "$files" ] &&
        ! printf '%s\n' "$files" | grep -qE '\.ya?ml$'
else
    [ -n "$(ls -A -- "$(dirname -- "$directory")")" ]
fi
