"""Services that run, but that the next boot would not start."""

from blackstart.model.repairs.drop_ins import FIRST_TRIGGER
from blackstart.model.repairs.permissions import MAKE_EXECUTABLE
from blackstart.model.repairs.units import CONTROL_SERVICE, ENABLE_SERVICE
from tests.fixes.case import Case, Check, Group, Loss

GROUPS = [
    Group(
        name="disabled-services",
        sudo=True,
        cases=[
            Case(
                name="service-disabled-during-maintenance",
                kinds=[ENABLE_SERVICE],
                setup="serve wiki 8080",
                breaks_later="systemctl disable wiki",
                finding=Loss("wiki.service"),
                request="get home:8080",
            ),
            Case(
                name="timer-without-a-first-trigger",
                kinds=[FIRST_TRIGGER, CONTROL_SERVICE],
                setup=r"""
                    cd /etc/systemd/system
                    printf '%s\n' '[Service]' Type=oneshot 'ExecStart=touch /run/saved' \
                        '[Install]' WantedBy=multi-user.target >save.service
                    printf '%s\n' '[Timer]' OnUnitActiveSec=3 AccuracySec=1 \
                        '[Install]' WantedBy=timers.target >save.timer
                    systemctl enable --now save.timer save.service
                """,
                breaks_later="systemctl disable save.service",
                finding=Loss("save.timer"),
                request="ssh home test -e /run/saved",
            ),
            Case(
                name="program-of-an-unprivileged-service-is-not-executable",
                kinds=[MAKE_EXECUTABLE],
                setup="""
                    cp /bin/busybox /opt/httpd
                    serve feed 8081 User=nobody ExecStart= \\
                        'ExecStart=/opt/httpd -f -p 8081 -h /srv/www'
                """,
                breaks="chmod 644 /opt/httpd",
                finding=Check("conditions_of_units_hold"),
                request="get home:8081",
            ),
        ],
    ),
]
