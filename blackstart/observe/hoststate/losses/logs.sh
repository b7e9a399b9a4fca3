# shellcheck shell=sh

#: unit
systemctl show -p Result -p ConditionResult -p Requires -p Requisite -p BindsTo -- @UNIT@
# What systemd logs before journald runs, such as a bad setting or a cycle, has no unit.
dmesg | grep -F ' systemd[1]: ' | grep -F -- @UNIT@ | tail -n 5
journalctl --all -b -q --no-pager --no-hostname -o short-monotonic -n 60 --unit=@UNIT@
# That misses a helper of systemd, such as (sd-listen), if it ended before journald looked it up.
journalctl --all -b -q --no-pager --no-hostname -o short-monotonic -n 8 UNIT=@UNIT@ _UID=0
# Many servers log to files of their own. systemd created this socket when it started.
find /var/log/@NAME@ -maxdepth 1 -name '*.log' ! -name '*access*' -newer /run/systemd/notify 2>/dev/null |
    head -n 4 | while read -r file; do
        tail -n 12 "$file" | while read -r line; do printf 'file %s: %s\n' "${file##*/}" "$line"; done
    done
# systemd drops a job to break an ordering cycle. In a container it logs that only to the console.
systemctl -q is-active -- @UNIT@ || systemctl -q is-failed -- @UNIT@ ||
    systemctl show -p UnitFileState -- @UNIT@ | grep -qE '=(disabled|masked)' ||
    systemd-analyze verify --man=no default.target 2>&1 | grep -E 'ordering cycle|Found dependency on' |
    head -n 8 | sed 's/^/order /'
df -Pk / /var/lib /var/log 2>/dev/null | sed -n 's/.* [0-9]\{1,3\} *100% \(.*\)/full \1/p'
grep -hs '^Condition' "$(systemctl show --value -p FragmentPath -- @UNIT@)"
:

#: container
# A query would start a stopped Docker through its socket, and with it the containers.
engine=@ENGINE@
if [ "$engine" = docker ]; then
    @DOCKER_RUNS@ || exit 0
    unset DOCKER_HOST; export DOCKER_CONTEXT=default
fi
@ENGINE@ inspect --type container --format \
    '{{.State.Error}} OOMKilled={{.State.OOMKilled}} {{range .Mounts}}{{.Source}} {{end}}' -- @NAME@
@ENGINE@ logs --tail 20 -- @NAME@ 2>&1
:
