"""The driver for the Proxmox VE API."""
