# promtool test rules kvd-alerts-test-days.yml
#
# As kvd-alerts-test.yml, for the alerts that take days. Lines of one hour each.
rule_files:
  - kvd-alerts.yml
evaluation_interval: 1h

tests:
  - name: one cluster has no backup, one has stopped making them, and one goes on
    interval: 1h
    input_series:
      - { series: 'kvd_backup_last_seconds{job="kvd", cluster="new", instance="db3"}', values: '0x50' }
      - { series: 'kvd_backup_last_seconds{job="kvd", cluster="main", instance="db1"}', values: '60x50' }
      - { series: 'kvd_backup_last_seconds{job="kvd", cluster="main", instance="db2"}', values: '0x50' }
      - { series: 'kvd_backup_last_seconds{job="kvd", cluster="good", instance="db4"}', values: '1+3600x50' }
    alert_rule_test:
      - { alertname: KvdNoBackup, eval_time: 23h }
      - alertname: KvdNoBackup
        eval_time: 24h
        exp_alerts:
          - exp_labels: { severity: warning, job: kvd, cluster: new }
            exp_annotations:
              summary: Cluster "new" has never had a backup
              description: Replicas do not protect against a deletion by mistake.
      - { alertname: KvdBackupOld, eval_time: 49h }
      - alertname: KvdBackupOld
        eval_time: 50h
        exp_alerts:
          - exp_labels: { severity: warning, job: kvd, cluster: main }
            exp_annotations:
              summary: The newest backup of cluster "main" is 2d 1h 59m 0s old
              description: The job that makes backups has stopped, or it fails.
