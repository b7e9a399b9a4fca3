"""Facts about addresses, DHCP, DNS, VLANs and MAAS."""
