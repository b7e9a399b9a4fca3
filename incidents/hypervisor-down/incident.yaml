# Format: docs/how-to/rack.md. The commands use the rack's storages, guests and paths.
title: >-
  A hypervisor hung at boot because its name resolved to loopback, a mount was missing, and Docker
  lost its containers

drifts:
  loopback-name:
    changes: pve2's /etc/hosts maps its own name to 127.0.1.1, as Debian's installer does
    apply:
      - host: pve2
        run: |
          set -eu
          sed -i 's/^10\.77\.0\.12 .*$/127.0.1.1 pve2.rack.test pve2/' /etc/hosts
          grep -q '^127.0.1.1 pve2' /etc/hosts
    before: reboot:pve2
    decision: no-go
    red:
      - {check: own_name_is_an_address_of_its_own, target: pve2}
    predict_only: >-
      a drill waits three times the budget for a hung boot, which is 15 minutes on the rack;
      tests/rack/test_pve_live.py -k loopback shows that the boot hangs
    fix:
      - host: pve2
        run: sed -i 's/^127\.0\.1\.1 pve2.*$/10.77.0.12 pve2.rack.test pve2/' /etc/hosts

  several-ills:
    changes: >-
      on pve2, a mount is removed from fstab, app1 has autostart disabled, and k3s3's disk is on a
      storage that does not exist
    apply:
      - host: pve2
        run: |
          set -eu
          sed -i '\# /mnt/nas/vms #d' /etc/fstab
          systemctl daemon-reload
          pct set 120 --onboot 0
          sed -i 's/^scsi0: local:/scsi0: local-lvm:/' /etc/pve/qemu-server/116.conf
          grep -q '^scsi0: local-lvm:' /etc/pve/qemu-server/116.conf
    before: reboot:pve2
    decision: no-go
    red:
      - {check: what_is_mounted_comes_back, target: pve2}
      - {check: guest_starts_with_its_node, target: app1}
      - {check: every_store_of_the_guest_is_usable, target: k3s3}
    unseen:
      - {check: guest_start_does_not_wait_for_itself, target: k3s3}
    drill:
      scenario: test_node_reboot.py::test_node_reboot[pve2]
      declares: {mounts/pve2-vms/budget: 150s}
      red:
        - {promise: mounts-answer, target: pve2-vms}
        - {promise: guests-boot, target: app1}
        - {promise: guests-boot, target: k3s3}
      follows:
        - {promise: services-answer, target: app}
        - {promise: services-answer, target: k3s3-api}
        - {promise: addresses-stable, target: app1}
        - {promise: addresses-stable, target: k3s3}
        - {promise: nodes-ready, target: k3s}
        - {promise: nodes-ready, target: k3s3}
    fix:
      - host: pve2
        timeout: 5m
        run: |
          set -eu
          options=defaults,_netdev,nofail,vers=4.2
          options=$options,x-systemd.device-timeout=10,x-systemd.mount-timeout=15
          grep -q ' /mnt/nas/vms ' /etc/fstab ||
              echo "10.77.0.20:/export/vms /mnt/nas/vms nfs $options 0 0" >>/etc/fstab
          systemctl daemon-reload
          mountpoint -q /mnt/nas/vms || mount /mnt/nas/vms
          sed -i 's/^scsi0: local-lvm:/scsi0: local:/' /etc/pve/qemu-server/116.conf
          pct set 120 --onboot 1
          qm status 116 | grep -q running || qm start 116
          pct status 120 | grep -q running || pct start 120

  restart-policy:
    changes: the web container is running but has no restart policy
    apply:
      - host: docker1
        timeout: 3m
        run: |
          set -eu
          sed -i 's/restart: unless-stopped/restart: "no"/' /opt/web/compose.yaml
          docker compose --project-directory /opt/web up --detach --quiet-pull
          docker inspect --format '{{.HostConfig.RestartPolicy.Name}}' web-web-1 | grep -x no
    before: reboot:pve1
    decision: no-go
    red:
      - {check: containers_start_with_the_engine, target: docker1}
    drill:
      scenario: test_service_restart.py::test_docker_restart[docker1]
      declares: {services/web/budget: 90s}
      red:
        - {promise: healed, target: docker1}
    fix:
      - host: docker1
        timeout: 3m
        run: |
          set -eu
          sed -i 's/restart: "no"/restart: unless-stopped/' /opt/web/compose.yaml
          docker compose --project-directory /opt/web up --detach --quiet-pull

  records-lost:
    changes: Docker on docker1 has lost all its containers, and nothing redeploys them at boot
    apply:
      - host: docker1
        timeout: 2m
        run: |
          set -eu
          docker rm --force $(docker ps --all --quiet)
          systemctl disable web-redeploy.service
          [ -z "$(docker ps --all --quiet)" ]
    shows: true
    before: reboot:pve1
    decision: no-go
    red:
      - {check: volumes_have_their_containers, target: docker1}
      - {check: what_runs_is_enabled, target: docker1}
    predict_only: >-
      the web page goes down at once, and a drill does not start on an unhealthy site; the scenario
      test_containers_lost covers losing and redeploying containers
    fix:
      - host: docker1
        timeout: 4m
        run: |
          set -eu
          systemctl enable web-redeploy.service
          /usr/lib/blackstart-rack/redeploy web

  copy-old-and-partial:
    changes: every backup of /etc/pve on the NAS is a month old and lacks one guest's configuration
    apply:
      - host: nas1
        timeout: 2m
        run: |
          set -eu
          for file in /export/backups/etc-pve/*/*/etc-pve.tar; do
              tar --delete -f "$file" etc/pve/nodes/pve1/qemu-server/110.conf
              touch -d '30 days ago' "$file"
          done
    before: cold-start
    decision: no-go
    red:
      - {check: configuration_copy_is_fresh, target: rack}
      - {check: configuration_copy_is_complete, target: rack}
    predict_only: >-
      no drill destroys a node's disk, so none needs the backup; the guard etc-pve-backup refuses to
      reboot a node without a recent backup
    fix:
      - host: pve1
        timeout: 3m
        run: systemctl start etc-pve-backup.service
