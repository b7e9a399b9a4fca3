# shellcheck shell=sh
# Runs in a twin, as root.

#: ssh
# SINCE. Prints sshd's complaints about its configuration, and then its latest messages.
sshd -t 2>&1 | grep -v 'Missing privilege separation' | head -n 3
journalctl -q -r -n 100 -o cat --since "@$1" -u 'ssh*' 2>/dev/null |
    grep -iE 'not allowed|refused|error|fatal|bad |denied|^Stopped|Server listening' | head -n 5
:
