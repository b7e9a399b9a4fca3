# shellcheck shell=sh
# shellcheck disable=SC2016 # the formats of other programs

#: images
command -v docker >/dev/null || exit 0
@DOCKER_RUNS@ || exit 0
unset DOCKER_HOST; export DOCKER_CONTEXT=default
exec docker images --all --no-trunc --digests --format '{{.ID}} {{.Repository}} {{.Tag}} {{.Digest}}'

#: details
# Prints KIND PACKAGE VALUE. A `pristine` file in /etc has the content that its package has shipped.
set -- @PACKAGES@
wanted='/(s?bin|libexec)/[^ ]+$|/systemd/system/[^/]+\.(service|socket)$'
if [ ! -s /var/lib/dpkg/status ]; then
    rpm -q --qf 'installed %{NAME} %{INSTALLTIME}\n' "$@" | grep '^installed '
    rpm -q --qf '[file %{=NAME} %{FILENAMES}\n]' "$@" | grep -E "$wanted"
    exit 0
fi
echo 'manager - dpkg'
dpkg-query -W -f 'installed ${Package} ${db-fsys:Last-Modified}\n' "$@" 2>/dev/null
dpkg-query -W -f '${Conffiles}\n' "$@" 2>/dev/null | awk 'NF == 2 { print $2 "  " $1 }' |
    LC_ALL=C md5sum -c 2>/dev/null | sed -n 's/^\(.*\): OK$/pristine - \1/p'
for package; do
    grep -hsE "$wanted" "/var/lib/dpkg/info/$package.list" "/var/lib/dpkg/info/$package":*.list |
        sed "s/^/file $package /"
    for file in "/var/cache/apt/archives/$package"_*.deb; do
        [ ! -f "$file" ] || echo "cached $package $file"
    done
done
