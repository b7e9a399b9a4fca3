# shellcheck shell=sh

#: unit
systemctl show -p Result -p ConditionResult -p Requires -p Requisite -p BindsTo -- @UNIT@
# What systemd logs before journald runs, such as a bad setting or a cycle, has no unit.
dmesg | grep -F ' systemd[1]: ' | grep -F -- @UNIT@ | tail -n 5
journalctl -b -q --no-pager --no-hostname -o short-monotonic -n 60 --unit=@UNIT@
# Many servers log to files of their own. systemd created this socket when it started.
find /var/log/@NAME@ -maxdepth 1 -name '*.log' ! -name '*access*' -newer /run/systemd/notify 2>/dev/null |
    head -n 4 | while read -r file; do
        tail -n 12 "$file" | while read -r line; do printf 'file %s: %s\n' "${file##*/}" "$line"; done
    done
grep -hs '^Condition' "$(systemctl show --value -p FragmentPath -- @UNIT@)"
:

#: container
@ENGINE@ inspect --type container --format \
    '{{.State.Error}} OOMKilled={{.State.OOMKilled}} {{range .Mounts}}{{.Source}} {{end}}' -- @NAME@
@ENGINE@ logs --tail 20 -- @NAME@ 2>&1
:
