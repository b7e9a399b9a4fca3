# shellcheck shell=sh
# Runs in a twin, as root.

#: use_transport
# DIRECTORY. Translations are not downloaded, because each file takes a round trip over ssh.
eval "$(apt-config shell parts Dir::Etc::Parts/d)"
chmod +x "$1/method" && cat >"${parts:?}zz-blackstart-twin" <<END
Dir::Bin::Methods::http "$1/method";
Dir::Bin::Methods::https "$1/method";
APT::Sandbox::User "root";
Acquire::Retries "0";
Acquire::PDiffs "false";
Acquire::Languages "none";
END

#: has_apt
command -v apt-get || :

#: engine
docker ps -q >/dev/null &&
    docker info --format '[{{json .IndexServerAddress}},{{json .RegistryConfig}},{{json .Architecture}}]' &&
    docker version --format '{{.Server.Os}}/{{.Server.Arch}}'

#: load
docker load -i image.tar && rm image.tar
