# shellcheck shell=sh
# Runs in a twin, as root.

#: method
# A transport for apt (see apt's doc/method.dbk) that has no network. It writes each URL, without
# credentials, to ID.request, and waits for ID.reply, which is `found` if ID.body has the file.
cd "${0%/*}" || exit
printf '100 Capabilities\nVersion: 1.0\nSend-URI-Encoded: true\n\n'
number=0 uri='' started=$(date +%s)
while read -r key value; do
    case $key in URI:) uri=$value ;; Filename:) file=$value ;; esac
    if [ -n "$key" ] || [ -z "$uri" ]; then continue; fi
    number=$((number + 1))
    id=$started-$$-$number
    printf '%s\n' "$uri" | sed -E 's,://[^ /]*@,://,' >"$id.new" && mv "$id.new" "$id.request"
    until [ -s "$id.reply" ]; do sleep 1; [ -e method ] || exit; done
    if [ "$(cat "$id.reply")" = found ] && mv "$id.body" "$file"; then
        size=$(wc -c <"$file")
        printf '201 URI Done\nURI: %s\nFilename: %s\nSize: %s\n' "$uri" "$file" "$size"
        printf 'Checksum-FileSize-Hash: %s\n' "$size"
        for hash in SHA256 SHA512; do
            printf '%s-Hash: %s\n' $hash "$("sha${hash#SHA}sum" <"$file" | cut -d ' ' -f 1)"
        done
    else
        printf '400 URI Failure\nURI: %s\nMessage: %s\n' "$uri" "$(cat "$id.reply")"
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
