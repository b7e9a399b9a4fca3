# shellcheck shell=sh

#: routes
# One line for each command. A kernel may lack IPv6 or policy routing.
routes=$(ip -j -4 route show table all 2>/dev/null) ||
    { echo 'unavailable the host has no ip(8) that prints JSON'; exit 0; }
printf '%s\n' "${routes:-[]}"
for words in '-6 route show table all' '-4 rule' '-6 rule'; do
    # shellcheck disable=SC2086 # the words are split on purpose
    listed=$(ip -j $words 2>/dev/null) || listed=''
    printf '%s\n' "${listed:-[]}"
done
