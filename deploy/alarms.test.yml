# Tests of alarms.yml: promtool test rules alarms.test.yml
#
# Each check lists all alerts that fire, so it also shows that no other one does.
rule_files: [alarms.yml]
evaluation_interval: 15s

tests:
  - name: partitions without a leader page, a failover does not
    interval: 15s
    input_series:
      - series: 'up{job="klamm", cluster="a", instance="b1"}'
        values: 1x120
      - series: 'klamm_leaderless_partitions{job="klamm", cluster="a", instance="b1"}'
        values: 0 7 0 0 56 56 0
      - series: 'klamm_leaderless_partitions{job="klamm", cluster="a", instance="b2"}'
        values: 0 0 0 0 50 50 0
    promql_expr_test:
      - eval_time: 15s
        expr: &firing count by (alertname, cluster) (ALERTS{alertstate="firing"})
        exp_samples: []
      - eval_time: 30s
        expr: *firing
        exp_samples: []
      - eval_time: 75s
        expr: *firing
        exp_samples:
          - {labels: '{alertname="KlammPartitionsWithoutLeader", cluster="a"}', value: 1}
      - eval_time: 90s
        expr: *firing
        exp_samples: []
    alert_rule_test:
      - eval_time: 75s
        alertname: KlammPartitionsWithoutLeader
        exp_alerts:
          - exp_labels: {severity: page, cluster: a}
            exp_annotations:
              summary: 56 partitions have no leader
              action: Start the brokers that `klamm cluster status` names.

  - name: another cluster's controller does not count
    interval: 15s
    input_series:
      - series: 'up{job="klamm", cluster="a", instance="b1"}'
        values: 1x120
      - series: 'klamm_controller{job="klamm", cluster="a", instance="b1"}'
        values: 1 0x9
      - series: 'klamm_controller{job="klamm", cluster="a", instance="b2"}'
        values: 0x10
      - series: 'klamm_controller{job="klamm", cluster="b", instance="b3"}'
        values: 1x10
    promql_expr_test:
      - eval_time: 30s
        expr: *firing
        exp_samples: []
      - eval_time: 45s
        expr: *firing
        exp_samples:
          - {labels: '{alertname="KlammNoController", cluster="a"}', value: 1}

  - name: one broker that is cut off has no majority, but the cluster has
    interval: 15s
    input_series:
      - series: 'up{job="klamm", cluster="a", instance="b1"}'
        values: 1x120
      - series: 'klamm_controller{job="klamm", cluster="a", instance="b1"}'
        values: 1x10
      - series: 'klamm_metadata_has_majority{job="klamm", cluster="a", instance="b1"}'
        values: 1x4 0x5
      - series: 'klamm_metadata_has_majority{job="klamm", cluster="a", instance="b2"}'
        values: 0x10
    promql_expr_test:
      - eval_time: 1m
        expr: *firing
        exp_samples: []
      - eval_time: 2m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="KlammNoController", cluster="a"}', value: 1}

  - name: one broker that is not ready is a ticket, a second one that is down pages
    interval: 1m
    input_series:
      - series: 'up{job="klamm", cluster="a", instance="b1"}'
        values: 1x120
      - series: 'klamm_ready{job="klamm", cluster="a", instance="b1"}'
        values: 1x20
      - series: 'klamm_ready{job="klamm", cluster="a", instance="b2"}'
        values: 0x20
      - series: 'klamm_ready{job="klamm", cluster="a", instance="b3"}'
        values: 1x9 stale
      - series: 'up{job="klamm", cluster="a", instance="b3"}'
        values: 1x9 0x10
    promql_expr_test:
      - eval_time: 4m
        expr: *firing
        exp_samples: []
      - eval_time: 5m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="KlammBrokerNotReady", cluster="a"}', value: 1}
      - eval_time: 14m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="KlammBrokerNotReady", cluster="a"}', value: 1}
      - eval_time: 16m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="KlammBrokerNotReady", cluster="a"}', value: 2}
          - {labels: '{alertname="KlammSeveralBrokersNotReady", cluster="a"}', value: 1}

  - name: the only broker pages
    interval: 1m
    input_series:
      - series: 'up{job="klamm", cluster="a", instance="b1"}'
        values: 0x10
    promql_expr_test:
      - eval_time: 6m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="KlammBrokerNotReady", cluster="a"}', value: 1}
          - {labels: '{alertname="KlammSeveralBrokersNotReady", cluster="a"}', value: 1}

  - name: a rolling restart is silent
    interval: 1m
    input_series:
      - series: 'up{job="klamm", cluster="a", instance="b1"}'
        values: 1x120
      - series: 'klamm_ready{job="klamm", cluster="a", instance="b1"}'
        values: 0x2 1x9
      - series: 'klamm_ready{job="klamm", cluster="a", instance="b2"}'
        values: 1x2 0x2 1x6
      - series: 'klamm_ready{job="klamm", cluster="a", instance="b3"}'
        values: 1x5 0x2 1x3
      - series: 'klamm_under_replicated_partitions{job="klamm", cluster="a", instance="b1"}'
        values: 20x8 0x3
    promql_expr_test:
      - eval_time: 6m
        expr: *firing
        exp_samples: []
      - eval_time: 8m
        expr: *firing
        exp_samples: []

  - name: a broker that is gone is reported once, until it is removed
    interval: 1m
    input_series:
      - series: 'up{job="klamm", cluster="a", instance="b1"}'
        values: 1x120
      - series: 'klamm_peer_up{job="klamm", cluster="a", instance="b1", broker="3"}'
        values: 0x35 stale
      - series: 'klamm_peer_up{job="klamm", cluster="a", instance="b2", broker="3"}'
        values: 0x35 stale
      - series: 'klamm_peer_up{job="klamm", cluster="a", instance="b1", broker="2"}'
        values: 1x40
    promql_expr_test:
      - eval_time: 29m
        expr: *firing
        exp_samples: []
      - eval_time: 30m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="KlammBrokerAway", cluster="a"}', value: 1}
      - eval_time: 37m
        expr: *firing
        exp_samples: []
    alert_rule_test:
      - eval_time: 30m
        alertname: KlammBrokerAway
        exp_alerts:
          - exp_labels: {severity: ticket, cluster: a, broker: "3"}
            exp_annotations:
              summary: Other brokers cannot reach broker 3
              action: Start it. If it is lost for good, run `klamm cluster remove 3 --dead`.

  - name: a job without targets pages
    interval: 1m
    input_series:
      - series: 'up{job="klamm", cluster="a", instance="b1"}'
        values: 1x2 stale
    promql_expr_test:
      - eval_time: 7m
        expr: *firing
        exp_samples: []
      - eval_time: 8m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="KlammNoMetrics"}', value: 1}

  - name: the repair has 20 minutes
    interval: 1m
    input_series:
      - series: 'up{job="klamm", cluster="a", instance="b1"}'
        values: 1x120
      - series: 'klamm_under_replicated_partitions{job="klamm", cluster="a", instance="b1"}'
        values: 18x30
    promql_expr_test:
      - eval_time: 19m
        expr: *firing
        exp_samples: []
      - eval_time: 20m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="KlammUnderReplicated", cluster="a"}', value: 1}

  - name: lost records page for an hour
    interval: 1m
    input_series:
      - series: 'up{job="klamm", cluster="a", instance="b1"}'
        values: 1x120
      - series: 'klamm_acknowledged_losses_total{job="klamm", cluster="a", instance="b1"}'
        values: 0x9 1x70
      - series: 'klamm_unclean_elections_total{job="klamm", cluster="a", instance="b1"}'
        values: 0x80
      - series: 'process_start_time_seconds{job="klamm", cluster="a", instance="b1"}'
        values: -86400x80
    promql_expr_test:
      - eval_time: 9m
        expr: *firing
        exp_samples: []
      - eval_time: 10m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="KlammRecordsLost", cluster="a"}', value: 1}
      - eval_time: 75m
        expr: *firing
        exp_samples: []

  - name: an unclean election pages
    interval: 1m
    input_series:
      - series: 'up{job="klamm", cluster="a", instance="b1"}'
        values: 1x120
      - series: 'klamm_acknowledged_losses_total{job="klamm", cluster="a", instance="b1"}'
        values: 0x20
      - series: 'klamm_unclean_elections_total{job="klamm", cluster="a", instance="b1"}'
        values: 0x9 1x10
      - series: 'process_start_time_seconds{job="klamm", cluster="a", instance="b1"}'
        values: -86400x20
    promql_expr_test:
      - eval_time: 9m
        expr: *firing
        exp_samples: []
      - eval_time: 10m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="KlammRecordsLost", cluster="a"}', value: 1}

  - name: records that were lost before the first scrape page
    interval: 1m
    input_series:
      - series: 'up{job="klamm", cluster="a", instance="b1"}'
        values: 1x120
      - series: 'klamm_acknowledged_losses_total{job="klamm", cluster="a", instance="b1"}'
        values: 1x70
      - series: 'klamm_unclean_elections_total{job="klamm", cluster="a", instance="b1"}'
        values: 0x70
      - series: 'process_start_time_seconds{job="klamm", cluster="a", instance="b1"}'
        values: 0x70
    promql_expr_test:
      - eval_time: 1m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="KlammRecordsLost", cluster="a"}', value: 1}
      - eval_time: 61m
        expr: *firing
        exp_samples: []

  - name: a failed disk pages, without a second alert for its partitions
    interval: 1m
    input_series:
      - series: 'up{job="klamm", cluster="a", instance="b1"}'
        values: 1x120
      - series: 'klamm_log_dir_offline{job="klamm", cluster="a", instance="b1", dir="/data"}'
        values: 0 1x9
      - series: 'klamm_partitions{job="klamm", cluster="a", instance="b1", state="offline"}'
        values: 0 20x9
    promql_expr_test:
      - eval_time: 0m
        expr: *firing
        exp_samples: []
      - eval_time: 1m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="KlammDiskFailed", cluster="a"}', value: 1}
      - eval_time: 10m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="KlammDiskFailed", cluster="a"}', value: 1}

  - name: a withdrawal pages if it lasts
    interval: 1m
    input_series:
      - series: 'klamm_withdrawn{job="klamm", cluster="a", instance="b1"}'
        values: 1 0 1x9
    promql_expr_test:
      - eval_time: 3m
        expr: *firing
        exp_samples: []
      - eval_time: 4m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="KlammBrokerWithdrawn", cluster="a"}', value: 1}

  - name: damage pages unless it is repaired
    interval: 1m
    input_series:
      - series: 'up{job="klamm", cluster="a", instance="b1"}'
        values: 1x11
      - series: 'klamm_damaged_replicas{job="klamm", cluster="a", instance="b1"}'
        values: 1 0 1x9
    promql_expr_test:
      - eval_time: 6m
        expr: *firing
        exp_samples: []
      - eval_time: 7m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="KlammRecordsDamaged", cluster="a"}', value: 1}

  - name: partitions that cannot be opened are a ticket
    interval: 1m
    input_series:
      - series: 'up{job="klamm", cluster="a", instance="b1"}'
        values: 1x120
      - series: 'klamm_log_dir_offline{job="klamm", cluster="a", instance="b1", dir="/data"}'
        values: 0x20
      - series: 'klamm_partitions{job="klamm", cluster="a", instance="b1", state="offline"}'
        values: 0x9 1x10
      - series: 'klamm_partitions{job="klamm", cluster="a", instance="b1", state="online"}'
        values: 20x20
    promql_expr_test:
      - eval_time: 14m
        expr: *firing
        exp_samples: []
      - eval_time: 15m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="KlammPartitionsOffline", cluster="a"}', value: 1}

  - name: a disk that fills quickly pages once it has less than a quarter free
    interval: 1m
    input_series:
      - series: 'up{job="klamm", cluster="a", instance="b1"}'
        values: 1x120
      - series: 'klamm_log_dir_usable_bytes{job="klamm", cluster="a", instance="b1", dir="/data"}'
        values: 350-2x80
      - series: 'klamm_log_dir_total_bytes{job="klamm", cluster="a", instance="b1", dir="/data"}'
        values: 1000x80
    promql_expr_test:
      - eval_time: 50m
        expr: *firing
        exp_samples: []
      - eval_time: 60m
        expr: *firing
        exp_samples: []
      - eval_time: 62m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="KlammDiskFillsUp", cluster="a"}', value: 1}

  - name: a disk that fills slowly does not page
    interval: 1m
    input_series:
      - series: 'up{job="klamm", cluster="a", instance="b1"}'
        values: 1x120
      - series: 'klamm_log_dir_usable_bytes{job="klamm", cluster="a", instance="b1", dir="/data"}'
        values: 200-0.5x80
      - series: 'klamm_log_dir_total_bytes{job="klamm", cluster="a", instance="b1", dir="/data"}'
        values: 1000x80
    promql_expr_test:
      - eval_time: 60m
        expr: *firing
        exp_samples: []

  - name: a disk that stays nearly full is a ticket
    interval: 1m
    input_series:
      - series: 'up{job="klamm", cluster="a", instance="b1"}'
        values: 1x120
      - series: 'klamm_log_dir_usable_bytes{job="klamm", cluster="a", instance="b1", dir="/data"}'
        values: 101x9 99x20
      - series: 'klamm_log_dir_total_bytes{job="klamm", cluster="a", instance="b1", dir="/data"}'
        values: 1000x80
    promql_expr_test:
      - eval_time: 19m
        expr: *firing
        exp_samples: []
      - eval_time: 20m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="KlammDiskNearlyFull", cluster="a"}', value: 1}

  - name: an archive that cannot be opened, or a partition that keeps failing
    interval: 1m
    input_series:
      - series: 'up{job="klamm", cluster="a", instance="b1"}'
        values: 1x120
      - series: 'klamm_archive_unusable{job="klamm", cluster="a", instance="b1"}'
        values: 1x11 0x30
      - series: 'klamm_archive_failing_partitions{job="klamm", cluster="a", instance="b2"}'
        values: 0x19 2x20
    promql_expr_test:
      - eval_time: 9m
        expr: *firing
        exp_samples: []
      - eval_time: 10m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="KlammArchiveFailing", cluster="a"}', value: 1}
      - eval_time: 29m
        expr: *firing
        exp_samples: []
      - eval_time: 30m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="KlammArchiveFailing", cluster="a"}', value: 1}

  - name: records may be late for the archive by 15 minutes
    interval: 1m
    input_series:
      - series: 'up{job="klamm", cluster="a", instance="b1"}'
        values: 1x120
      - series: 'klamm_archive_overdue_seconds{job="klamm", cluster="a", instance="b1"}'
        values: 0+60x20
    promql_expr_test:
      - eval_time: 15m
        expr: *firing
        exp_samples: []
      - eval_time: 16m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="KlammArchiveIsLate", cluster="a"}', value: 1}

  - name: a move may wait for 15 minutes
    interval: 1m
    input_series:
      - series: 'up{job="klamm", cluster="a", instance="b1"}'
        values: 1x120
      - series: 'klamm_move_stuck_seconds{job="klamm", cluster="a", instance="b1"}'
        values: 0+60x20
      - series: 'klamm_move_stuck_seconds{job="klamm", cluster="a", instance="b2"}'
        values: 0x20
    promql_expr_test:
      - eval_time: 15m
        expr: *firing
        exp_samples: []
      - eval_time: 16m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="KlammMoveStuck", cluster="a"}', value: 1}

  - name: a growing lag is followed to the next coordinator
    interval: 1m
    input_series:
      - series: 'up{job="klamm", cluster="a", instance="b1"}'
        values: 1x120
      - series: 'klamm_group_lag_records{job="klamm", cluster="a", instance="b1", group="billing", topic="orders"}'
        values: 0+100x11 stale
      - series: 'klamm_group_lag_records{job="klamm", cluster="a", instance="b2", group="billing", topic="orders"}'
        values: _x12 1200+100x20
    promql_expr_test:
      - eval_time: 19m
        expr: *firing
        exp_samples: []
      - eval_time: 20m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="KlammGroupFallsBehind", cluster="a"}', value: 1}
    alert_rule_test:
      - eval_time: 20m
        alertname: KlammGroupFallsBehind
        exp_alerts:
          - exp_labels: {severity: ticket, cluster: a, group: billing, topic: orders}
            exp_annotations:
              summary: The lag of billing in orders has grown for 15 minutes
              action: Tell the group's owner; `klamm group describe billing` shows members and partitions.

  - name: a lag that jumps once, or shrinks, is silent
    interval: 1m
    input_series:
      - series: 'up{job="klamm", cluster="a", instance="b1"}'
        values: 1x120
      - series: 'klamm_group_lag_records{job="klamm", cluster="a", instance="b1", group="billing", topic="orders"}'
        values: 0x5 90000x30
      - series: 'klamm_group_lag_records{job="klamm", cluster="a", instance="b1", group="reports", topic="orders"}'
        values: 90000-100x36
    promql_expr_test:
      - eval_time: 22m
        expr: *firing
        exp_samples: []
      - eval_time: 30m
        expr: *firing
        exp_samples: []

  - name: an upgrade may stay open for 14 days
    interval: 1m
    input_series:
      - series: 'up{job="klamm", cluster="a", instance="b1"}'
        values: 1x120
      - series: 'klamm_version_pending_seconds{job="klamm", cluster="a", instance="b1"}'
        values: 1209540+60x2 0
    promql_expr_test:
      - eval_time: 1m
        expr: *firing
        exp_samples: []
      - eval_time: 2m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="KlammUpgradeNotFinalized", cluster="a"}', value: 1}
      - eval_time: 3m
        expr: *firing
        exp_samples: []

  - name: a certificate is renewed late
    interval: 1m
    input_series:
      - series: 'up{job="klamm", cluster="a", instance="b1"}'
        values: 1x20
      - series: 'klamm_certificates_to_renew{job="klamm", cluster="a", instance="b1"}'
        values: 1x11 0x8
    promql_expr_test:
      - eval_time: 9m
        expr: *firing
        exp_samples: []
      - eval_time: 11m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="KlammCertificateNeedsRenewal", cluster="a"}', value: 1}
      - eval_time: 13m
        expr: *firing
        exp_samples: []

  - name: a mirror is late, stops, leaves records behind, and has a group on both sides
    interval: 1m
    input_series:
      - series: 'up{job="klamm", cluster="a", instance="b1"}'
        values: 1x60
      - series: 'klamm_mirror_lag_seconds{job="klamm", cluster="a", instance="b1", mirror="old", topic="orders"}'
        values: 0+60x14 0x45
      - series: 'klamm_mirror_partitions{job="klamm", cluster="a", instance="b1", mirror="old", state="stopped"}'
        values: 0x19 1x4 0x35
      - series: 'klamm_mirror_late_records{job="klamm", cluster="a", instance="b1", mirror="old", topic="orders"}'
        values: 0x29 3x4 0x25
      - series: 'klamm_mirror_groups{job="klamm", cluster="a", instance="b1", mirror="old", state="both"}'
        values: 0x39 1x20
    promql_expr_test:
      - eval_time: 9m
        expr: *firing
        exp_samples: []
      - eval_time: 13m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="KlammMirrorIsLate", cluster="a"}', value: 1}
      - eval_time: 22m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="KlammMirrorStopped", cluster="a"}', value: 1}
      - eval_time: 32m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="KlammMirrorLeftRecordsBehind", cluster="a"}', value: 1}
      - eval_time: 45m
        expr: *firing
        exp_samples: []
      - eval_time: 52m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="KlammMirrorGroupOnBothSides", cluster="a"}', value: 1}

  - name: a fence is removed, and a client is refused
    interval: 1m
    input_series:
      - series: 'up{job="klamm", cluster="a", instance="b1"}'
        values: 1x40
      - series: 'klamm_mirror_removed_fences{job="klamm", cluster="a", instance="b1", mirror="old", topic="orders"}'
        values: _x5 1x4 stale
      - series: 'klamm_refused_clients{job="klamm", cluster="a", instance="b1", address="10.0.0.7", library="sarama", request="OffsetCommit v0"}'
        values: _x20 1x9 stale
    promql_expr_test:
      - eval_time: 6m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="KlammMirrorFenceRemoved", cluster="a"}', value: 1}
      - eval_time: 21m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="KlammClientRefused", cluster="a"}', value: 1}
      - eval_time: 35m
        expr: *firing
        exp_samples: []

  - name: a subscription fails, gives up a record, and devices are turned away
    interval: 1m
    input_series:
      - series: 'up{job="klamm", cluster="a", instance="b1"}'
        values: 1x60
      - series: 'klamm_push_failing{job="klamm", cluster="a", instance="b1", subscription="billing"}'
        values: 1x6 0x53
      - series: 'klamm_push_oldest_seconds{job="klamm", cluster="a", instance="b1", subscription="billing"}'
        values: 0+60x12 0x47
      - series: 'klamm_push_dead_total{job="klamm", cluster="a", instance="b1", subscription="billing"}'
        values: 0x15 1x44
      - series: 'klamm_ingest_refusals_total{job="klamm", cluster="a", instance="b1", reason="denied"}'
        values: 0+5x60
      - series: 'klamm_ingest_refusals_total{job="klamm", cluster="a", instance="b1", reason="unavailable"}'
        values: 0x35 5+5x24
    promql_expr_test:
      - eval_time: 9m
        expr: *firing
        exp_samples: []
      - eval_time: 11m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="KlammPushIsLate", cluster="a"}', value: 1}
      - eval_time: 20m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="KlammPushDeadLetters", cluster="a"}', value: 1}
      - eval_time: 40m
        expr: *firing
        exp_samples: []
      - eval_time: 50m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="KlammDevicesTurnedAway", cluster="a"}', value: 1}

  - name: a relay that stays or keeps getting suspended causes one ticket, a short outage none
    interval: 1m
    input_series:
      - series: 'up{job="klamm", cluster="down", instance="b1"}'
        values: 1x60
      - series: 'klamm_relay_suspended{job="klamm", cluster="down", instance="b1"}'
        values: 2x30 0x29
      - series: 'klamm_relay_fallbacks_total{job="klamm", cluster="down", instance="b1", cause="write_failed"}'
        values: 0+12x30 360x29
      - series: 'klamm_relay_requests_total{job="klamm", cluster="down", instance="b2", verb="get"}'
        values: 0x30 480+480x29
      - series: 'klamm_relay_suspended{job="klamm", cluster="flapping", instance="b1"}'
        values: 1 1 0 1 1 0 1 1 0 1 1 0 0x48
      - series: 'klamm_relay_suspended{job="klamm", cluster="short", instance="b1"}'
        values: 2x5 0x54
    promql_expr_test:
      - eval_time: 9m
        expr: *firing
        exp_samples: []
      - eval_time: 11m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="KlammRelaySuspended", cluster="down"}', value: 1}
          - {labels: '{alertname="KlammRelaySuspended", cluster="flapping"}', value: 1}
      - eval_time: 25m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="KlammRelaySuspended", cluster="down"}', value: 1}
      - eval_time: 34m
        expr: *firing
        exp_samples: []

  - name: each kind of failure makes a relay unreliable
    interval: 1m
    input_series:
      - series: 'up{job="klamm", cluster="late", instance="b1"}'
        values: 1x60
      - series: 'klamm_relay_fallbacks_total{job="klamm", cluster="write_failed", instance="b1", cause="write_failed"}'
        values: 0+60x20 1200x39
      - series: 'klamm_relay_requests_total{job="klamm", cluster="write_failed", instance="b2", verb="get"}'
        values: 0+480x60
      - series: 'klamm_relay_fallbacks_total{job="klamm", cluster="read_failed", instance="b1", cause="read_failed"}'
        values: 0+60x20 1200x39
      - series: 'klamm_relay_requests_total{job="klamm", cluster="read_failed", instance="b2", verb="get"}'
        values: 0+480x60
      - series: 'klamm_relay_fallbacks_total{job="klamm", cluster="late", instance="b1", cause="late"}'
        values: 0+60x20 1200x39
      - series: 'klamm_relay_requests_total{job="klamm", cluster="late", instance="b2", verb="get"}'
        values: 0+480x60
      - series: 'klamm_relay_fallbacks_total{job="klamm", cluster="buffer_full", instance="b1", cause="buffer_full"}'
        values: 0+60x20 1200x39
      - series: 'klamm_relay_requests_total{job="klamm", cluster="buffer_full", instance="b2", verb="get"}'
        values: 0+480x60
      - series: 'klamm_relay_requests_total{job="klamm", cluster="late", instance="b2", verb="put"}'
        values: 0+240x60
      - series: 'klamm_relay_suspended{job="klamm", cluster="late", instance="b1"}'
        values: 0x7 1 0x51
    promql_expr_test:
      - eval_time: 14m
        expr: *firing
        exp_samples: []
      - eval_time: 18m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="KlammRelayUnreliable", cluster="write_failed"}', value: 1}
          - {labels: '{alertname="KlammRelayUnreliable", cluster="read_failed"}', value: 1}
          - {labels: '{alertname="KlammRelayUnreliable", cluster="late"}', value: 1}
          - {labels: '{alertname="KlammRelayUnreliable", cluster="buffer_full"}', value: 1}
      - eval_time: 26m
        expr: *firing
        exp_samples: []

  - name: rare failures, a burst, normal fallbacks and an unused relay cause no alert
    interval: 1m
    input_series:
      - series: 'up{job="klamm", cluster="rare", instance="b1"}'
        values: 1x60
      - series: 'klamm_relay_fallbacks_total{job="klamm", cluster="rare", instance="b1", cause="late"}'
        values: 0+40x60
      - series: 'klamm_relay_fallbacks_total{job="klamm", cluster="rare", instance="b1", cause="too_small"}'
        values: 0+200x60
      - series: 'klamm_relay_fallbacks_total{job="klamm", cluster="rare", instance="b1", cause="route_changed"}'
        values: 0+200x60
      - series: 'klamm_relay_requests_total{job="klamm", cluster="rare", instance="b2", verb="get"}'
        values: 0+480x60
      - series: 'klamm_relay_fallbacks_total{job="klamm", cluster="burst", instance="b1", cause="late"}'
        values: 0x10 400+400x4 2000x44
      - series: 'klamm_relay_requests_total{job="klamm", cluster="burst", instance="b2", verb="get"}'
        values: 0+480x60
      - series: 'klamm_relay_fallbacks_total{job="klamm", cluster="unused", instance="b1", cause="late"}'
        values: 0x60
      - series: 'klamm_relay_requests_total{job="klamm", cluster="unused", instance="b2", verb="get"}'
        values: 0x60
    promql_expr_test:
      - eval_time: 18m
        expr: *firing
        exp_samples: []
      - eval_time: 27m
        expr: *firing
        exp_samples: []

  - name: a registry that keeps failing causes an alert, and one election does not
    interval: 1m
    input_series:
      - series: 'up{job="klamm", cluster="failing", instance="b1"}'
        values: 1x60
      - series: 'klamm_registry_failed_requests_total{job="klamm", cluster="failing", instance="b1"}'
        values: 0+1x20 20x39
      - series: 'klamm_registry_failed_requests_total{job="klamm", cluster="election", instance="b1"}'
        values: 0x2 50x57
    promql_expr_test:
      - eval_time: 14m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="KlammRegistryFailing", cluster="failing"}', value: 1}
      - eval_time: 27m
        expr: *firing
        exp_samples: []
