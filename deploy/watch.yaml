AWSTemplateFormatVersion: "2010-09-09"
Description: Alarms and a dashboard for a Klamm cluster, and the configuration of the CloudWatch agent on its hosts.

# The alarms are those of alarms.yml. The agent on each host scrapes its broker once a minute, and all brokers write to
# the same series. So, for one minute, Sum is the total over all brokers and SampleCount is their number.
#
# Only the alarm NoMetrics fires if data is missing. Otherwise one failure would cause fifteen messages.

Parameters:
  ClusterName:
    Type: String
    AllowedPattern: "[a-z][a-z0-9-]{0,18}[a-z0-9]"
    Description: The same name as in the cluster's other stacks.
  Email:
    Type: String
    Default: ""
    Description: An address that is subscribed to the alarms. Empty for none.
  Secure:
    Type: String
    AllowedValues: ["true", "false"]
    Default: "false"
    Description: Whether clients need TLS, a login and permissions. The same in all stacks of a cluster.

Conditions:
  IsSecure: !Equals [!Ref Secure, "true"]
  HasEmail: !Not [!Equals [!Ref Email, ""]]

Resources:
  # Not encrypted: alarms cannot publish to a topic with the key that AWS manages, and they contain no records.
  Topic:
    Type: AWS::SNS::Topic
    Properties:
      TopicName: !Sub ${ClusterName}-alarms

  Subscription:
    Type: AWS::SNS::Subscription
    Condition: HasEmail
    Properties:
      TopicArn: !Ref Topic
      Protocol: email
      Endpoint: !Ref Email

  # The agent sends metrics as log events. They are not needed once CloudWatch has extracted the values.
  MetricsLog:
    Type: AWS::Logs::LogGroup
    Properties:
      LogGroupName: !Sub /klamm/${ClusterName}/metrics
      RetentionInDays: 3

  # The journals of the host script and, on EC2, of the broker.
  InstancesLog:
    Type: AWS::Logs::LogGroup
    Properties:
      LogGroupName: !Sub /klamm/${ClusterName}/instances
      RetentionInDays: 30

  # Apart from the metrics, because agents before version 1.300070 refuse a configuration that names the journal.
  JournalConfiguration:
    Type: AWS::SSM::Parameter
    Properties:
      Name: !Sub /klamm/${ClusterName}/cloudwatch-journal
      Description: The logs that the CloudWatch agent forwards.
      Type: String
      Value: !Sub |
        {
          "logs": {
            "logs_collected": {
              "journald": {
                "collect_list": [
                  {"units": ["klamm.service"], "log_group_name": "${InstancesLog}", "log_stream_name": "broker/{instance_id}"},
                  {"units": ["klamm-host.service"], "log_group_name": "${InstancesLog}", "log_stream_name": "host/{instance_id}"}
                ]
              }
            }
          }
        }

  AgentConfiguration:
    Type: AWS::SSM::Parameter
    Properties:
      Name: !Sub /klamm/${ClusterName}/cloudwatch-agent
      Description: Configuration of the CloudWatch agent.
      Type: String
      Value: !Sub |
        {
          "logs": {
            "metrics_collected": {
              "prometheus": {
                "cluster_name": "${ClusterName}",
                "log_group_name": "${MetricsLog}",
                "prometheus_config_path": "/opt/aws/amazon-cloudwatch-agent/etc/klamm-scrape.yaml",
                "emf_processor": {
                  "metric_namespace": "Klamm",
                  "metric_declaration": [
                    {
                      "source_labels": ["job"],
                      "label_matcher": "^klamm$",
                      "dimensions": [["ClusterName"]],
                      "metric_selectors": ["^klamm_"]
                    }
                  ]
                }
              }
            }
          }
        }

  # The agent reads this part only from a file: each host copies it to the prometheus_config_path above.
  ScrapeConfiguration:
    Type: AWS::SSM::Parameter
    Properties:
      Name: !Sub /klamm/${ClusterName}/cloudwatch-scrape
      Description: The series that the CloudWatch agent forwards.
      Type: String
      Value: !Sub
        - |
          global:
            scrape_interval: 1m
            scrape_timeout: 10s
          scrape_configs:
            - job_name: klamm
              scheme: ${Scheme}
              # The connection stays on the machine, whose address is not in the certificate.
              tls_config: {insecure_skip_verify: true}
              static_configs:
                - targets: ["127.0.0.1:9644"]
              metric_relabel_configs:
                - action: keep
                  source_labels: [__name__]
                  regex: "\
                    klamm_acknowledged_losses_total|\
                    klamm_appended_bytes_total|\
                    klamm_archive_failing_partitions|\
                    klamm_archive_freshness_seconds|\
                    klamm_archive_overdue_seconds|\
                    klamm_archive_unusable|\
                    klamm_certificates_to_renew|\
                    klamm_controller|\
                    klamm_fetched_bytes_total|\
                    klamm_group_lag_records|\
                    klamm_ingest_refusals_total|\
                    klamm_registry_failed_requests_total|\
                    klamm_leaderless_partitions|\
                    klamm_log_dir_offline|\
                    klamm_damaged_replicas|\
                    klamm_withdrawn|\
                    klamm_log_dir_total_bytes|\
                    klamm_log_dir_usable_bytes|\
                    klamm_metadata_has_majority|\
                    klamm_mirror_groups|\
                    klamm_mirror_lag_seconds|\
                    klamm_mirror_late_records|\
                    klamm_mirror_partitions|\
                    klamm_mirror_removed_fences|\
                    klamm_move_stuck_seconds|\
                    klamm_moved_bytes_total|\
                    klamm_moves|\
                    klamm_not_ready_seconds|\
                    klamm_partitions|\
                    klamm_peer_down_seconds|\
                    klamm_peer_up|\
                    klamm_push_dead_total|\
                    klamm_push_failing|\
                    klamm_push_oldest_seconds|\
                    klamm_ready|\
                    klamm_recent_loss|\
                    klamm_refused_clients|\
                    klamm_relay_fallbacks_total|\
                    klamm_relay_requests_total|\
                    klamm_relay_suspended|\
                    klamm_table_freshness_seconds|\
                    klamm_unclean_elections_total|\
                    klamm_under_replicated_partitions|\
                    klamm_version_pending_seconds"
                - action: drop
                  source_labels: [__name__, state]
                  regex: klamm_partitions;online|klamm_mirror_groups;(at_source|idle|moved)
                - action: drop
                  source_labels: [__name__, state]
                  regex: klamm_mirror_partitions;(following|paused|failing|promoting|promoted|reverting|yielding|resyncing)
                - action: drop
                  source_labels: [__name__, reason]
                  regex: klamm_ingest_refusals_total;(invalid|login|denied|no_destination|quota)
                - action: drop
                  source_labels: [__name__, cause]
                  regex: klamm_relay_fallbacks_total;(route_changed|too_small)
                - action: drop
                  source_labels: [__name__, verb]
                  regex: klamm_relay_requests_total;(put|list|delete)
        - Scheme: !If [IsSecure, https, http]

  # Two periods, because a single scrape can fall into an ordinary failover.
  PartitionsWithoutLeader:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmName: !Sub ${ClusterName}-PartitionsWithoutLeader
      AlarmDescription: >-
        page: Partitions have no leader. Start the brokers that `klamm cluster status` names.
      Namespace: Klamm
      MetricName: klamm_leaderless_partitions
      Dimensions: [{Name: ClusterName, Value: !Ref ClusterName}]
      Statistic: Maximum
      Period: 60
      ComparisonOperator: GreaterThanThreshold
      Threshold: 0
      EvaluationPeriods: 2
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic]
      OKActions: [!Ref Topic]

  NoController:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmName: !Sub ${ClusterName}-NoController
      AlarmDescription: >-
        page: The metadata cannot change; clients still produce and consume. Start the metadata voters that `klamm
        cluster status` names.
      Metrics:
        - Id: result
          Expression: controller * majority
        - Id: controller
          ReturnData: false
          MetricStat:
            Metric:
              Namespace: Klamm
              MetricName: klamm_controller
              Dimensions: [{Name: ClusterName, Value: !Ref ClusterName}]
            Stat: Maximum
            Period: 60
        - Id: majority
          ReturnData: false
          MetricStat:
            Metric:
              Namespace: Klamm
              MetricName: klamm_metadata_has_majority
              Dimensions: [{Name: ClusterName, Value: !Ref ClusterName}]
            Stat: Maximum
            Period: 60
      ComparisonOperator: LessThanThreshold
      Threshold: 1
      EvaluationPeriods: 2
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic]
      OKActions: [!Ref Topic]

  # `FILL` also fills the newest period while its data is late. So an alarm that fills gaps with a harmless value looks
  # at more periods than have to breach.
  #
  # The agent does not report failed scrapes, so the other brokers have to miss a broker that is down.
  #
  # During a roll, some broker is not ready in every minute. The durations show whether it is the same one: they stay
  # below 90 s for the first two scrapes of each. Hosts that do not report them yet count as above.
  BrokerNotReady:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmName: !Sub ${ClusterName}-BrokerNotReady
      AlarmDescription: >-
        ticket: A broker is not ready, or does not respond. `klamm cluster status` names it. Run `klamm cluster health
        --self` on its machine, and read its log.
      Metrics:
        - Id: result
          Expression: IF(ready * FILL(reached, 1) < 1 AND (FILL(unready, 120) > 90 OR FILL(down, 0) > 90), 0, 1)
        - Id: unready
          ReturnData: false
          MetricStat:
            Metric:
              Namespace: Klamm
              MetricName: klamm_not_ready_seconds
              Dimensions: [{Name: ClusterName, Value: !Ref ClusterName}]
            Stat: Maximum
            Period: 60
        - Id: down
          ReturnData: false
          MetricStat:
            Metric:
              Namespace: Klamm
              MetricName: klamm_peer_down_seconds
              Dimensions: [{Name: ClusterName, Value: !Ref ClusterName}]
            Stat: Maximum
            Period: 60
        - Id: ready
          ReturnData: false
          MetricStat:
            Metric:
              Namespace: Klamm
              MetricName: klamm_ready
              Dimensions: [{Name: ClusterName, Value: !Ref ClusterName}]
            Stat: Minimum
            Period: 60
        - Id: reached
          ReturnData: false
          MetricStat:
            Metric:
              Namespace: Klamm
              MetricName: klamm_peer_up
              Dimensions: [{Name: ClusterName, Value: !Ref ClusterName}]
            Stat: Minimum
            Period: 60
      ComparisonOperator: LessThanThreshold
      Threshold: 1
      EvaluationPeriods: 6
      DatapointsToAlarm: 5
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic]
      OKActions: [!Ref Topic]

  # Brokers that report that they are not ready, plus the number of brokers that each of the others misses.
  SeveralBrokersNotReady:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmName: !Sub ${ClusterName}-SeveralBrokersNotReady
      AlarmDescription: >-
        page: Several brokers are not ready, or the only one. Stop any rolling restart, then start the brokers that
        `klamm cluster status` names.
      Metrics:
        - Id: result
          Expression: IF(ready == 0, 2, brokers - ready + (FILL(links, 0) - FILL(connected, 0)) / brokers)
        - Id: brokers
          ReturnData: false
          MetricStat:
            Metric:
              Namespace: Klamm
              MetricName: klamm_ready
              Dimensions: [{Name: ClusterName, Value: !Ref ClusterName}]
            Stat: SampleCount
            Period: 60
        - Id: ready
          ReturnData: false
          MetricStat:
            Metric:
              Namespace: Klamm
              MetricName: klamm_ready
              Dimensions: [{Name: ClusterName, Value: !Ref ClusterName}]
            Stat: Sum
            Period: 60
        - Id: links
          ReturnData: false
          MetricStat:
            Metric:
              Namespace: Klamm
              MetricName: klamm_peer_up
              Dimensions: [{Name: ClusterName, Value: !Ref ClusterName}]
            Stat: SampleCount
            Period: 60
        - Id: connected
          ReturnData: false
          MetricStat:
            Metric:
              Namespace: Klamm
              MetricName: klamm_peer_up
              Dimensions: [{Name: ClusterName, Value: !Ref ClusterName}]
            Stat: Sum
            Period: 60
      ComparisonOperator: GreaterThanOrEqualToThreshold
      Threshold: 2
      EvaluationPeriods: 5
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic]
      OKActions: [!Ref Topic]

  BrokerAway:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmName: !Sub ${ClusterName}-BrokerAway
      AlarmDescription: >-
        ticket: Other brokers cannot reach a broker. Start it. If it is lost for good, run `klamm cluster remove ID
        --dead`.
      Metrics:
        - Id: result
          Expression: IF(FILL(reached, 1) < 1 AND FILL(down, 120) > 90, 0, 1)
        - Id: down
          ReturnData: false
          MetricStat:
            Metric:
              Namespace: Klamm
              MetricName: klamm_peer_down_seconds
              Dimensions: [{Name: ClusterName, Value: !Ref ClusterName}]
            Stat: Maximum
            Period: 60
        - Id: reached
          ReturnData: false
          MetricStat:
            Metric:
              Namespace: Klamm
              MetricName: klamm_peer_up
              Dimensions: [{Name: ClusterName, Value: !Ref ClusterName}]
            Stat: Minimum
            Period: 60
      ComparisonOperator: LessThanThreshold
      Threshold: 1
      EvaluationPeriods: 31
      DatapointsToAlarm: 30
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic]
      OKActions: [!Ref Topic]

  NoMetrics:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmName: !Sub ${ClusterName}-NoMetrics
      AlarmDescription: >-
        page: No broker is scraped, so no other alarm can fire. Check that the brokers and the CloudWatch agents run.
      Namespace: Klamm
      MetricName: klamm_ready
      Dimensions: [{Name: ClusterName, Value: !Ref ClusterName}]
      Statistic: SampleCount
      Period: 60
      ComparisonOperator: LessThanThreshold
      Threshold: 1
      EvaluationPeriods: 5
      TreatMissingData: breaching
      AlarmActions: [!Ref Topic]
      OKActions: [!Ref Topic]

  UnderReplicated:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmName: !Sub ${ClusterName}-UnderReplicated
      AlarmDescription: >-
        ticket: Partitions have replicas that are not in sync. Run `klamm cluster status` to see what the repair waits
        for.
      Namespace: Klamm
      MetricName: klamm_under_replicated_partitions
      Dimensions: [{Name: ClusterName, Value: !Ref ClusterName}]
      Statistic: Maximum
      Period: 60
      ComparisonOperator: GreaterThanThreshold
      Threshold: 0
      EvaluationPeriods: 20
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic]
      OKActions: [!Ref Topic]

  # The agent forwards the increase of a counter, and so misses losses before its first scrape. The gauge has them, and
  # the counters are for hosts that do not report it yet. No message follows when the alarm ends: the records stay lost.
  RecordsLost:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmName: !Sub ${ClusterName}-RecordsLost
      AlarmDescription: >-
        page: A broker reports lost records or an unclean election. Find the partitions in the brokers' logs, and tell
        the owners of their topics.
      Metrics:
        - Id: result
          Expression: FILL(recent, 0) + FILL(losses, 0) + FILL(elections, 0)
        - Id: recent
          ReturnData: false
          MetricStat:
            Metric:
              Namespace: Klamm
              MetricName: klamm_recent_loss
              Dimensions: [{Name: ClusterName, Value: !Ref ClusterName}]
            Stat: Maximum
            Period: 60
        - Id: losses
          ReturnData: false
          MetricStat:
            Metric:
              Namespace: Klamm
              MetricName: klamm_acknowledged_losses_total
              Dimensions: [{Name: ClusterName, Value: !Ref ClusterName}]
            Stat: Sum
            Period: 60
        - Id: elections
          ReturnData: false
          MetricStat:
            Metric:
              Namespace: Klamm
              MetricName: klamm_unclean_elections_total
              Dimensions: [{Name: ClusterName, Value: !Ref ClusterName}]
            Stat: Sum
            Period: 60
      ComparisonOperator: GreaterThanThreshold
      Threshold: 0
      EvaluationPeriods: 3
      DatapointsToAlarm: 1
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic]

  DiskFailed:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmName: !Sub ${ClusterName}-DiskFailed
      AlarmDescription: >-
        page: A write to a log directory has failed. Replace the disk or repair its file system, then restart the
        broker.
      Namespace: Klamm
      MetricName: klamm_log_dir_offline
      Dimensions: [{Name: ClusterName, Value: !Ref ClusterName}]
      Statistic: Maximum
      Period: 60
      ComparisonOperator: GreaterThanThreshold
      Threshold: 0
      EvaluationPeriods: 1
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic]
      OKActions: [!Ref Topic]

  BrokerWithdrawn:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmName: !Sub ${ClusterName}-BrokerWithdrawn
      AlarmDescription: >-
        page: A broker has a hanging disk, a broken link or a wrong clock. Run `klamm cluster status`.
      Namespace: Klamm
      MetricName: klamm_withdrawn
      Dimensions: [{Name: ClusterName, Value: !Ref ClusterName}]
      Statistic: Maximum
      Period: 60
      ComparisonOperator: GreaterThanThreshold
      Threshold: 0
      EvaluationPeriods: 2
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic]
      OKActions: [!Ref Topic]

  RecordsDamaged:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmName: !Sub ${ClusterName}-RecordsDamaged
      AlarmDescription: >-
        page: Damaged records have not been repaired. Run `klamm cluster status`, which names the offsets.
      Namespace: Klamm
      MetricName: klamm_damaged_replicas
      Dimensions: [{Name: ClusterName, Value: !Ref ClusterName}]
      Statistic: Maximum
      Period: 60
      ComparisonOperator: GreaterThanThreshold
      Threshold: 0
      EvaluationPeriods: 5
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic]
      OKActions: [!Ref Topic]

  # The agent forwards only the state `offline`.
  PartitionsOffline:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmName: !Sub ${ClusterName}-PartitionsOffline
      AlarmDescription: >-
        ticket: A broker cannot open some partitions. Find the files in its log, and check the disk.
      Namespace: Klamm
      MetricName: klamm_partitions
      Dimensions: [{Name: ClusterName, Value: !Ref ClusterName}]
      Statistic: Maximum
      Period: 60
      ComparisonOperator: GreaterThanThreshold
      Threshold: 0
      EvaluationPeriods: 5
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic]
      OKActions: [!Ref Topic]

  # Each period contains a run of retention, which frees space every five minutes.
  DiskFillsUp:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmName: !Sub ${ClusterName}-DiskFillsUp
      AlarmDescription: >-
        page: A disk will be full within 4 hours. Add disk space or a broker, or reduce retention.
      Metrics:
        - Id: result
          Expression: IF(usable / total < 0.25 AND usable + RATE(usable) * 14400 < 0, 1, 0)
        - Id: usable
          ReturnData: false
          MetricStat:
            Metric:
              Namespace: Klamm
              MetricName: klamm_log_dir_usable_bytes
              Dimensions: [{Name: ClusterName, Value: !Ref ClusterName}]
            Stat: Minimum
            Period: 600
        - Id: total
          ReturnData: false
          MetricStat:
            Metric:
              Namespace: Klamm
              MetricName: klamm_log_dir_total_bytes
              Dimensions: [{Name: ClusterName, Value: !Ref ClusterName}]
            Stat: Minimum
            Period: 600
      ComparisonOperator: GreaterThanThreshold
      Threshold: 0
      EvaluationPeriods: 2
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic]
      OKActions: [!Ref Topic]

  DiskNearlyFull:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmName: !Sub ${ClusterName}-DiskNearlyFull
      AlarmDescription: >-
        ticket: A disk has less than 10 % free. Add disk space or a broker, or reduce retention. At 5 %, other brokers
        take over.
      Metrics:
        - Id: result
          Expression: usable / total
        - Id: usable
          ReturnData: false
          MetricStat:
            Metric:
              Namespace: Klamm
              MetricName: klamm_log_dir_usable_bytes
              Dimensions: [{Name: ClusterName, Value: !Ref ClusterName}]
            Stat: Minimum
            Period: 60
        - Id: total
          ReturnData: false
          MetricStat:
            Metric:
              Namespace: Klamm
              MetricName: klamm_log_dir_total_bytes
              Dimensions: [{Name: ClusterName, Value: !Ref ClusterName}]
            Stat: Minimum
            Period: 60
      ComparisonOperator: LessThanThreshold
      Threshold: 0.1
      EvaluationPeriods: 10
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic]
      OKActions: [!Ref Topic]

  ArchiveFailing:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmName: !Sub ${ClusterName}-ArchiveFailing
      AlarmDescription: >-
        ticket: The archive or a table has been failing for 10 minutes. `klamm archive status` and `klamm cluster status`
        give the reason.
      Metrics:
        - Id: result
          Expression: FILL(unusable, 0) + FILL(failing, 0)
        - Id: unusable
          ReturnData: false
          MetricStat:
            Metric:
              Namespace: Klamm
              MetricName: klamm_archive_unusable
              Dimensions: [{Name: ClusterName, Value: !Ref ClusterName}]
            Stat: Maximum
            Period: 60
        - Id: failing
          ReturnData: false
          MetricStat:
            Metric:
              Namespace: Klamm
              MetricName: klamm_archive_failing_partitions
              Dimensions: [{Name: ClusterName, Value: !Ref ClusterName}]
            Stat: Maximum
            Period: 60
      ComparisonOperator: GreaterThanThreshold
      Threshold: 0
      EvaluationPeriods: 11
      DatapointsToAlarm: 10
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic]
      OKActions: [!Ref Topic]

  ArchiveIsLate:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmName: !Sub ${ClusterName}-ArchiveIsLate
      AlarmDescription: >-
        ticket: Records should have reached the archive or a table more than 15 minutes ago. Run `klamm archive status`,
        and look for open transactions.
      Namespace: Klamm
      MetricName: klamm_archive_overdue_seconds
      Dimensions: [{Name: ClusterName, Value: !Ref ClusterName}]
      Statistic: Maximum
      Period: 60
      ComparisonOperator: GreaterThanThreshold
      Threshold: 900
      EvaluationPeriods: 1
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic]
      OKActions: [!Ref Topic]

  MoveStuck:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmName: !Sub ${ClusterName}-MoveStuck
      AlarmDescription: >-
        ticket: A replica's move has made no progress for 15 minutes. Run `klamm cluster status` to see what it waits
        for.
      Namespace: Klamm
      MetricName: klamm_move_stuck_seconds
      Dimensions: [{Name: ClusterName, Value: !Ref ClusterName}]
      Statistic: Maximum
      Period: 60
      ComparisonOperator: GreaterThanThreshold
      Threshold: 900
      EvaluationPeriods: 1
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic]
      OKActions: [!Ref Topic]

  GroupFallsBehind:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmName: !Sub ${ClusterName}-GroupFallsBehind
      AlarmDescription: >-
        ticket: The largest lag of a consumer group has grown for 15 minutes. Find the group with `klamm group
        describe`, and tell its owner.
      Metrics:
        - Id: result
          Expression: DIFF(lag)
        - Id: lag
          ReturnData: false
          MetricStat:
            Metric:
              Namespace: Klamm
              MetricName: klamm_group_lag_records
              Dimensions: [{Name: ClusterName, Value: !Ref ClusterName}]
            Stat: Maximum
            Period: 60
      ComparisonOperator: GreaterThanThreshold
      Threshold: 0
      EvaluationPeriods: 15
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic]
      OKActions: [!Ref Topic]

  UpgradeNotFinalized:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmName: !Sub ${ClusterName}-UpgradeNotFinalized
      AlarmDescription: >-
        ticket: All brokers were upgraded more than 14 days ago, and the new version's features are still off. Run
        `klamm cluster version --finalize`, or downgrade.
      Namespace: Klamm
      MetricName: klamm_version_pending_seconds
      Dimensions: [{Name: ClusterName, Value: !Ref ClusterName}]
      Statistic: Maximum
      Period: 60
      ComparisonOperator: GreaterThanThreshold
      Threshold: 1209600
      EvaluationPeriods: 1
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic]
      OKActions: [!Ref Topic]

  CertificateNeedsRenewal:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmName: !Sub ${ClusterName}-CertificateNeedsRenewal
      AlarmDescription: >-
        ticket: A certificate expires soon, has expired, or could not be replaced. Renew the one that `klamm cluster
        status` names.
      Namespace: Klamm
      MetricName: klamm_certificates_to_renew
      Dimensions: [{Name: ClusterName, Value: !Ref ClusterName}]
      Statistic: Maximum
      Period: 60
      ComparisonOperator: GreaterThanThreshold
      Threshold: 0
      EvaluationPeriods: 10
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic]
      OKActions: [!Ref Topic]

  PushIsLate:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmName: !Sub ${ClusterName}-PushIsLate
      AlarmDescription: >-
        ticket: A subscription has failed or been late for 10 minutes. `klamm push status` says which, and why.
      Metrics:
        - Id: result
          Expression: IF(oldest > 300 OR failing > 0, 1, 0)
        - Id: oldest
          ReturnData: false
          MetricStat:
            Metric:
              Namespace: Klamm
              MetricName: klamm_push_oldest_seconds
              Dimensions: [{Name: ClusterName, Value: !Ref ClusterName}]
            Stat: Maximum
            Period: 60
        - Id: failing
          ReturnData: false
          MetricStat:
            Metric:
              Namespace: Klamm
              MetricName: klamm_push_failing
              Dimensions: [{Name: ClusterName, Value: !Ref ClusterName}]
            Stat: Maximum
            Period: 60
      ComparisonOperator: GreaterThanThreshold
      Threshold: 0
      EvaluationPeriods: 10
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic]
      OKActions: [!Ref Topic]

  PushDeadLetters:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmName: !Sub ${ClusterName}-PushDeadLetters
      AlarmDescription: >-
        ticket: A subscription has given up records. `klamm push status` says which.
      Namespace: Klamm
      MetricName: klamm_push_dead_total
      Dimensions: [{Name: ClusterName, Value: !Ref ClusterName}]
      Statistic: Sum
      Period: 60
      ComparisonOperator: GreaterThanThreshold
      Threshold: 0
      EvaluationPeriods: 1
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic]
      OKActions: [!Ref Topic]

  MirrorIsLate:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmName: !Sub ${ClusterName}-MirrorIsLate
      AlarmDescription: >-
        ticket: A mirror has been more than a minute behind for 10 minutes. Run `klamm mirror status`.
      Namespace: Klamm
      MetricName: klamm_mirror_lag_seconds
      Dimensions: [{Name: ClusterName, Value: !Ref ClusterName}]
      Statistic: Maximum
      Period: 60
      ComparisonOperator: GreaterThanThreshold
      Threshold: 60
      EvaluationPeriods: 10
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic]
      OKActions: [!Ref Topic]

  MirrorStopped:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmName: !Sub ${ClusterName}-MirrorStopped
      AlarmDescription: >-
        ticket: Partitions of a mirror have stopped. `klamm mirror status` names the choices.
      Namespace: Klamm
      MetricName: klamm_mirror_partitions
      Dimensions: [{Name: ClusterName, Value: !Ref ClusterName}]
      Statistic: Maximum
      Period: 60
      ComparisonOperator: GreaterThanThreshold
      Threshold: 0
      EvaluationPeriods: 2
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic]
      OKActions: [!Ref Topic]

  MirrorLeftRecordsBehind:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmName: !Sub ${ClusterName}-MirrorLeftRecordsBehind
      AlarmDescription: >-
        ticket: A source has records after the promotion of their topic. Run `klamm mirror status`.
      Namespace: Klamm
      MetricName: klamm_mirror_late_records
      Dimensions: [{Name: ClusterName, Value: !Ref ClusterName}]
      Statistic: Maximum
      Period: 60
      ComparisonOperator: GreaterThanThreshold
      Threshold: 0
      EvaluationPeriods: 1
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic]
      OKActions: [!Ref Topic]

  ClientRefused:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmName: !Sub ${ClusterName}-ClientRefused
      AlarmDescription: >-
        ticket: The brokers cannot serve a client. Look for `a client is refused` in their log.
      Namespace: Klamm
      MetricName: klamm_refused_clients
      Dimensions: [{Name: ClusterName, Value: !Ref ClusterName}]
      Statistic: Maximum
      Period: 60
      ComparisonOperator: GreaterThanThreshold
      Threshold: 0
      EvaluationPeriods: 1
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic]
      OKActions: [!Ref Topic]

  MirrorFenceRemoved:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmName: !Sub ${ClusterName}-MirrorFenceRemoved
      AlarmDescription: >-
        ticket: Another program has removed the fence of a promoted topic. Run `klamm mirror status`.
      Namespace: Klamm
      MetricName: klamm_mirror_removed_fences
      Dimensions: [{Name: ClusterName, Value: !Ref ClusterName}]
      Statistic: Maximum
      Period: 60
      ComparisonOperator: GreaterThanThreshold
      Threshold: 0
      EvaluationPeriods: 1
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic]
      OKActions: [!Ref Topic]

  MirrorGroupOnBothSides:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmName: !Sub ${ClusterName}-MirrorGroupOnBothSides
      AlarmDescription: >-
        ticket: A group has read here and at the source for 10 minutes. Run `klamm mirror status`.
      Namespace: Klamm
      MetricName: klamm_mirror_groups
      Dimensions: [{Name: ClusterName, Value: !Ref ClusterName}]
      Statistic: Maximum
      Period: 60
      ComparisonOperator: GreaterThanThreshold
      Threshold: 0
      EvaluationPeriods: 10
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic]
      OKActions: [!Ref Topic]

  DevicesTurnedAway:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmName: !Sub ${ClusterName}-DevicesTurnedAway
      AlarmDescription: >-
        ticket: Records of devices have been refused for 10 minutes. Run `klamm cluster status` and `klamm devices`.
      Namespace: Klamm
      MetricName: klamm_ingest_refusals_total
      Dimensions: [{Name: ClusterName, Value: !Ref ClusterName}]
      Statistic: Sum
      Period: 60
      ComparisonOperator: GreaterThanThreshold
      Threshold: 0
      EvaluationPeriods: 10
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic]
      OKActions: [!Ref Topic]

  # Long periods, because serializers cache their schemas and send few requests.
  RegistryFailing:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmName: !Sub ${ClusterName}-RegistryFailing
      AlarmDescription: >-
        ticket: Requests to the schema registry keep failing. Run `klamm cluster status` and `klamm mirror status`.
      Namespace: Klamm
      MetricName: klamm_registry_failed_requests_total
      Dimensions: [{Name: ClusterName, Value: !Ref ClusterName}]
      Statistic: Sum
      Period: 300
      ComparisonOperator: GreaterThanThreshold
      Threshold: 0
      EvaluationPeriods: 3
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic]
      OKActions: [!Ref Topic]

  # Two scrapes in a period, because one successful probe ends a suspension for a moment.
  RelaySuspended:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmName: !Sub ${ClusterName}-RelaySuspended
      AlarmDescription: >-
        ticket: The relay is suspended, so replication between zones is billed. No records are at risk.
        `klamm cluster status` gives the reason.
      Namespace: Klamm
      MetricName: klamm_relay_suspended
      Dimensions: [{Name: ClusterName, Value: !Ref ClusterName}]
      Statistic: Maximum
      Period: 120
      ComparisonOperator: GreaterThanThreshold
      Threshold: 0
      EvaluationPeriods: 5
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic]
      OKActions: [!Ref Topic]

  # Of these two counters, the agent forwards only the failures and the reads.
  RelayUnreliable:
    Type: AWS::CloudWatch::Alarm
    Properties:
      AlarmName: !Sub ${ClusterName}-RelayUnreliable
      AlarmDescription: >-
        ticket: Many transfers through the relay fail or are late, and are billed twice. No records are at risk.
        The brokers' metric klamm_relay_fallbacks_total has the cause.
      Metrics:
        - Id: result
          Expression: IF(FILL(failures, 0) > 0.1 * FILL(reads, 0), 1, 0)
        - Id: failures
          ReturnData: false
          MetricStat:
            Metric:
              Namespace: Klamm
              MetricName: klamm_relay_fallbacks_total
              Dimensions: [{Name: ClusterName, Value: !Ref ClusterName}]
            Stat: Sum
            Period: 300
        - Id: reads
          ReturnData: false
          MetricStat:
            Metric:
              Namespace: Klamm
              MetricName: klamm_relay_requests_total
              Dimensions: [{Name: ClusterName, Value: !Ref ClusterName}]
            Stat: Sum
            Period: 300
      ComparisonOperator: GreaterThanThreshold
      Threshold: 0
      EvaluationPeriods: 4
      DatapointsToAlarm: 3
      TreatMissingData: notBreaching
      AlarmActions: [!Ref Topic]
      OKActions: [!Ref Topic]

  # For deployments, which roll back if it fires. It leaves out the alarms that a new version does not cause, and sends
  # no messages of its own.
  Unhealthy:
    Type: AWS::CloudWatch::CompositeAlarm
    Properties:
      AlarmName: !Sub ${ClusterName}-unhealthy
      AlarmDescription: The cluster does not serve as it should. Stop any deployment, and run `klamm cluster status`.
      AlarmRule: !Sub >-
        ALARM("${PartitionsWithoutLeader}") OR ALARM("${NoController}") OR ALARM("${BrokerNotReady}")
        OR ALARM("${SeveralBrokersNotReady}") OR ALARM("${RecordsLost}") OR ALARM("${PartitionsOffline}")

  Dashboard:
    Type: AWS::CloudWatch::Dashboard
    Properties:
      # Dashboards are global, so the name contains the region.
      DashboardName: !Sub ${ClusterName}-${AWS::Region}
      DashboardBody: !Sub |
        {
          "widgets": [
            {"type": "alarm", "width": 24, "height": 4, "properties": {"title": "Alarms", "alarms": [
              "${PartitionsWithoutLeader.Arn}",
              "${NoController.Arn}",
              "${BrokerNotReady.Arn}",
              "${SeveralBrokersNotReady.Arn}",
              "${BrokerAway.Arn}",
              "${NoMetrics.Arn}",
              "${UnderReplicated.Arn}",
              "${RecordsLost.Arn}",
              "${DiskFailed.Arn}",
              "${BrokerWithdrawn.Arn}",
              "${RecordsDamaged.Arn}",
              "${PartitionsOffline.Arn}",
              "${DiskFillsUp.Arn}",
              "${DiskNearlyFull.Arn}",
              "${ArchiveFailing.Arn}",
              "${ArchiveIsLate.Arn}",
              "${MoveStuck.Arn}",
              "${GroupFallsBehind.Arn}",
              "${PushIsLate.Arn}",
              "${PushDeadLetters.Arn}",
              "${MirrorIsLate.Arn}",
              "${MirrorStopped.Arn}",
              "${MirrorLeftRecordsBehind.Arn}",
              "${MirrorGroupOnBothSides.Arn}",
              "${DevicesTurnedAway.Arn}",
              "${RegistryFailing.Arn}",
              "${RelaySuspended.Arn}",
              "${RelayUnreliable.Arn}",
              "${UpgradeNotFinalized.Arn}"
            ]}},
            {"type": "metric", "width": 8, "height": 6, "properties": {
              "title": "Brokers", "region": "${AWS::Region}", "period": 60, "metrics": [
                ["Klamm", "klamm_ready", "ClusterName", "${ClusterName}", {"stat": "Sum", "label": "ready"}],
                ["Klamm", "klamm_ready", "ClusterName", "${ClusterName}", {"stat": "SampleCount", "label": "reporting"}],
                ["Klamm", "klamm_controller", "ClusterName", "${ClusterName}", {"stat": "Sum", "label": "controllers"}]
            ]}},
            {"type": "metric", "width": 8, "height": 6, "properties": {
              "title": "Partitions", "region": "${AWS::Region}", "period": 60, "metrics": [
                ["Klamm", "klamm_leaderless_partitions", "ClusterName", "${ClusterName}", {"stat": "Maximum", "label": "without leader"}],
                ["Klamm", "klamm_under_replicated_partitions", "ClusterName", "${ClusterName}", {"stat": "Sum", "label": "under-replicated"}],
                ["Klamm", "klamm_partitions", "ClusterName", "${ClusterName}", {"stat": "Sum", "label": "offline"}]
            ]}},
            {"type": "metric", "width": 8, "height": 6, "properties": {
              "title": "Bytes per minute", "region": "${AWS::Region}", "period": 60, "metrics": [
                ["Klamm", "klamm_appended_bytes_total", "ClusterName", "${ClusterName}", {"stat": "Sum", "label": "appended"}],
                ["Klamm", "klamm_fetched_bytes_total", "ClusterName", "${ClusterName}", {"stat": "Sum", "label": "fetched"}],
                ["Klamm", "klamm_moved_bytes_total", "ClusterName", "${ClusterName}", {"stat": "Sum", "label": "moved"}]
            ]}},
            {"type": "metric", "width": 8, "height": 6, "properties": {
              "title": "Free bytes of a disk", "region": "${AWS::Region}", "period": 60, "metrics": [
                ["Klamm", "klamm_log_dir_usable_bytes", "ClusterName", "${ClusterName}", {"stat": "Minimum", "label": "least"}],
                ["Klamm", "klamm_log_dir_usable_bytes", "ClusterName", "${ClusterName}", {"stat": "Maximum", "label": "most"}]
            ]}},
            {"type": "metric", "width": 8, "height": 6, "properties": {
              "title": "Lag of consumer groups, in records", "region": "${AWS::Region}", "period": 60, "metrics": [
                ["Klamm", "klamm_group_lag_records", "ClusterName", "${ClusterName}", {"stat": "Maximum", "label": "largest"}],
                ["Klamm", "klamm_group_lag_records", "ClusterName", "${ClusterName}", {"stat": "Sum", "label": "total"}]
            ]}},
            {"type": "metric", "width": 8, "height": 6, "properties": {
              "title": "Moves of replicas", "region": "${AWS::Region}", "period": 60, "metrics": [
                ["Klamm", "klamm_moves", "ClusterName", "${ClusterName}", {"stat": "Sum", "label": "running or waiting"}]
            ]}},
            {"type": "metric", "width": 8, "height": 6, "properties": {
              "title": "Longest wait of a record, in seconds", "region": "${AWS::Region}", "period": 60, "metrics": [
                ["Klamm", "klamm_archive_freshness_seconds", "ClusterName", "${ClusterName}", {"stat": "Maximum", "label": "for the archive"}],
                ["Klamm", "klamm_table_freshness_seconds", "ClusterName", "${ClusterName}", {"stat": "Maximum", "label": "for a table"}]
            ]}},
            {"type": "metric", "width": 8, "height": 6, "properties": {
              "title": "Relay, per minute", "region": "${AWS::Region}", "period": 60, "metrics": [
                ["Klamm", "klamm_relay_requests_total", "ClusterName", "${ClusterName}", {"stat": "Sum", "label": "reads"}],
                ["Klamm", "klamm_relay_fallbacks_total", "ClusterName", "${ClusterName}", {"stat": "Sum", "label": "failed or late"}]
            ]}}
          ]
        }

Outputs:
  UnhealthyAlarm:
    Description: Name of the alarm that rolls a deployment back.
    Value: !Ref Unhealthy
    Export:
      Name: !Sub ${ClusterName}-unhealthy-alarm
  AlarmTopic:
    Description: The topic that receives all alarms. Their descriptions begin with "page" or "ticket".
    Value: !Ref Topic
