# Runs the nightly watch by default, and other commands on request, including `verify --twin`.
# `drill --twin` does not run here: it needs iproute2 and /dev/net/tun.
# See docs/how-to/install.md and compose.yaml.
# BASE may be any image of Debian 12 or later whose python3 is 3.15 or later.
ARG BASE=python:3.15-slim-trixie

FROM ${BASE} AS runtime
# For other tools that a --change-command runs, such as "ansible rsync".
ARG EXTRA_PACKAGES=""
# mmdebstrap and kmod fetch and index the generic kernel of arm64 twins.
RUN apt-get update \
    && apt-get install -y --no-install-recommends \
        ca-certificates openssh-client tzdata \
        qemu-system-x86 ovmf qemu-system-arm mmdebstrap kmod \
        ansible-core ${EXTRA_PACKAGES} \
    && rm -rf /var/lib/apt/lists/*

FROM runtime AS build
RUN python3 -m venv /opt/blackstart
COPY . /src
RUN /opt/blackstart/bin/pip install --no-cache-dir '/src[mqtt,dask]'

FROM runtime
COPY --from=build /opt/blackstart /opt/blackstart
# OpenSSH, and so Ansible, refuses to run under a user ID that /etc/passwd lacks.
ARG USER_ID=1000
RUN useradd --uid ${USER_ID} --create-home blackstart \
    && chmod 755 /home/blackstart \
    && install -d --owner=blackstart --group=blackstart /site
# HOME and USER let the container run under any user ID, such as that of the keys' owner.
ENV PATH=/opt/blackstart/bin:$PATH HOME=/home/blackstart USER=blackstart LANG=C.UTF-8
USER ${USER_ID}
WORKDIR /site
EXPOSE 8080
ENTRYPOINT ["blackstart"]
# The server listens on all of the container's addresses. Publish the port on loopback only.
CMD ["watch", "serve", "--inventory=home.yaml", "--listen=0.0.0.0:8080"]
