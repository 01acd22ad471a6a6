# Tests of rules.yml: promtool test rules deploy/prometheus/rules_test.yml
rule_files: [rules.yml]
evaluation_interval: 1m
tests:
  - name: An operator alert fires after a minute, and its urgency decides the severity
    interval: 1m
    input_series:
      - series: 'pmp_need{need="mail_stands_still",urgency="now"}'
        values: '0x4 1x10'
      - series: 'pmp_need{need="failures",urgency="today"}'
        values: '0x4 1x10'
      - series: 'pmp_need_info{need="mail_stands_still",title="Emails are not being sent"}'
        values: '1x15'
    alert_rule_test:
      - eval_time: 4m
        alertname: PmpNeedsAPerson
      - eval_time: 7m
        alertname: PmpNeedsAPerson
        exp_alerts:
          - exp_labels: {need: mail_stands_still, urgency: now, severity: critical}
            exp_annotations: {summary: 'Emails are not being sent. Run `pmp console` for details.', runbook_url: 'https://manual.example.org/operations/runbook.html#mail_stands_still'}
          - exp_labels: {need: failures, urgency: today, severity: warning}
            exp_annotations: {summary: 'failures. Run `pmp console` for details.', runbook_url: 'https://manual.example.org/operations/runbook.html#failures'}
  - name: Two web processes report one alert, which outlasts the replacement of both and ends with its cause
    interval: 1m
    input_series:
      - series: 'pmp_need{job="pmp",instance="app1:9464",need="failures",urgency="today"}'
        values: '1x3 stale'
      - series: 'pmp_need{job="pmp",instance="app2:9464",need="failures",urgency="today"}'
        values: '1x5 stale'
      - series: 'pmp_need{job="pmp",instance="app3:9464",need="failures",urgency="today"}'
        values: '_x8 1 0x5'
    alert_rule_test:
      - eval_time: 2m
        alertname: PmpNeedsAPerson
        exp_alerts: &one_alert
          - exp_labels: {job: pmp, need: failures, urgency: today, severity: warning}
            exp_annotations: {summary: 'failures. Run `pmp console` for details.', runbook_url: 'https://manual.example.org/operations/runbook.html#failures'}
      - {eval_time: 4m, alertname: PmpNeedsAPerson, exp_alerts: *one_alert}
      - {eval_time: 7m, alertname: PmpNeedsAPerson, exp_alerts: *one_alert}
      - {eval_time: 8m, alertname: PmpNeedsAPerson, exp_alerts: *one_alert}
      - {eval_time: 9m, alertname: PmpNeedsAPerson}
  - name: Each site has one alert, with the labels by which it is routed
    interval: 1m
    input_series:
      - series: 'pmp_need{instance="app1:9464",pod="web-1",env="production",need="failures",urgency="today"}'
        values: '1x5'
      - series: 'pmp_need{instance="app2:9464",pod="web-2",env="production",need="failures",urgency="today"}'
        values: '1x5'
      - series: 'pmp_need{instance="test1:9464",env="training",need="failures",urgency="today"}'
        values: '1x5'
    promql_expr_test:
      - eval_time: 5m
        expr: count by (env) (ALERTS{alertname="PmpNeedsAPerson"})
        exp_samples:
          - {labels: '{env="production"}', value: 1}
          - {labels: '{env="training"}', value: 1}
  - name: Missing metrics fire an alert
    interval: 1m
    input_series:
      - series: 'up{job="pmp",instance="app1:9464"}'
        values: '1x3 0x10'
    alert_rule_test:
      - eval_time: 7m
        alertname: PmpIsSilent
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: 'No PMP alert metrics are being reported. Check that `pmp web` is running and can reach its database.'
              runbook_url: 'https://manual.example.org/operations/runbook.html#troubleshoot'
      - eval_time: 7m
        alertname: PmpProcessIsDown
        exp_alerts:
          - exp_labels: {job: pmp, instance: 'app1:9464', severity: critical}
            exp_annotations: {summary: 'The process at app1:9464 is not responding.', runbook_url: 'https://manual.example.org/operations/runbook.html#troubleshoot'}
  - name: An outage of the database fires an alert after a minute
    interval: 1m
    input_series:
      - series: 'pmp_database_down{instance="app1:9464"}'
        values: '0x3 1x10'
    alert_rule_test:
      - {eval_time: 3m, alertname: PmpDatabaseIsDown}
      - eval_time: 5m
        alertname: PmpDatabaseIsDown
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: 'PMP cannot read its database. The endpoint `/ready` gives the reason.'
              runbook_url: 'https://manual.example.org/operations/runbook.html#slow-statements-and-outages'
