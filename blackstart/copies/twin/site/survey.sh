# shellcheck shell=sh

#: extras
[ ! -e /dev/kvm ] || echo kvm
[ -z "$(ip -o -4 address show dynamic 2>/dev/null)" ] || echo leased
sed -n '/[ ,]addr=/s/^/mount /p' /proc/1/mountinfo
