# Alarms for Prometheus. The console and docs/operations/runbook.md explain each need and its first steps.
groups:
  - name: pmp
    rules:
      - alert: PmpNeedsAPerson
        expr: pmp_need > 0
        for: 1m
        labels:
          severity: '{{ if eq $labels.urgency "now" }}critical{{ else }}warning{{ end }}'
        annotations:
          summary: 'PMP: {{ $labels.need }}. Open the console: pmp console'
      - alert: PmpIsSilent
        expr: absent(pmp_need)
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: 'Nobody reports what needs a person. Is the role `pmp web` running, and does its database answer?'
      - alert: PmpProcessIsDown
        expr: up{job="pmp"} == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: 'The process at {{ $labels.instance }} does not answer.'
