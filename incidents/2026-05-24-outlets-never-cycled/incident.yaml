# Format: docs/how-to/rack.md. The commands use the rack's storages, guests and paths.
title: >-
  Mains power returned during a shutdown, the UPS never cycled its outlets, and all machines stayed
  off
seen: 2026-05-24

drifts:
  no-cut-order:
    changes: the NUT primary's upsmon.conf sets no POWERDOWNFLAG, so its shutdown hook does nothing
    apply:
      - host: nas1
        run: |
          set -eu
          sed -i 's/^POWERDOWNFLAG/#&/' /etc/nut/upsmon.conf
          systemctl restart nut-monitor.service
    before: cold-start
    # Findings about a UPS are warnings (docs/how-to/power.md).
    decision: go
    red:
      - {check: ups_is_told_to_cut_its_outlets, target: nas1}
      - {check: power_failure_has_no_dead_window, target: rack}
    drill:
      scenario: test_power_history.py::test_mains_return_too_early[rack]
      red:
        - {promise: healed, target: rack}
    fix:
      - host: nas1
        run: |
          set -eu
          sed -i 's/^#POWERDOWNFLAG/POWERDOWNFLAG/' /etc/nut/upsmon.conf
          systemctl restart nut-monitor.service
    stays:
      - check: nas_stops_after_its_clients
        target: rack
        reason: >-
          the drill recorded real shutdown times in the journals, and on the rack they are only
          seconds apart
