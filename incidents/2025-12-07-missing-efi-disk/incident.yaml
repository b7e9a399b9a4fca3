# Format: docs/how-to/rack.md. The commands use the rack's storages, guests and paths.
title: After a memory upgrade no guest started, because EFI disks and a storage were missing
seen: 2025-12-07

drifts:
  efi-file-gone:
    changes: k3s1's EFI disk file is deleted, but the guest's configuration still refers to it
    apply:
      - host: pve1
        run: rm /srv/local/vz/images/114/vm-114-disk-0.raw
    before: reboot:pve1
    decision: no-go
    red:
      - {check: uefi_guest_has_its_efi_disk, target: k3s1}
    drill:
      scenario: test_node_reboot.py::test_node_reboot[pve1]
      red:
        - {promise: guests-boot, target: k3s1}
        - {promise: services-answer, target: k3s1-api}
      follows:
        - {promise: nodes-ready, target: k3s}
        - {promise: nodes-ready, target: k3s1}
        - {promise: addresses-stable, target: k3s1}
    fix:
      # Same as `qm set 114 --efidisk0 STORE:0,efitype=4m`; the stand-in cannot allocate volumes.
      - host: pve1
        timeout: 3m
        run: |
          set -eu
          truncate -s 540672 /srv/local/vz/images/114/vm-114-disk-0.raw
          qm status 114 | grep -q running || qm start 114

  entry-and-store-gone:
    changes: >-
      k3s2 has UEFI firmware but no EFI disk, and app1's disk is on a storage that does not exist
    apply:
      - host: pve2
        run: |
          set -eu
          sed -i '/^efidisk0: /d' /etc/pve/qemu-server/115.conf
          sed -i 's/^rootfs: local:/rootfs: local-lvm:/' /etc/pve/lxc/120.conf
          ! grep -q efidisk0 /etc/pve/qemu-server/115.conf
          grep -q '^rootfs: local-lvm:' /etc/pve/lxc/120.conf
    before: reboot:pve2
    decision: no-go
    red:
      - {check: uefi_guest_has_its_efi_disk, target: k3s2}
      - {check: every_store_of_the_guest_is_usable, target: app1}
    unseen:
      # The storage's backing device is unknown, so the guest's boot dependencies are unknown too.
      - {check: guest_start_does_not_wait_for_itself, target: app1}
    predict_only: >-
      a guest without an EFI disk entry starts with a warning and loses its boot entries, but the
      rack's guests have no firmware that needs them; the incident hypervisor-down drills a missing
      storage
    fix:
      - host: pve2
        run: |
          set -eu
          sed -i '/^boot: /a efidisk0: local:115/vm-115-disk-0.raw,efitype=4m,size=528K' \
              /etc/pve/qemu-server/115.conf
          sed -i 's/^rootfs: local-lvm:/rootfs: local:/' /etc/pve/lxc/120.conf
          grep -q '^efidisk0: ' /etc/pve/qemu-server/115.conf

  meant-to-be-off:
    changes: >-
      app1 is stopped on purpose and declared as stopped, and dns2 gets more memory, which its host
      has available
    apply:
      - host: pve2
        timeout: 2m
        run: |
          set -eu
          pct shutdown 120 --timeout 60
          pct set 120 --onboot 0
          pct set 103 --memory 256
    shows: true
    declares: {guests/app1/running: false}
    before: reboot:pve2
    decision: go
