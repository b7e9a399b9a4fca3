# shellcheck shell=sh
# These scripts run in a twin, never on a real host.

#: observe
command -v perl >/dev/null || exit 0
rm -rf @DIRECTORY@ && mkdir -m 755 @DIRECTORY@ && cd @DIRECTORY@ || exit
# Before Linux 5.11, BPF maps count as locked memory.
# shellcheck disable=SC3045 # dash, bash and BusyBox have it
ulimit -l unlimited 2>/dev/null
: >output
{ setsid perl -e @PROGRAM@ -- @DIRECTORY@ @ARGUMENTS@; echo exited; } >>output 2>/dev/null &
until grep -qxE 'ready|exited' output; do sleep 0.5; done

#: collect
cd @DIRECTORY@ 2>/dev/null || exit 0
: >stop
until grep -qxE 'end|exited' output; do sleep 0.5; done
cat output
cd / && rm -rf @DIRECTORY@
