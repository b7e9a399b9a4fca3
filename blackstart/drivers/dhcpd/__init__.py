"""Parsers for the files of DHCP servers: ISC dhcpd, Kea, dnsmasq (and Pi-hole), AdGuard Home."""
