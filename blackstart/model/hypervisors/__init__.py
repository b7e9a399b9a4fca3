"""Facts about Proxmox VE, libvirt and Incus, and about their guests."""
