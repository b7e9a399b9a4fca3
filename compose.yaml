# Runs the nightly watch, and serves its status page at http://127.0.0.1:8080/.
# docs/how-to/install.md describes the variables.
services:
  watch:
    build:
      context: .
      dockerfile: Containerfile
    image: localhost/blackstart
    command:
      - watch
      - serve
      - --inventory=${WATCH_INVENTORY:-home.yaml}
      - --on=${WATCH_TIME:-04:30}
      - --listen=0.0.0.0:8080
    user: "${WATCH_USER:-1000:1000}"
    environment:
      TZ: ${TZ:-UTC}
    ports:
      - "127.0.0.1:${WATCH_PORT:-8080}:8080"
    volumes:
      - ${WATCH_SITE:?set it to the directory of your inventory}:/site
      - ${WATCH_KEYS:-~/.config/blackstart}:/home/blackstart/.config/blackstart:ro
    read_only: true
    tmpfs:
      - /tmp
      - /var/tmp
    cap_drop:
      - ALL
    security_opt:
      - no-new-privileges
    restart: unless-stopped
