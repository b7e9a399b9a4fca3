# Format: docs/how-to/rack.md. The commands use the rack's storages, guests and paths.
title: MAAS removed its dynamic DHCP host entries, and three k3s nodes changed address
seen: 2025-07-27

drifts:
  dynamic-host-entry:
    changes: the address of k3s1 is held only by a dynamic entry in dhcpd's lease file
    apply:
      - host: maas
        timeout: 2m
        run: maas-reservation dynamic bc:24:11:77:00:47
    before: reboot:pve1
    decision: no-go
    red:
      - {check: address_outlives_a_dhcp_restart, target: k3s1}
    drill:
      scenario: test_maas_restart.py::test_dhcp_restart[maas]
      declares: {guests/k3s1/budget: 90s, services/k3s1-api/budget: 90s}
      red:
        - {promise: addresses-stable, target: k3s1}
        - {promise: services-answer, target: k3s1-api}
      follows:
        - {promise: reservations-kept, target: maas}
        - {promise: guests-boot, target: k3s1}
        - {promise: nodes-ready, target: k3s}
        - {promise: nodes-ready, target: k3s1}
    fix:
      - host: maas
        timeout: 2m
        run: maas-reservation reserved bc:24:11:77:00:47 10.77.0.71
      # Make the DHCP client renew now instead of halfway through its lease.
      - host: k3s1
        run: systemctl restart guest-network.service
