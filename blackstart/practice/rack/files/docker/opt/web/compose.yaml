services:
  web:
    image: blackstart/web:1
    restart: unless-stopped
    stop_grace_period: 1s
    ports:
      - "80:80"
    volumes:
      - /opt/web/data:/srv:ro
