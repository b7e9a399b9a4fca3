# shellcheck shell=sh disable=SC2154 # apt-config sets list and parts
# Runs in a twin, as root.

#: codename
sed -n 's/^VERSION_CODENAME=//p' /etc/os-release | tr -d "\"'"

#: switch
# OLD NEW. Replaces the codename in suites such as OLD-security and OLD/updates, but not in the
# names of keyrings or in URLs. An overdue apt-daily would hold the lock of the package lists.
[ ! -d /run/systemd/system ] || systemctl stop 'apt-daily*.timer' apt-daily.service 2>/dev/null
eval "$(apt-config shell list Dir::Etc::SourceList/f parts Dir::Etc::SourceParts/d)"
for file in "$list" "$parts"*.list "$parts"*.sources; do
    [ ! -f "$file" ] || sed -E -i --follow-symlinks \
        "/^[[:space:]]*(deb|deb-src|Suites:)([[:space:]]|$1)|^[[:space:]]+[a-z -]+\$/I {
            :again
            s,(^Suites:|[[:space:]])$1([-/[:space:]]|\$),\\1$2\\2,
            t again
        }" "$file" || exit
done

#: update
# Only the lists that planning needs are requested.
chmod +x method
apt-get -q update -o APT::Update::Error-Mode=any -o APT::Sandbox::User=root \
    -o Dir::Bin::Methods::http="$PWD/method" -o Dir::Bin::Methods::https="$PWD/method" \
    -o Acquire::Retries=0 -o Acquire::PDiffs=false -o Acquire::Languages=none \
    -o Acquire::IndexTargets::deb-src::Sources::DefaultEnabled=false \
    -o Acquire::IndexTargets::deb::Contents-deb::DefaultEnabled=false \
    -o Acquire::IndexTargets::deb::DEP-11::DefaultEnabled=false >output 2>&1
status=$?
sed -E 's,://[^ /]*@,://,g' output | grep -E '^[EW]: ' | head -n 3
# apt before 2.1.16 exits with 0 although a download has failed.
! grep -q '^W: Some index files failed' output && exit $status
