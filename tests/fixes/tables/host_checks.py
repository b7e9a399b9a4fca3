"""Edits of fstab and the journal, which checks suggest before a reboot."""

from blackstart.model.repairs.fstab import FSTAB_NOFAIL, FSTAB_TYPO
from blackstart.model.repairs.journal import PERSISTENT_JOURNAL
from tests.fixes.case import Case, Check, Group

GROUPS = [
    Group(
        name="host-checks",
        sudo=True,
        packages=["sshfs"],
        client_setup="""
            mkdir -p /srv/share && echo hello >/srv/share/index.html
            setsid -f busybox nc -ll -p 2222 -e /usr/lib/openssh/sftp-server &>/dev/null </dev/null
        """,
        setup="echo 'c /dev/fuse 0666 - - - 10:229' >/etc/tmpfiles.d/fuse.conf",
        cases=[
            Case(
                name="misspelled-option-on-a-line-that-has-moved",
                kinds=[FSTAB_TYPO],
                setup="echo 'tmpfs /srv/cache tmpfs size=1m,noatime 0 0' >>/etc/fstab",
                breaks="sed -i s/noatime/noatmie/ /etc/fstab",
                breaks_later="sed -i '1i # A new first line' /etc/fstab",
                finding=Check("mount_options_are_valid"),
                request="ssh home findmnt /srv/cache | grep noatime",
            ),
            Case(
                name="required-shares-of-which-one-is-down",
                kinds=[FSTAB_NOFAIL],
                setup="""
                    cat >>/etc/fstab <<END
                    192.0.2.1:/srv/share /mnt/up fuse.sshfs directport=2222 0 0
                    192.0.2.1:/srv/share /mnt/down fuse.sshfs directport=2223,_netdev 0 0
                    END
                    echo '@reboot root cp /mnt/up/index.html /run/copy' >/etc/cron.d/copy
                    systemctl enable cron
                """,
                breaks="! systemctl is-active remote-fs.target",
                finding=Check("network_mount_is_not_required"),
                request="ssh home 'systemctl is-active remote-fs.target && cat /run/copy'",
            ),
            Case(
                name="vendor-makes-the-journal-volatile",
                kinds=[PERSISTENT_JOURNAL],
                condition="if the logs may be written to the disk",
                setup="""
                    mkdir -p /usr/lib/systemd/journald.conf.d
                    printf '[Journal]\\nStorage=volatile\\n' \\
                        >/usr/lib/systemd/journald.conf.d/40-volatile.conf
                """,
                breaks="rm -rf /var/log/journal; echo before the fix | systemd-cat -t marker",
                finding=Check("last_boot_ended_in_order", "not persistent"),
                request="ssh home journalctl -b -1 -t marker | grep 'before the fix'",
            ),
        ],
    ),
]
