"""A complete Debian host under systemd-nspawn, which keeps its disk across reboots."""
