# Alerting rules for Prometheus (rule_files:), on the metrics of docs/how-to/watch.md.
groups:
  - name: blackstart
    rules:
      - alert: DrillFailed
        expr: blackstart_drill_verdict{verdict="fail"} == 1
        annotations:
          summary: "{{ $labels.site }}: {{ $labels.scenario }} failed"
      - alert: DrillUnproven
        expr: blackstart_drill_verdict{verdict="unproven"} == 1
        for: 7d
        annotations:
          summary: "{{ $labels.site }}: {{ $labels.scenario }} has been unproven for a week"
      - alert: RecoveryTooSlow
        expr: blackstart_drill_recovery_seconds > blackstart_drill_budget_seconds
        annotations:
          summary: "{{ $labels.site }}: {{ $labels.scenario }} missed its recovery time objective"
      - alert: ProofTooOld
        expr: time() > blackstart_drill_pass_expiry_timestamp_seconds
        annotations:
          summary: "{{ $labels.site }}: {{ $labels.scenario }} has not passed recently"
      - alert: FindingOverdue
        expr: time() > blackstart_findings_next_due_timestamp_seconds
        annotations:
          summary: "{{ $labels.site }}: a finding is overdue"
      - alert: VerifyNoGo
        expr: blackstart_verify_decision{decision="no-go"} == 1
        annotations:
          summary: "{{ $labels.site }}: NO-GO for {{ $labels.act }}"
      - alert: WatchNoGo
        expr: blackstart_watch_decision{decision="no-go"} == 1
        annotations:
          summary: "{{ $labels.site }}: the nightly watch decided NO-GO"
      - alert: WatchMissed
        expr: time() > blackstart_watch_deadline_timestamp_seconds
        annotations:
          summary: "{{ $labels.site }}: the nightly watch missed a run"
      - alert: WatchCannotNotify
        expr: blackstart_watch_undelivered_notifications > 0
        annotations:
          summary: "{{ $labels.site }}: the nightly watch could not deliver a notification"
