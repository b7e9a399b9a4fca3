# shellcheck shell=sh

#: podman
# Each running container has a conmon, so Podman itself, which writes when it runs, is not needed.
grep -lx conmon /proc/[0-9]*/comm 2>/dev/null | while IFS=/ read -r _ _ pid _; do
    tr '\0' '\n' <"/proc/$pid/cmdline" | awk '
        previous == "-n" || previous == "--name" { name = $0 }
        $0 == "-e" || $0 == "--exec" { skip = 1 }
        { previous = $0 }
        END { if (name != "" && !skip) printf "%s ", name }'
    sed -n 's/^0:://p' "/proc/$pid/cgroup"
done 2>/dev/null
:

#: unit
systemctl show -p Result -p ConditionResult -p Requires -p Requisite -p BindsTo -- @UNIT@
# What systemd logs before journald runs, such as a bad setting or a cycle, has no unit.
dmesg | grep -F ' systemd[1]: ' | grep -F -- @UNIT@ | tail -n 5
journalctl -b -q --no-pager --no-hostname -o short-monotonic -n 60 --unit=@UNIT@
grep -hs '^Condition' "$(systemctl show --value -p FragmentPath -- @UNIT@)"
:

#: container
@ENGINE@ inspect --type container --format \
    '{{.State.Error}} OOMKilled={{.State.OOMKilled}} {{range .Mounts}}{{.Source}} {{end}}' -- @NAME@
@ENGINE@ logs --tail 20 -- @NAME@ 2>&1
:

#: kernel
dmesg | grep -E @PATTERN@ | tail -n 10
