# Format: docs/how-to/rack.md. The commands use the rack's storages, guests and paths.
title: A boot image import ran the host out of memory, which killed the MAAS guest and stopped DHCP
seen: 2025-07-29

drifts:
  overcommitted:
    changes: the MAAS guest is allocated more memory than its hypervisor has
    apply:
      - host: pve1
        timeout: 4m
        run: |
          set -eu
          qm set 102 --memory 2304
          qm reboot 102
          qm config 102 | grep -x 'memory: 2304'
    before: reboot:pve1
    decision: no-go
    red:
      - {check: guests_fit_their_host, target: pve1}
    drill:
      scenario: test_maas_images.py::test_image_sync[maas]
      red:
        - {promise: nobody-killed, target: pve1}
      follows:
        - {promise: guests-boot, target: maas}
        - {promise: names-resolve, target: maas}
        - {promise: dhcp-answers, target: maas}
        - {promise: maas-answers, target: api}
        # If MAAS is down for longer than a lease, the other DNS server loses its address too.
        - {promise: never-down, target: household-dns}
        - {promise: stop-condition, target: household-dns}
    fix:
      - host: pve1
        timeout: 5m
        run: |
          set -eu
          qm set 102 --memory 384
          if qm status 102 | grep -q running; then qm reboot 102; else qm start 102; fi
          qm config 102 | grep -x 'memory: 384'
    stays:
      - check: nothing_was_killed_for_memory
        target: pve1
        reason: the kernel log shows the OOM kill until the next boot
      - check: boot_images_are_whole
        target: rack
        reason: the killed import left incomplete images, which the next import replaces
