# What each recorded reboot broke (model-labelled). The hosts are Debian 12 under systemd-nspawn.
#   lost          a regular expression for each finding that is expected
#   known_misses  real losses that the comparison does not find in this recording
#   warnings      the warnings that are true
# Any other finding or warning is a false alarm.

applications-healthy: {}

# Pools, downloads, changing peers, a database dump, logins, rotated logs, a ban and a random port.
applications-used: {}

applications-broken:
  lost:
    - ^/home/owner/Sync .* is not mounted; it is used by syncthing.*; as a result, syncthing
    - blog\.lan.* 500. behind it is php8\.2-fpm, and mariadb logs.*/etc/mysql/.*90-tuning\.cnf
    - ^container stack/node-red is no longer connected to mosquitto.*[Mm]issing
    - ^home-assistant is no longer connected to mosquitto.*Failed to parse configuration\.yaml
    - ^transmission-daemon is no longer in the group media.*No data found.*/etc/group
  known_misses:
    - ^influxdb # silently drops UDP packets
    - ^radicale # fails only at a login
    - ^prometheus # lost a target; this recording has no counts of exchanges
  warnings:
    - ^syncthing@owner no longer watches files in /home/owner/Sync

applications-refused:
  lost:
    - cal\.lan\) answered 302 to /\.web/, and now 200 with an empty page;
    - ^mosquitto.*not authorised.*/etc/mosquitto/conf\.d/home\.conf
    - ^thermometer keeps logging.*not authorised

# Small services that keep running. Another one retries until its mount is there, and loses nothing.
silent-losses:
  lost:
    - multiroom.*Cannot assign requested address
    - ^boss no longer runs python indexer. “FileNotFoundError
    - ^exporter keeps logging a new error. “export failed
    - ^flows is no longer connected to .*203\.0\.113\.2
    - ^game no longer listens on port 45123/udp
    - ^jobs is no longer connected to redis-server \(/run/redis/redis\.sock
    - ^library started before /mnt/late was mounted. “skipping a folder
    - ^radio no longer holds the device /dev/ttyUSB
    - ^recorder holds /mnt/late/readings\.csv beneath
    - ^scans is no longer in the group scanner, which gave it access to /srv/scans
  warnings:
    - ^tidy is no longer in the group spare

boot-order:
  lost:
    - ^graphs.*Could not connect to Redis
    - ^music.*Cannot assign requested address
    - ^nginx.*/run/nginx/nginx\.pid
    - ^postgresql@15-main.*as a result, chat
    - ^container shop-db no longer runs
    - ^container player.*before /mnt/media was mounted

lost-settings:
  lost:
    - ^nginx.*host not found in upstream
    - ^files-proxy.*Dependency failed.*requires files\.service
    - ^redis-server.*disabled
    - ^torrents did not stop within its timeout
    - ^port 1194/udp.*blocked
    - 203\.0\.113\.0/24.*masquerade
    - 198\.51\.100\.0/24.*MASQUERADE

# Valid edits, a renewed certificate, an emptied cache, a slow start and a client that retries.
harmless-changes: {}
