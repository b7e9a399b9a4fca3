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

#: method
# A transport for apt (see apt's doc/method.dbk) that has no network. It writes each URL, without
# credentials, to ID.request, and waits for ID.reply, which is `found` if ID.body has the file.
cd "${0%/*}" || exit
printf '100 Capabilities\nVersion: 1.0\nSend-URI-Encoded: true\n\n'
number=0 uri=''
while read -r key value; do
    case $key in URI:) uri=$value ;; Filename:) file=$value ;; esac
    if [ -n "$key" ] || [ -z "$uri" ]; then continue; fi
    number=$((number + 1))
    id=$$-$number
    printf '%s\n' "$uri" | sed -E 's,://[^ /]*@,://,' >$id.new && mv $id.new $id.request
    until [ -s $id.reply ]; do sleep 1; [ -e method ] || exit; done
    if [ "$(cat $id.reply)" = found ] && mv $id.body "$file"; then
        size=$(wc -c <"$file")
        printf '201 URI Done\nURI: %s\nFilename: %s\nSize: %s\n' "$uri" "$file" "$size"
        printf 'Checksum-FileSize-Hash: %s\n' "$size"
        for hash in SHA256 SHA512; do
            printf '%s-Hash: %s\n' $hash "$("sha${hash#SHA}sum" <"$file" | cut -d ' ' -f 1)"
        done
    else
        printf '400 URI Failure\nURI: %s\nMessage: %s\n' "$uri" "$(cat $id.reply)"
        echo 'FailReason: HttpError404'
    fi
    echo
    uri=''
done

#: requests
# DIRECTORY. Prints `ID URL` for each request without a reply.
cd "$1" || exit
for file in *.request; do
    [ ! -e "$file" ] || [ -e "${file%.*}.reply" ] || echo "${file%.*} $(cat "$file")"
done
