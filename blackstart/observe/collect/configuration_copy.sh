# shellcheck shell=sh

#: copy
# Hidden files are incomplete, and empty ones are not archives (the backup guard has the same rule).
cd @DIRECTORY@ || exit 1
newest=$(find . -type f -size +0 ! -path '*/.*' '(' -name '*.tar' -o -name '*.tar.*' \
    -o -name '*.tgz' ')' -exec stat -c '%Y %n' {} + | sort -n | tail -n 1)
# If everything was readable and there is no archive, that is a valid result.
[ -n "$newest" ] || { find . >/dev/null && echo none; exit; }
file=${newest#* }
echo "$(date +%s) $newest"
tar -tvf "$file" || exit 1
echo --
tar -xOf "$file" >/dev/null || exit 1
tar -tf "$file" | grep -E '@PUBLIC@' | tar -xOf "$file" -T - | base64
