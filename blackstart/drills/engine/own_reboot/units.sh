# shellcheck shell=sh
#: install
set -e
mkdir -p @WANTS@
printf %s @SECOND_HALF@ >@FILE@
printf %s @RECORDER@ >/run/systemd/system/@RECORDER_UNIT@
chmod 644 @FILE@ /run/systemd/system/@RECORDER_UNIT@
systemctl start @RECORDER_UNIT@
sync -f @FILE@
ln -sf @FILE@ @WANTS@/
sync -f @WANTS@

#: remove
set -e
rm -f @LINK@
systemctl stop @RECORDER_UNIT@ 2>/dev/null || :
rm -f @FILE@ /run/systemd/system/@UNIT@ /run/systemd/system/@RECORDER_UNIT@
sync -f /etc/systemd/system

#: delayed_shutdown
[ ! -e /run/systemd/shutdown/scheduled ] || echo 'b true'
busctl get-property org.freedesktop.login1 /org/freedesktop/login1 org.freedesktop.login1.Manager \
    PreparingForShutdown 2>/dev/null || :

#: error
journalctl -q -o cat -p err -n 1 --since=@@SINCE@ _SYSTEMD_UNIT=@UNIT@ 2>/dev/null || :
