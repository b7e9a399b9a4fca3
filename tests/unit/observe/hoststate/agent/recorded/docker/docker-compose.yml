version: "2.4"
services:
  app:
    image: busybox:1.35
    command: httpd -f -p 8000
    user: "1000:1000"
    restart: unless-stopped
    ports: ["8080:8000", "127.0.0.1:8443:8443"]
    expose: ["9000"]
    dns: [192.0.2.53]
    environment: {DB_HOST: 172.28.0.10, TRUSTED: 172.28.0.0/24, SMTP_HOST: 192.0.2.25}
    volumes: ["/srv/wiki/config:/config:ro", "uploads:/uploads", {type: tmpfs, target: /cache}]
    healthcheck: {test: [CMD, "true"], interval: 1h}
    networks: [front, back]
    labels:
      traefik.http.routers.wiki.rule: Host(`wiki.example.org`)
      traefik.http.routers.wiki.service: Wiki@docker
      traefik.http.services.Wiki.loadBalancer.server.port: "8000"
      traefik.http.routers.metrics.rule: Host(`metrics.example.org`)
      traefik.http.routers.metrics.service: metrics
      traefik.http.services.metrics.loadbalancer.server.url: http://192.0.2.9:9100/metrics
      traefik.http.routers.dashboard.rule: Host(`traefik.example.org`)
      traefik.http.routers.dashboard.service: api@internal
  db:
    image: busybox:1.35
    command: sleep 9999
    restart: always
    networks: {back: {ipv4_address: 172.28.0.10}}
volumes: {uploads: {}}
networks:
  front: {ipam: {config: [{subnet: 172.27.0.0/16}]}}
  back: {internal: true, ipam: {config: [{subnet: 172.28.0.0/24}]}}
