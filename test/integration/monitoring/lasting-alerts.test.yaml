# promtool test rules test/integration/monitoring/lasting-alerts.test.yaml
rule_files: [../../../monitoring/alerts.yaml]
evaluation_interval: 1h

tests:
  # An outage keeps its alerts for days. They end when the cluster is back, or its targets are deleted.
  - interval: 1h
    input_series:
      - { series: 'up{job="down"}', values: '1 0x79' }
      - { series: 'raftmq_voters{job="down"}', values: '3' }
      - { series: 'raftmq_node_info{job="down"}', values: '1' }
      - { series: 'up{job="back"}', values: '1 0x78 1' }
      - { series: 'raftmq_voters{job="back"}', values: '3' }
      - { series: 'raftmq_node_info{job="back"}', values: '1' }
      - { series: 'raftmq_is_leader{job="back"}', values: '1 _x79 1' }
      - { series: 'up{job="retired"}', values: '1 0x70' }
      - { series: 'raftmq_voters{job="retired"}', values: '3' }
      - { series: 'raftmq_node_info{job="retired"}', values: '1' }
      - { series: 'up{job="something else"}', values: '0x80' }
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 80h
        exp_samples:
          - { labels: '{alertname="RaftmqNoLeader", job="down"}', value: 1 }
          - { labels: '{alertname="RaftmqNodeDown", job="down"}', value: 1 }

  # Any node may send the daily backup, and forgets it in a restart. The values count the hours with an alert.
  - interval: 1h
    input_series:
      - { series: 'raftmq_last_backup_timestamp_seconds{job="daily", instance="a"}', values: '0x22 23 0x47 72x8' }
      - { series: 'raftmq_last_backup_timestamp_seconds{job="daily", instance="b"}', values: '0x47 48x32' }
      - { series: 'raftmq_last_backup_timestamp_seconds{job="never"}', values: '0x80' }
      - { series: 'raftmq_last_backup_timestamp_seconds{job="stopped"}', values: '0x9 10x9 0x60' }
    promql_expr_test:
      - expr: sum by (alertname, job) (count_over_time(ALERTS[90h]))
        eval_time: 80h
        exp_samples:
          - { labels: '{alertname="RaftmqBackupMissing", job="never"}', value: 55 }
          - { labels: '{alertname="RaftmqBackupMissing", job="stopped"}', value: 45 }
