# shellcheck shell=sh

#: units
systemctl @OPTIONS@ show -p @PROPERTIES@ -- @UNITS@

#: container
grep '^btime ' /proc/stat
@ENGINE@ inspect --type container --format @FORMAT@ -- @NAME@
