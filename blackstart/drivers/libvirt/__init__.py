"""The libvirt driver, which runs virsh(1) over ssh."""
