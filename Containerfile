# The nightly watch and its status page. See docs/install.md and compose.yaml.
# BASE may be any image of Debian 12 or later.
ARG BASE=debian:13-slim

FROM ${BASE} AS runtime
# Twins also need: --build-arg EXTRA_PACKAGES="qemu-system-x86 ovmf"
ARG EXTRA_PACKAGES=""
RUN apt-get update \
    && apt-get install -y --no-install-recommends \
        ca-certificates openssh-client python3 tzdata ${EXTRA_PACKAGES} \
    && rm -rf /var/lib/apt/lists/*

FROM runtime AS build
RUN apt-get update \
    && apt-get install -y --no-install-recommends python3-venv \
    && python3 -m venv /opt/blackstart
COPY . /src
RUN /opt/blackstart/bin/pip install --no-cache-dir '/src[notify,mqtt]'

FROM runtime
COPY --from=build /opt/blackstart /opt/blackstart
RUN useradd --uid 1000 --create-home blackstart \
    && chmod 755 /home/blackstart \
    && install -d -o 1000 -g 1000 /site
# HOME and USER let the container run under any user ID, such as that of the keys' owner.
ENV PATH=/opt/blackstart/bin:$PATH HOME=/home/blackstart USER=blackstart LANG=C.UTF-8
USER 1000:1000
WORKDIR /site
EXPOSE 8080
ENTRYPOINT ["blackstart"]
# The server listens on all of the container's addresses. Publish the port on loopback only.
CMD ["watch", "serve", "--inventory=home.yaml", "--listen=0.0.0.0:8080"]
