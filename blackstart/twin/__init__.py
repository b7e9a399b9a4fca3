"""Boot a copy of a running host from its real disks, and compare the copy with the host."""
