# shellcheck shell=bash
#: host
# serve NAME [ADDRESS:]PORT [LINE...]: enable and start a web server, with more [Service] lines.
serve() {
    printf '%s\n' '[Unit]' After=network.target '[Install]' WantedBy=multi-user.target '[Service]' \
        "ExecStart=/bin/busybox httpd -f -p $2 -h /srv/www" "${@:3}" >"/etc/systemd/system/$1.service"
    systemctl enable --quiet --now "$1.service"
}
#: client
# get ADDRESS:PORT[/PATH] [OPTION...]: send an HTTP request.
get() { curl --fail --silent --show-error --globoff --max-time 2 "http://$1" "${@:2}"; }
#: checksums
find /etc /boot /home /opt /root /srv /usr/local /var/spool/cron /var/backups -xdev \
    -name .local -prune -o -type f -size -1024k -exec sha256sum --zero {} + >/run/disk/checksums || :
