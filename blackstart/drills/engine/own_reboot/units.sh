# shellcheck shell=sh
#: install
set -e
mkdir -p @WANTS@
printf %s @SECOND_HALF@ >@FILE@
printf %s @RECORDER@ >/run/systemd/system/@RECORDER_UNIT@
chmod 644 @FILE@ /run/systemd/system/@RECORDER_UNIT@
systemctl start @RECORDER_UNIT@
sync @FILE@ /etc/systemd/system
ln -sf @FILE@ @WANTS@/
sync @WANTS@

#: remove
set -e
rm -f @LINK@
systemctl stop @RECORDER_UNIT@ 2>/dev/null || :
rm -f @FILE@ /run/systemd/system/@UNIT@ /run/systemd/system/@RECORDER_UNIT@
sync /etc/systemd/system
