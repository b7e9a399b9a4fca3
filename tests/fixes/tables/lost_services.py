"""Services and containers that a boot starts too early, or not at all."""

from blackstart.model.repairs.containers import CONTROL_CONTAINER, RESTART_POLICY
from blackstart.model.repairs.drop_ins import FREE_BIND, RETRY_START, START_AFTER
from blackstart.model.repairs.units import CONTROL_SERVICE, ENABLE_SERVICE
from tests.fixes.case import CONTAINER_PACKAGES, Case, Group, Loss

LATE_PROVIDERS = Group(
    name="late-providers",
    sudo=True,
    boot_budget_s=15,
    setup=r"""
        cd /etc/systemd/system
        printf '%s\n' '[Unit]' After=network.target '[Install]' WantedBy=multi-user.target \
            '[Service]' Type=oneshot RemainAfterExit=yes 'ExecStart=sleep 8' \
            'ExecStart=sh -c "ip address add 192.0.2.53/24 dev eth0"' >alias.service
        printf '%s\n' '[Install]' WantedBy=multi-user.target '[Service]' Type=forking \
            'ExecStartPre=sleep 8' 'ExecStart=busybox httpd -p 9000 -h /srv/www' >backend.service
        systemctl enable --now alias backend
    """,
    cases=[
        Case(
            name="daemon-starts-before-its-backend",
            kinds=[START_AFTER, RETRY_START, CONTROL_SERVICE],
            setup="""
                printf '%s\\n' 'curl -sSo /dev/null http://127.0.0.1:9000' \
                    'exec busybox httpd -f -p 8080 -h /srv/www' >/opt/shop
                serve shop 8080 ExecStart= 'ExecStart=sh -e /opt/shop' \
                    '[Unit]' After=backend.service
            """,
            breaks_later="sed -i /After=backend/d /etc/systemd/system/shop.service",
            finding=Loss("units/shop.service"),
            request="get home:8080",
        ),
        Case(
            name="daemon-that-always-restarts-reaches-its-start-limit",
            kinds=[RETRY_START, CONTROL_SERVICE],
            setup="""
                serve blog 192.0.2.53:8081 Restart=always '[Unit]' After=alias.service
                cat >/opt/blog.py <<'END'
                import http.server as web, socketserver, sys
                try:
                    socketserver.TCPServer.allow_reuse_address = True
                    address = "192.0.2.53", 8081
                    socketserver.TCPServer(address, web.SimpleHTTPRequestHandler).serve_forever()
                except OSError as error:
                    sys.exit(f"bind to 192.0.2.53 failed: {error}")
                END
                sed -i 's|^ExecStart=.*|ExecStart=python3 /opt/blog.py|' /etc/systemd/system/blog.*
            """,
            breaks_later="sed -i 's/After=alias.*/StartLimitBurst=1/' /etc/systemd/system/blog.*",
            finding=Loss("units/blog.service"),
            request="get 192.0.2.53:8081; ssh home systemctl show -P Restart blog | grep always",
        ),
        Case(
            name="socket-binds-a-late-address",
            kinds=[FREE_BIND, CONTROL_SERVICE],
            setup=r"""
                cd /etc/systemd/system
                printf '%s\n' '[Install]' WantedBy=sockets.target '[Socket]' Accept=yes \
                    ListenStream=192.0.2.53:8082 FreeBind=yes >pages.socket
                printf '%s\n' '[Service]' StandardInput=socket \
                    'ExecStart=-busybox httpd -i -h /srv/www' >pages@.service
                systemctl enable pages.socket
            """,
            breaks_later="sed -i /FreeBind/d /etc/systemd/system/pages.socket",
            finding=Loss("units/pages.socket"),
            request="get 192.0.2.53:8082",
        ),
        Case(
            name="new-service-takes-the-port",
            advice="decide which of the two should have port 8083",
            setup="serve notes 8083 'ExecStartPre=sleep 2'",
            breaks_later="serve rival 8083",
            finding=Loss("units/notes.service"),
            manual_repair="systemctl disable --now rival",
            request="get home:8083; ssh home systemctl is-active notes",
        ),
        Case(
            name="log-reader-misses-a-file-in-the-directory-of-another-service",
            advice="ls -ld /var/log/redis",
            setup="""
                install -d -o daemon /var/log/redis; touch /var/log/redis/slow.log
                serve stats 8084 User=nobody 'ExecStartPre=cat /var/log/redis/slow.log'
            """,
            breaks_later="rm /var/log/redis/slow.log",
            finding=Loss("units/stats.service"),
            manual_repair="touch /var/log/redis/slow.log",
            request="get home:8084",
        ),
        Case(
            name="disabled-unit-whose-script-changes-the-firewall",
            advice="from a console",
            setup="""
                echo 'nft flush ruleset' >/usr/local/bin/prepare
                serve portal 8085 'ExecStartPre=/bin/sh /usr/local/bin/prepare'
            """,
            breaks_later="systemctl disable portal",
            finding=Loss("units/portal.service"),
            manual_repair="systemctl enable portal",
            request="get home:8085",
        ),
        Case(
            name="disabled-unit-of-a-user",
            kinds=[ENABLE_SERVICE],
            setup=r"""
                printf '%s\n' '[Install]' WantedBy=default.target '[Service]' \
                    'ExecStart=busybox httpd -f -p 8086 -h /srv/www' >/etc/systemd/user/feed.service
                loginctl enable-linger admin
            """,
            breaks="""
                systemctl start user@$(id -u admin)
                runuser -u admin -- env XDG_RUNTIME_DIR=/run/user/$(id -u admin) \
                    systemctl --user start feed
            """,
            finding=Loss("admin/feed.service"),
            request="get home:8086",
        ),
    ],
)
LOST_CONTAINERS = Group(
    name="lost-containers",
    packages=CONTAINER_PACKAGES,
    boot_budget_s=30,
    setup="""
        systemctl enable --now docker
        tar -ch /bin/busybox /srv/www $(ldd /bin/busybox | grep -o '/[^ ]*') | docker import - web
    """,
    cases=[
        Case(
            name="docker-starts-before-a-nofail-mount",
            kinds=[START_AFTER, CONTROL_CONTAINER],
            setup=r"""
                mkdir /run/disk/films /srv/films; echo film >/run/disk/films/index.html
                printf '%s\n' '[Unit]' DefaultDependencies=no '[Service]' Type=oneshot \
                    RemainAfterExit=yes ExecStart=true >/etc/systemd/system/spin-up.service
                options=bind,nofail,x-systemd.requires=spin-up.service
                echo "/run/disk/films /srv/films none $options" >>/etc/fstab; mount /srv/films
                docker run -d --name player --restart always --init -p 8080:80 \
                    -v /srv/films:/films web /bin/busybox httpd -f -h /films
            """,
            breaks_later="sed -i 's/=true/=sleep 15/' /etc/systemd/system/spin-up.service",
            finding=Loss("player"),
            request="""
                get home:8080
                ssh home '! systemctl show -p Requires -p RequiresMountsFor docker | grep films'
            """,
        ),
        Case(
            name="compose-job-extends-a-service-without-a-restart-policy",
            kinds=[RESTART_POLICY, CONTROL_CONTAINER],
            setup="""
                mkdir /opt/wiki; cat >/opt/wiki/docker-compose.yml <<'END'
                services:
                  web:
                    image: web
                    init: true
                    network_mode: host
                    command: /bin/busybox httpd -f -p 8081 -h /srv/www
                  import:
                    extends: {service: web}
                    command: /bin/busybox true
                END
            """,
            breaks="cd /opt/wiki; docker-compose up -d",
            finding=Loss("containers/wiki/web"),
            request="""
                get home:8081
                ssh home 'cd /opt/wiki && docker-compose config >merged && ! grep restart merged'
            """,
        ),
    ],
)
GROUPS = [LATE_PROVIDERS, LOST_CONTAINERS]
