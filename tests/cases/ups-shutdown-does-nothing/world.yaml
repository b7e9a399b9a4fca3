reboot_swallowed: true
