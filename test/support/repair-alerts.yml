# Input for `promtool test rules`. Two nodes fail without a spare, and only az1-a is declared lost, after ten minutes.
# Its copies are replaced after 40 minutes.
rule_files: [../../docs/prometheus/alerts.yml]
tests:
  - interval: 1m
    input_series:
      - series: 'tidemark_redundancy_complete{instance="one"}'
        values: 0x40 1x5
      - series: 'tidemark_repair_blocked{instance="one", node="az1-a", az="az1", cause="no-spare"}'
        values: 1x40 stale
      - series: 'tidemark_repair_blocked{instance="one", node="az2-a", az="az2", cause="no-spare"}'
        values: 1x40 stale
      - series: 'tidemark_failed_storage_node{instance="one", node="az1-a", az="az1", repair="started"}'
        values: _x10 1x30 stale
      - series: 'tidemark_failed_storage_node{instance="one", node="az2-a", az="az2", repair="unconfirmed"}'
        values: 1x40 stale
    promql_expr_test:
      - expr: &firing count by (alertname, node) (ALERTS{alertstate="firing", alertname=~"TidemarkRepairBlocked|TidemarkCopiesMissing"})
        eval_time: 9m
        exp_samples: []
      - expr: *firing
        eval_time: 15m
        exp_samples:
          - { labels: '{alertname="TidemarkRepairBlocked", node="az1-a"}', value: 1 }
      - expr: *firing
        eval_time: 35m
        exp_samples:
          - { labels: '{alertname="TidemarkRepairBlocked", node="az1-a"}', value: 1 }
          - { labels: '{alertname="TidemarkCopiesMissing"}', value: 1 }
      - expr: *firing
        eval_time: 44m
        exp_samples: []
