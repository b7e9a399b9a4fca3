# shellcheck shell=sh disable=SC2154 # the prologue sets jobs
# Runs in a twin, as root.

#: job
# The pause lets ssh report the start before the script can cut the connection.
sleep 1
chmod 700 script && script=$PWD/script && cd && BLACKSTART_TWIN=@NAME@ "$script" </dev/null

#: output
# A line that the limit cuts is dropped, because part of a secret cannot be masked.
{ echo; tail -c 1000000 "$jobs/change/log" 2>/dev/null; } | tail -c 1000000 | tail -n +2
