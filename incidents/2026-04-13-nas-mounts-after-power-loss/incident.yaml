# Format: docs/how-to/rack.md. The commands use the rack's storages, guests and paths.
title: A hypervisor waited at boot for a NAS whose name only its own guests could resolve
seen: 2026-04-13

drifts:
  mounts-as-they-were:
    changes: >-
      both hypervisors mount the NAS by hostname and require the mount at boot, and pve2's fstab
      gives the wrong file system type for its local disk
    apply:
      - host: pve1
        run: &by-name |
          set -eu
          sed -i '/ nas1\.rack\.test /d' /etc/hosts
          sed -i '\#/mnt/nas/vms#{s#^10\.77\.0\.20:#nas1.rack.test:#;s#,nofail##}' /etc/fstab
          grep -q '^nas1.rack.test:/export/vms /mnt/nas/vms nfs defaults,_netdev,vers' /etc/fstab
          systemctl daemon-reload
      - host: pve2
        run: *by-name
      - host: pve2
        run: |
          set -eu
          sed -i 's#^\(UUID=[^ ]* /srv/local\) ext4 #\1 xfs #' /etc/fstab
          grep -q ' /srv/local xfs ' /etc/fstab
          systemctl daemon-reload
    before: cold-start
    decision: no-go
    red:
      - {check: network_mount_names_its_server_by_address, target: pve1}
      - {check: network_mount_names_its_server_by_address, target: pve2}
      - {check: network_mount_is_not_required, target: pve1}
      - {check: network_mount_is_not_required, target: pve2}
      - {check: boot_does_not_wait_for_itself, target: pve1}
      - {check: boot_does_not_wait_for_itself, target: pve2}
      - {check: declared_type_is_the_real_one, target: pve2}
    unseen:
      # Shared dependencies cannot be determined for guests that never start.
      - {check: group_survives_any_one_loss, target: dns}
      - {check: group_survives_any_one_loss, target: never-down/household-dns}
    predict_only: >-
      only a cold start of all machines triggers the failure, and pve2 would then stop in its
      emergency shell, where the fix cannot be run over the network
    fix:
      - host: pve1
        run: &by-address |
          set -eu
          grep -q nas1 /etc/hosts || echo '10.77.0.20 nas1.rack.test nas1' >>/etc/hosts
          sed -i '\#/mnt/nas/vms#{s#^nas1\.rack\.test:#10.77.0.20:#;s#,_netdev,#,_netdev,nofail,#}' \
              /etc/fstab
          sed -i 's# /srv/local xfs # /srv/local ext4 #' /etc/fstab
          systemctl daemon-reload
      - host: pve2
        run: *by-address

  pair-on-the-nas:
    changes: both DNS servers, one of which is MAAS, have their disks on the NAS
    apply:
      - host: pve1
        run: |
          set -eu
          sed -i '/^dir: nas-vms$/,/^$/s/content images$/content images,rootdir/' \
              /etc/pve/storage.cfg
          mkdir -p /mnt/nas/vms/images/102 /mnt/nas/vms/images/103
          truncate -s 512M /mnt/nas/vms/images/102/vm-102-disk-1.raw
          truncate -s 512M /mnt/nas/vms/images/103/vm-103-disk-0.raw
          sed -i 's/^scsi0: local:/scsi0: nas-vms:/' /etc/pve/qemu-server/102.conf
          grep -q '^scsi0: nas-vms:102/vm-102-disk-1.raw' /etc/pve/qemu-server/102.conf
      - host: pve2
        run: |
          set -eu
          sed -i 's/^rootfs: local:/rootfs: nas-vms:/' /etc/pve/lxc/103.conf
          grep -q '^rootfs: nas-vms:103/vm-103-disk-0.raw' /etc/pve/lxc/103.conf
    before: cold-start
    decision: no-go
    red:
      - {check: critical_guest_is_not_on_the_network, target: maas}
      - {check: critical_guest_is_not_on_the_network, target: dns2}
      - {check: group_survives_any_one_loss, target: dns}
      - {check: group_survives_any_one_loss, target: never-down/household-dns}
    predict_only: >-
      the rack's guests run from their hypervisor's disk whichever storage is configured, so a NAS
      outage would not stop them
    fix:
      - host: pve1
        run: |
          set -eu
          sed -i 's/^scsi0: nas-vms:/scsi0: local:/' /etc/pve/qemu-server/102.conf
          sed -i '/^dir: nas-vms$/,/^$/s/content images,rootdir$/content images/' \
              /etc/pve/storage.cfg
          rm -r /mnt/nas/vms/images/102 /mnt/nas/vms/images/103
      - host: pve2
        run: |
          sed -i 's/^rootfs: nas-vms:/rootfs: local:/' /etc/pve/lxc/103.conf

  pair-on-one-host:
    changes: the second DNS server is moved to the hypervisor that runs the first
    apply:
      - host: pve2
        timeout: 5m
        run: |
          set -eu
          pct shutdown 103 --timeout 60
          mkdir -p /mnt/nas/vms/images/103
          cp --sparse=always /srv/local/vz/images/103/vm-103-disk-0.raw /mnt/nas/vms/images/103/
          mv /etc/pve/nodes/pve2/lxc/103.conf /etc/pve/nodes/pve1/lxc/103.conf
      - host: pve1
        timeout: 8m
        run: |
          set -eu
          mkdir -p /srv/local/vz/images/103
          cp --sparse=always /mnt/nas/vms/images/103/vm-103-disk-0.raw /srv/local/vz/images/103/
          rm -r /mnt/nas/vms/images/103
          turns=0
          until [ -e /etc/pve/lxc/103.conf ]; do
              turns=$((turns + 1)); [ "$turns" -lt 60 ] || exit 1; sleep 1
          done
          pct start 103
          until /usr/lib/blackstart-rack/guest agent 103; do
              turns=$((turns + 1)); [ "$turns" -lt 200 ] || exit 1; sleep 1
          done
    shows: true
    before: cold-start
    decision: go
    red:
      - {check: group_survives_any_one_loss, target: dns}
      - {check: group_survives_any_one_loss, target: never-down/household-dns}
      - {check: guest_lives_where_it_is_declared, target: dns2}
    predict_only: >-
      the inventory forbids both DNS servers being down together, so a drill that stops both is
      aborted within seconds and proves no invariant
    fix:
      - host: pve1
        timeout: 2m
        run: |
          set -eu
          pct shutdown 103 --timeout 60
          mv /etc/pve/nodes/pve1/lxc/103.conf /etc/pve/nodes/pve2/lxc/103.conf
          rm -r /srv/local/vz/images/103
      - host: pve2
        timeout: 3m
        run: |
          set -eu
          turns=0
          until [ -e /etc/pve/lxc/103.conf ]; do
              turns=$((turns + 1)); [ "$turns" -lt 60 ] || exit 1; sleep 1
          done
          pct start 103

  written-otherwise:
    changes: >-
      pve1's fstab and /etc/hosts get harmless edits (a NAS name that /etc/hosts resolves, another
      host at 127.0.1.1, comments, and a noauto mount)
    apply:
      - host: pve1
        run: |
          set -eu
          sed -i '\#/mnt/nas/vms#s#^10\.77\.0\.20:#nas1.rack.test:#' /etc/fstab
          cat >>/etc/fstab <<'END'
          # nas1:/export/vms /mnt/nas/vms nfs defaults 0 0
          10.77.0.20:/export/backups /mnt/old nfs noauto,nofail,_netdev,vers=4.2 0 0
          END
          cat >>/etc/hosts <<'END'
          # 127.0.1.1 pve1
          127.0.1.1 printer.rack.test printer
          END
          systemctl daemon-reload
    before: reboot:pve1
    decision: go
