"""Hosts on which the obvious command would do harm, or would not help, so that none is a fix."""

from tests.fixes.case import CONTAINER_PACKAGES, Case, Check, Group, Loss

UNITS = Group(
    name="jobs-and-alerts",
    boot_budget_s=15,
    setup=r"""
        cd /etc/systemd/system
        printf '%s\n' '[Unit]' After=network.target '[Install]' WantedBy=multi-user.target \
            '[Service]' Type=oneshot RemainAfterExit=yes 'ExecStart=sleep 8' \
            'ExecStart=sh -c "ip address add 192.0.2.53/24 dev eth0"' >alias.service
        systemctl enable --now alias
    """,
    cases=[
        Case(
            name="running-job-without-an-install-section",
            advice="a one-off job needs no change",
            breaks=r"""
                printf '%s\n' '[Service]' 'ExecStart=sleep 900' >/etc/systemd/system/restore.service
                systemctl start restore
            """,
            finding=Loss("units/restore.service"),
        ),
        Case(
            name="running-job-that-is-not-enabled",
            advice="conflicts with no other unit: systemctl enable --now import.service",
            breaks=r"""
                printf '%s\n' '[Install]' WantedBy=multi-user.target '[Service]' \
                    'ExecStart=sleep 900' >/etc/systemd/system/import.service
                systemctl start import
            """,
            finding=Loss("units/import.service"),
        ),
        Case(
            name="server-that-would-be-in-an-ordering-cycle",
            advice="ordering cycle",
            breaks="serve kiosk 8082 '[Unit]' After=graphical.target; systemctl disable kiosk",
            finding=Loss("units/kiosk.service"),
        ),
        Case(
            name="daemon-whose-failure-sends-an-alert",
            advice="nothing relies on its failure",
            setup=r"""
                printf '%s\n' '[Service]' Type=oneshot 'ExecStart=touch /run/alerted' \
                    >/etc/systemd/system/alert.service
                cat >/opt/blog.py <<'END'
                import socket, sys, time
                try:
                    listener = socket.create_server(("192.0.2.53", 8081))
                except OSError as error:
                    sys.exit(f"bind to 192.0.2.53 failed: {error}")
                time.sleep(900)
                END
                serve blog 8081 ExecStart= 'ExecStart=python3 /opt/blog.py' \
                    '[Unit]' After=alias.service OnFailure=alert.service
            """,
            breaks_later="sed -i /After=alias/d /etc/systemd/system/blog.service",
            finding=Loss("units/blog.service"),
        ),
    ],
)
FILES = Group(
    name="shares-and-unit-files",
    packages=["sshfs"],
    client_setup="""
        mkdir -p /srv/share && echo hello >/srv/share/index.html
        setsid -f busybox nc -ll -p 2222 -e /usr/lib/openssh/sftp-server &>/dev/null </dev/null
    """,
    setup="""
        echo 'c /dev/fuse 0666 - - - 10:229' >/etc/tmpfiles.d/fuse.conf
        mkdir /run/disk/apps /srv/apps
        echo '/run/disk/apps /srv/apps none bind 0 0' >>/etc/fstab
    """,
    cases=[
        Case(
            name="timer-mirrors-a-required-share",
            advice="add _netdev,nofail",
            setup=r"""
                echo '192.0.2.1:/srv/share /mnt/share fuse.sshfs directport=2222 0 0' >>/etc/fstab
                cd /etc/systemd/system
                printf '%s\n' '[Unit]' Requires=remote-fs.target After=remote-fs.target \
                    '[Service]' Type=oneshot 'ExecStart=cp -r /mnt/share /srv' >mirror.service
                printf '%s\n' '[Timer]' OnBootSec=1 '[Install]' WantedBy=timers.target >mirror.timer
                systemctl enable mirror.timer
            """,
            finding=Check("network_mount_is_not_required"),
        ),
        Case(
            name="unit-file-on-a-separate-mount",
            advice="RequiresMountsFor=/srv/apps",
            breaks=r"""
                printf '%s\n' '[Install]' WantedBy=multi-user.target '[Service]' \
                    'ExecStart=busybox httpd -f -p 8083 -h /srv/www' >/srv/apps/notes.service
                systemctl enable --now /srv/apps/notes.service
            """,
            finding=Check("unit_files_are_readable_at_boot", "is on /srv/apps"),
        ),
        Case(
            name="unit-that-was-not-loaded-at-boot",
            advice="RequiresMountsFor=/srv/apps",
            finding=Loss("notes.service no longer runs: its unit file could not be read"),
            manual_repair="""
                cp --remove-destination /srv/apps/notes.service /etc/systemd/system
                systemctl reenable notes
            """,
            request="get home:8083",
        ),
        Case(
            name="script-that-its-user-cannot-read",
            advice="let the user nobody read and execute it",
            setup=r"""
                printf '%s\n' '#!/bin/sh' 'exec busybox httpd -f -p 8084 -h /srv/www' >/opt/feed
                chmod 755 /opt/feed
                serve feed 8084 User=nobody ExecStart= ExecStart=/opt/feed
            """,
            breaks="chmod 600 /opt/feed",
            finding=Check("conditions_of_units_hold"),
            manual_repair="chmod 755 /opt/feed",
            request="get home:8084",
        ),
    ],
)
CONTAINERS = Group(
    name="containers-without-their-data",
    packages=CONTAINER_PACKAGES,
    boot_budget_s=30,
    setup="""
        systemctl enable --now docker
        tar -ch /bin/busybox /srv/www $(ldd /bin/busybox | grep -o '/[^ ]*') | docker import - web
    """,
    expected_losses=["/srv/photos", "trial"],
    cases=[
        Case(
            name="volume-on-a-disk-that-was-mounted-by-hand",
            advice="do not start it yet, because it may need this: /srv/photos",
            breaks="""
                mkdir /run/disk/photos /srv/photos; echo photo >/run/disk/photos/index.html
                mount --bind /run/disk/photos /srv/photos
                docker run -d --name gallery --init -p 8080:80 -v /srv/photos:/data \\
                    web /bin/busybox httpd -f -h /data
            """,
            finding=Loss("containers/gallery"),
        ),
        Case(
            name="volume-that-was-moved",
            advice="the volume /opt/notes is missing",
            breaks="""
                mkdir /opt/notes; echo note >/opt/notes/index.html
                docker run -d --name notes --init -p 8081:80 -v /opt/notes:/data \\
                    web /bin/busybox httpd -f -h /data
            """,
            breaks_later="mv /opt/notes /opt/notes-moved",
            finding=Loss("containers/notes"),
        ),
        Case(
            name="unit-whose-container-name-is-taken",
            advice="-u wiki.service",
            breaks=r"""
                run='docker run --name wiki --init -p 8082:80 web /bin/busybox httpd -f -h /srv/www'
                printf '%s\n' '[Unit]' Requires=docker.service After=docker.service '[Install]' \
                    WantedBy=multi-user.target '[Service]' "ExecStart=$run" \
                    >/etc/systemd/system/wiki.service
                systemctl enable --now wiki; sleep 3
            """,
            finding=Loss("units/wiki.service"),
            absent=Loss("containers/wiki"),
        ),
        Case(
            name="trial-uses-the-port-of-a-stopped-container",
            advice="do not start it yet, because it may need this: mounted by hand",
            breaks="""
                docker run -d --name prod --restart always --init -p 8083:80 \\
                    web /bin/busybox httpd -f -h /srv/www
                docker stop prod
                docker run -d --name trial --rm --init -p 8083:80 \\
                    web /bin/busybox httpd -f -h /srv/www
            """,
            finding=Check("containers_start_with_the_engine"),
            absent=Check("no_stopped_container_takes_a_port"),
            manual_repair="true",
            request="get home:8083",
        ),
    ],
)
GROUPS = [UNITS, FILES, CONTAINERS]
