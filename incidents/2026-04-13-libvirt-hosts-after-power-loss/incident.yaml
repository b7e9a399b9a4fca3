# Format: docs/how-to/rack.md. The commands use the rack's storages, guests and paths.
title: Two libvirt hosts came back from a power loss without their guests
seen: 2026-04-13
rack: libvirt

drifts:
  without-autostart:
    changes: router2 is running but has autostart disabled
    apply:
      - host: kvm2
        run: virsh -c lxc:///system autostart --disable router2
    before: reboot:kvm2
    decision: no-go
    red:
      - {check: domains_start_with_their_host, target: kvm2}
    drill:
      scenario: test_node_reboot.py::test_node_reboot[kvm2]
      declares: {guests/router2/budget: 90s}
      red:
        - {promise: guests-boot, target: router2}
    fix:
      - host: kvm2
        timeout: 3m
        run: |
          set -eu
          virsh -c lxc:///system autostart router2
          [ "$(virsh -c lxc:///system domstate router2)" = running ] ||
              virsh -c lxc:///system start router2

  hook-is-skipped:
    changes: the libvirt hook that prepares the guests' disks is not executable
    apply:
      - host: kvm1
        run: chmod -x /etc/libvirt/hooks/lxc
    before: reboot:kvm1
    decision: no-go
    red:
      - {check: hooks_of_domains_can_run, target: kvm1}
    drill:
      scenario: test_node_reboot.py::test_node_reboot[kvm1]
      declares:
        guests/dns1/budget: 90s
        guests/router1/budget: 90s
        guests/app1/budget: 90s
        services/app1/budget: 90s
        dns/servers/dns1/budget: 90s
      red:
        - {promise: guests-boot, target: dns1}
        - {promise: guests-boot, target: router1}
        - {promise: guests-boot, target: app1}
      follows:
        - {promise: names-resolve, target: dns1}
        - {promise: services-answer, target: app1}
        - {promise: addresses-stable, target: dns1}
        - {promise: addresses-stable, target: router1}
        - {promise: addresses-stable, target: app1}
    fix:
      - host: kvm1
        timeout: 5m
        run: |
          set -eu
          chmod +x /etc/libvirt/hooks/lxc
          systemctl restart libvirtd
          systemctl reset-failed guests-on-nas.service
          for guest in dns1 router1 app1; do
              [ "$(virsh -c lxc:///system domstate $guest)" = running ] ||
                  virsh -c lxc:///system start $guest
          done

  vlan-by-hand:
    changes: >-
      kvm1's bridge has no default VLAN, and its guests' VLANs were set by hand with bridge(8)
    apply:
      - host: kvm1
        run: |
          set -eu
          cat >>/etc/network/interfaces <<'END'
              post-up ip link set dev br0 type bridge vlan_default_pvid 0
              post-up bridge vlan add dev br0 vid 1 pvid untagged self
              post-up bridge vlan add dev enp0s18 vid 1 pvid untagged
          END
          ip link set dev br0 type bridge vlan_default_pvid 0
          bridge vlan add dev br0 vid 1 pvid untagged self
          for port in /sys/class/net/br0/brif/*; do
              bridge vlan add dev "${port##*/}" vid 1 pvid untagged
          done
    before: reboot:kvm1
    decision: no-go
    red:
      - {check: guests_get_their_vlans_again, target: kvm1}
    drill:
      scenario: test_node_reboot.py::test_node_reboot[kvm1]
      declares:
        guests/dns1/budget: 90s
        guests/router1/budget: 90s
        guests/app1/budget: 90s
        services/app1/budget: 90s
        dns/servers/dns1/budget: 90s
      red:
        - {promise: guests-boot, target: dns1}
        - {promise: guests-boot, target: router1}
        - {promise: guests-boot, target: app1}
      follows:
        - {promise: names-resolve, target: dns1}
        - {promise: services-answer, target: app1}
        - {promise: addresses-stable, target: dns1}
        - {promise: addresses-stable, target: router1}
        - {promise: addresses-stable, target: app1}
        - {promise: virtual-addresses-held, target: gateway}
    fix:
      - host: kvm1
        run: |
          set -eu
          sed -i '/post-up .* vlan/d' /etc/network/interfaces
          ip link set dev br0 type bridge vlan_default_pvid 1

  another-type:
    changes: >-
      fstab gives the wrong file system type for the disk with the guest images, and marks it nofail
    apply:
      - host: kvm1
        run: |
          set -eu
          sed -i 's# /var/lib/libvirt/images ext4 defaults # /var/lib/libvirt/images xfs nofail #' /etc/fstab
          grep -q ' /var/lib/libvirt/images xfs ' /etc/fstab
          systemctl daemon-reload
    before: reboot:kvm1
    decision: no-go
    red:
      - {check: declared_type_is_the_real_one, target: kvm1}
    drill:
      scenario: test_node_reboot.py::test_node_reboot[kvm1]
      declares:
        guests/dns1/budget: 90s
        guests/router1/budget: 90s
        dns/servers/dns1/budget: 90s
      red:
        - {promise: guests-boot, target: dns1}
        - {promise: guests-boot, target: router1}
      follows:
        - {promise: names-resolve, target: dns1}
        - {promise: addresses-stable, target: dns1}
        - {promise: addresses-stable, target: router1}
    fix:
      - host: kvm1
        timeout: 5m
        run: |
          set -eu
          sed -i 's# /var/lib/libvirt/images xfs nofail # /var/lib/libvirt/images ext4 defaults #' /etc/fstab
          systemctl daemon-reload
          mountpoint -q /var/lib/libvirt/images || mount /var/lib/libvirt/images
          for guest in dns1 router1; do
              [ "$(virsh -c lxc:///system domstate $guest)" = running ] ||
                  virsh -c lxc:///system start $guest
          done

  nas-by-name:
    changes: >-
      kvm1 requires the NAS mount at boot and does not retry it, and only its own guest can resolve
      the NAS's name
    apply:
      - host: kvm1
        run: |
          set -eu
          sed -i '/ nas1\.rack\.test /d' /etc/hosts
          sed -i '/^nameserver 10\.77\.0\.54$/d' /etc/resolv.conf
          sed -i '\#/mnt/nas/vms#{s#^10\.77\.0\.20:#nas1.rack.test:#;s#,nofail##}' /etc/fstab
          grep -q '^nas1.rack.test:/export/vms /mnt/nas/vms nfs defaults,_netdev,vers' /etc/fstab
          systemctl mask mount-retry@mnt-nas-vms.mount.service
          systemctl daemon-reload
    before: reboot:kvm1
    decision: no-go
    red:
      - {check: network_mount_names_its_server_by_address, target: kvm1}
      - {check: network_mount_is_not_required, target: kvm1}
      - {check: resolver_is_not_a_guest_of_its_own, target: kvm1}
      - {check: boot_does_not_wait_for_itself, target: kvm1}
    follows:
      - {check: group_survives_any_one_loss, target: dns}
      - {check: group_survives_any_one_loss, target: never-down/household-dns}
    drill:
      scenario: test_node_reboot.py::test_node_reboot[kvm1]
      declares:
        mounts/kvm1-vms/budget: 90s
        guests/app1/budget: 90s
        services/app1/budget: 90s
      red:
        - {promise: mounts-answer, target: kvm1-vms}
        - {promise: guests-boot, target: app1}
      follows:
        - {promise: services-answer, target: app1}
        - {promise: addresses-stable, target: app1}
    fix:
      - host: kvm1
        timeout: 5m
        run: |
          set -eu
          grep -q nas1 /etc/hosts || echo '10.77.0.20 nas1.rack.test nas1' >>/etc/hosts
          grep -q 10.77.0.54 /etc/resolv.conf ||
              sed -i '/^nameserver 10\.77\.0\.53$/a nameserver 10.77.0.54' /etc/resolv.conf
          sed -i '\#/mnt/nas/vms#{s#^nas1\.rack\.test:#10.77.0.20:#;s#,_netdev,#,_netdev,nofail,#}' \
              /etc/fstab
          systemctl unmask mount-retry@mnt-nas-vms.mount.service
          systemctl daemon-reload
          systemctl start mnt-nas-vms.mount

  pair-on-the-nas:
    changes: >-
      both DNS servers have their disks on the NAS, which boots later than their hosts, and nothing
      starts them once the NAS is ready
    apply:
      - host: kvm1
        timeout: 3m
        run: |
          set -eu
          cp --sparse=always /var/lib/libvirt/images/dns1.raw /mnt/nas/vms/
          virsh -c lxc:///system dumpxml --inactive dns1 |
              sed 's#/var/lib/libvirt/images/dns1#/mnt/nas/vms/dns1#' >/run/dns1.xml
          virsh -c lxc:///system define /run/dns1.xml
          systemctl disable guests-on-nas.service
          sync
      - host: kvm2
        timeout: 3m
        run: |
          set -eu
          cp --sparse=always /var/lib/libvirt/images/dns2.raw /mnt/nas/vms/
          virsh -c lxc:///system dumpxml --inactive dns2 |
              sed 's#/var/lib/libvirt/images/dns2#/mnt/nas/vms/dns2#' >/run/dns2.xml
          virsh -c lxc:///system define /run/dns2.xml
          systemctl disable guests-on-nas.service
          sync
      - host: nas1
        run: |
          set -eu
          mkdir -p /etc/systemd/system/nfs-server.service.d
          cat >/etc/systemd/system/nfs-server.service.d/late.conf <<'END'
          [Service]
          TimeoutStartSec=infinity
          ExecStartPre=sh -c 'until ping -c 1 -W 2 10.77.0.3 && ping -c 1 -W 2 10.77.0.4; do sleep 2; done'
          END
          systemctl daemon-reload
          sync
    before: cold-start
    decision: no-go
    red:
      - {check: group_survives_any_one_loss, target: dns}
      - {check: group_survives_any_one_loss, target: never-down/household-dns}
      - {check: what_runs_is_enabled, target: kvm1}
      - {check: what_runs_is_enabled, target: kvm2}
    drill:
      scenario: test_cold_start.py::test_cold_start[rack-libvirt]
      red:
        - {promise: guests-boot, target: dns1}
        - {promise: guests-boot, target: dns2}
        - {promise: guests-boot, target: app1}
        - {promise: guests-boot, target: app2}
      follows:
        - {promise: names-resolve, target: dns1}
        - {promise: names-resolve, target: dns2}
        - {promise: services-answer, target: app1}
        - {promise: services-answer, target: app2}
        - {promise: addresses-stable, target: dns1}
        - {promise: addresses-stable, target: dns2}
        - {promise: addresses-stable, target: app1}
        - {promise: addresses-stable, target: app2}
    stays:
      - check: last_boot_ended_in_order
        target: kvm1
        reason: the drill cut this machine's power
      - check: last_boot_ended_in_order
        target: kvm2
        reason: the drill cut this machine's power
      - check: last_boot_ended_in_order
        target: nas1
        reason: the drill cut this machine's power
    fix:
      - host: nas1
        run: |
          set -eu
          rm /etc/systemd/system/nfs-server.service.d/late.conf
          systemctl daemon-reload
      - host: kvm1
        timeout: 5m
        run: |
          set -eu
          systemctl enable guests-on-nas.service
          virsh -c lxc:///system dumpxml --inactive dns1 |
              sed 's#/mnt/nas/vms/dns1#/var/lib/libvirt/images/dns1#' >/run/dns1.xml
          virsh -c lxc:///system define /run/dns1.xml
          for guest in dns1 app1; do
              [ "$(virsh -c lxc:///system domstate $guest)" = running ] ||
                  virsh -c lxc:///system start $guest
          done
          rm /mnt/nas/vms/dns1.raw
      - host: kvm2
        timeout: 5m
        run: |
          set -eu
          systemctl enable guests-on-nas.service
          virsh -c lxc:///system dumpxml --inactive dns2 |
              sed 's#/mnt/nas/vms/dns2#/var/lib/libvirt/images/dns2#' >/run/dns2.xml
          virsh -c lxc:///system define /run/dns2.xml
          for guest in dns2 app2; do
              [ "$(virsh -c lxc:///system domstate $guest)" = running ] ||
                  virsh -c lxc:///system start $guest
          done
          rm /mnt/nas/vms/dns2.raw
