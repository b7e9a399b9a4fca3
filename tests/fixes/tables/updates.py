"""The way back from an update that has broken a service."""

from blackstart.model.repairs.updates import DOWNGRADE_PACKAGES, RETAG_IMAGE
from tests.fixes.case import CONTAINER_PACKAGES, Case, Check, Group

_FUNCTIONS = r"""
    image() {
        tar -ch "$@" /bin/busybox $(ldd /bin/busybox | grep -o '/[^ ]*') | docker import - web:1
    }
    recreate() {
        docker rm -f web
        docker run -d --name web --restart always --init -p 8080:80 web:1 \
            /bin/busybox httpd -f -h /srv/www
    }
    package() {
        tree=$(mktemp -d); mkdir -p "$tree"/{DEBIAN,usr/lib/systemd/system}; chmod 755 "$tree"
        printf '%s\n' 'Package: shop' "Version: $1" 'Architecture: all' 'Maintainer: none' \
            'Description: shop' >"$tree/DEBIAN/control"
        printf '%s\n' '#!/bin/sh' 'systemctl daemon-reload' 'systemctl enable shop' \
            'systemctl restart shop' >"$tree/DEBIAN/postinst"; chmod 755 "$tree/DEBIAN/postinst"
        printf '%s\n' '[Install]' WantedBy=multi-user.target '[Service]' \
            "ExecStart=/bin/busybox httpd -f -p 8081 -h $2" \
            >"$tree/usr/lib/systemd/system/shop.service"
        file=/var/cache/apt/archives/shop_${1/:/%3a}_all.deb
        dpkg-deb -b "$tree" "$file"; dpkg -i "$file"
    }
"""
GROUPS = [
    Group(
        name="updates",
        packages=CONTAINER_PACKAGES,
        has_baseline=True,
        setup=f"{_FUNCTIONS}\n systemctl enable --now docker\n image /srv/www; recreate",
        cases=[
            Case(
                name="image-without-its-pages",
                kinds=[RETAG_IMAGE],
                condition="is still on the host; if the new version has not migrated its data",
                breaks=f"{_FUNCTIONS}\n image --exclude=index.html /srv/www; recreate",
                finding=Check("services_survive_updates", "container web"),
                manual_repair=f"{_FUNCTIONS}\n recreate",
                request="get home:8080",
            ),
            Case(
                name="package-whose-service-fails",
                kinds=[DOWNGRADE_PACKAGES],
                condition="is still on the host; if the new version has not migrated its data",
                setup=f"{_FUNCTIONS}\n package 1:1.0 /srv/www",
                breaks=f"{_FUNCTIONS}\n package 1:2.0 /srv/missing",
                finding=Check("services_survive_updates", r"shop \(1:1.0 to 1:2.0\)"),
                request="get home:8081",
            ),
        ],
    )
]
