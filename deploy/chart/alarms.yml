# Alerts for Prometheus. They expect the job name `klamm`, and a label `cluster` on each target (docs/monitoring.md).
# watch.yaml has the same alarms for CloudWatch. Test: promtool test rules alarms.test.yml
groups:
  - name: klamm
    interval: 15s
    rules:
      - alert: KlammPartitionsWithoutLeader
        expr: max by (cluster) (klamm_leaderless_partitions) > 0
        for: 15s
        labels: {severity: page}
        annotations:
          summary: "{{ $value }} partitions have no leader"
          action: Start the brokers that `klamm cluster status` names.

      # One alert for both, because the loss of the majority also ends the controller's term.
      - alert: KlammNoController
        expr: max by (cluster) (klamm_controller) == 0 or max by (cluster) (klamm_metadata_has_majority) == 0
        for: 30s
        labels: {severity: page}
        annotations:
          summary: The metadata cannot change; clients still produce and consume
          action: Start the metadata voters that `klamm cluster status` names.

      - record: klamm:serving
        expr: klamm_ready or up{job="klamm"} == 0

      - alert: KlammBrokerNotReady
        expr: klamm:serving == 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} is not ready, or does not respond"
          action: Run `klamm cluster health --self` on its machine, and read its log.

      - alert: KlammSeveralBrokersNotReady
        expr: count by (cluster) (klamm:serving == 0) >= 2 or max by (cluster) (klamm:serving) == 0
        for: 5m
        labels: {severity: page}
        annotations:
          summary: Several brokers are not ready, or the only one
          action: Stop any rolling restart, then start the brokers that `klamm cluster status` names.

      # Service discovery forgets a machine that is gone, so only the other brokers miss it.
      - alert: KlammBrokerAway
        expr: min by (cluster, broker) (klamm_peer_up) == 0
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: Other brokers cannot reach broker {{ $labels.broker }}
          action: Start it. If it is lost for good, run `klamm cluster remove {{ $labels.broker }} --dead`.

      - alert: KlammNoMetrics
        expr: absent(up{job="klamm"})
        for: 5m
        labels: {severity: page}
        annotations:
          summary: No broker is scraped, so no other alert can fire
          action: Check that the brokers run, and that the job `klamm` finds them.

      # Longer than the repair after a lost broker takes to start.
      - alert: KlammUnderReplicated
        expr: sum by (cluster) (klamm_under_replicated_partitions) > 0
        for: 20m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} partitions have replicas that are not in sync"
          action: Run `klamm cluster status` to see what the repair waits for.

      # Losses are usually found just after a start, before the counter was ever scraped as 0.
      - alert: KlammRecordsLost
        expr: |
          increase(klamm_acknowledged_losses_total[1h]) > 0
          or increase(klamm_unclean_elections_total[1h]) > 0
          or (klamm_acknowledged_losses_total + klamm_unclean_elections_total > 0
              and time() - process_start_time_seconds < 3600)
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} reports lost records or an unclean election"
          action: Find the partitions in its log, and tell the owners of their topics.

      - alert: KlammDiskFailed
        expr: klamm_log_dir_offline > 0
        labels: {severity: page}
        annotations:
          summary: A write to {{ $labels.dir }} on {{ $labels.instance }} has failed
          action: Replace the disk or repair its file system, then restart the broker.

      - alert: KlammBrokerWithdrawn
        expr: klamm_withdrawn > 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} has a hanging disk, a broken link or a wrong clock"
          action: Run `klamm cluster status`, which names the cause.

      - alert: KlammRecordsDamaged
        expr: klamm_damaged_replicas > 0
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} has damaged records that have not been repaired"
          action: Run `klamm cluster status`, which names the offsets.

      - alert: KlammPartitionsOffline
        expr: klamm_partitions{state="offline"} > 0 unless on (cluster, instance) klamm_log_dir_offline > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} cannot open {{ $value }} partitions"
          action: Find the files in its log, and check the disk.

      - alert: KlammDiskFillsUp
        expr: |
          klamm_log_dir_usable_bytes / klamm_log_dir_total_bytes < 0.25
          and predict_linear(klamm_log_dir_usable_bytes[1h], 4 * 3600) < 0
        for: 10m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.dir }} on {{ $labels.instance }} will be full within 4 hours"
          action: Add disk space or a broker, or reduce retention.

      - alert: KlammDiskNearlyFull
        expr: klamm_log_dir_usable_bytes / klamm_log_dir_total_bytes < 0.1
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.dir }} on {{ $labels.instance }} has less than 10 % free"
          action: Add disk space or a broker, or reduce retention. At 5 %, other brokers take over.

      # The archive is the backup. Records are safe on the disks meanwhile, and KlammDiskFillsUp pages before they are full.
      - alert: KlammArchiveFailing
        expr: |
          max by (cluster) (klamm_archive_unusable) > 0
          or max by (cluster) (klamm_archive_failing_partitions) > 0
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: The archive or a table has been failing for 10 minutes
          action: Run `klamm archive status` and `klamm cluster status`, which give the reason.

      # Nothing fails if a request hangs, the store is too slow, or a transaction stays open. That may last 15 minutes.
      - alert: KlammArchiveIsLate
        expr: max by (cluster) (klamm_archive_overdue_seconds) > 900
        labels: {severity: ticket}
        annotations:
          summary: Records should have reached the archive or a table more than 15 minutes ago
          action: Run `klamm archive status`, and look for open transactions.

      - alert: KlammMoveStuck
        expr: max by (cluster) (klamm_move_stuck_seconds) > 900
        labels: {severity: ticket}
        annotations:
          summary: A replica's move has made no progress for 15 minutes
          action: Run `klamm cluster status` to see what it waits for.

      # Without the label `instance`, the series continues when another broker becomes the group's coordinator.
      - alert: KlammGroupFallsBehind
        expr: |
          max by (cluster, group, topic) (klamm_group_lag_records)
          > max by (cluster, group, topic) (klamm_group_lag_records offset 5m)
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: The lag of {{ $labels.group }} in {{ $labels.topic }} has grown for 15 minutes
          action: Tell the group's owner; `klamm group describe {{ $labels.group }}` shows members and partitions.

      - alert: KlammClientRefused
        expr: max by (cluster, address, library, request) (klamm_refused_clients) > 0
        labels: {severity: ticket}
        annotations:
          summary: The brokers cannot serve {{ $labels.request }} of {{ $labels.library }} at {{ $labels.address }}
          action: Look for `a client is refused` in the broker's log, and tell the client's owner.

      # The broker measures the 14 days, because a restart of Prometheus would reset `for: 14d`.
      - alert: KlammUpgradeNotFinalized
        expr: max by (cluster) (klamm_version_pending_seconds) > 14 * 86400
        labels: {severity: ticket}
        annotations:
          summary: All brokers were upgraded more than 14 days ago, and the new version's features are still off
          action: Run `klamm cluster version --finalize`, or downgrade.

      - alert: KlammCertificateNeedsRenewal
        expr: klamm_certificates_to_renew > 0
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: A certificate of {{ $labels.instance }} expires soon, has expired, or could not be replaced
          action: Renew the certificate that `klamm cluster status` names.

      - alert: KlammPushIsLate
        expr: |
          max by (cluster, subscription) (klamm_push_oldest_seconds) > 300
          or max by (cluster, subscription) (klamm_push_failing) > 0
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: The subscription {{ $labels.subscription }} has failed or been late for 10 minutes
          action: Run `klamm push status {{ $labels.subscription }}`, and tell the owner of its endpoint.

      - alert: KlammPushDeadLetters
        expr: sum by (cluster, subscription) (increase(klamm_push_dead_total[15m])) > 0
        labels: {severity: ticket}
        annotations:
          summary: The subscription {{ $labels.subscription }} has given up records
          action: Read the header klamm.error of its dead letters, fix the cause, and run `klamm push redrive`.

      - alert: KlammMirrorIsLate
        expr: max by (cluster, mirror) (klamm_mirror_lag_seconds) > 60
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: The mirror {{ $labels.mirror }} has been more than a minute behind for 10 minutes
          action: Run `klamm mirror status {{ $labels.mirror }}`.

      - alert: KlammMirrorStopped
        expr: sum by (cluster, mirror) (klamm_mirror_partitions{state="stopped"}) > 0
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: Partitions of the mirror {{ $labels.mirror }} have stopped
          action: Run `klamm mirror status {{ $labels.mirror }}`, which names the choices.

      - alert: KlammMirrorLeftRecordsBehind
        expr: max by (cluster, mirror, topic) (klamm_mirror_late_records) > 0
        labels: {severity: ticket}
        annotations:
          summary: The source has records of {{ $labels.topic }} after its promotion
          action: Find the producer that still writes there, and copy its records.

      - alert: KlammMirrorFenceRemoved
        expr: max by (cluster, mirror, topic) (klamm_mirror_removed_fences) > 0
        labels: {severity: ticket}
        annotations:
          summary: The source takes writes to {{ $labels.topic }} again, because another program has removed its fence
          action: Stop the source's topic manager, and follow `klamm mirror status {{ $labels.mirror }}`.

      - alert: KlammMirrorGroupOnBothSides
        expr: sum by (cluster, mirror) (klamm_mirror_groups{state="both"}) > 0
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: A group of the mirror {{ $labels.mirror }} has read on both sides for 10 minutes
          action: Run `klamm mirror status {{ $labels.mirror }}`, and stop its members on one side.

      - alert: KlammDevicesTurnedAway
        expr: sum by (cluster) (increase(klamm_ingest_refusals_total{reason="unavailable"}[2m])) > 0
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: Records of devices have been refused for 10 minutes, through no fault of theirs
          action: Run `klamm cluster status` and `klamm devices`. If the cluster is healthy, add a broker.

      # Serializers cache their schemas, so even a long outage fails only a few requests.
      - alert: KlammRegistryFailing
        expr: sum by (cluster) (increase(klamm_registry_failed_requests_total[5m])) > 0
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: Requests to the schema registry have been failing for 10 minutes
          action: Run `klamm cluster status`. If a mirror copies `_schemas`, also run `klamm mirror status`.

      # One successful probe ends a suspension, so with a bad store the gauge often drops to 0 for a moment.
      - alert: KlammRelaySuspended
        expr: max by (cluster) (max_over_time(klamm_relay_suspended[2m])) > 0
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: The relay is suspended, so replication between zones is billed; no records are at risk
          action: Run `klamm cluster status`, which gives the reason, and repair the store or the access to it.

      # A transfer to one follower takes one read. The follower counts the read and the leader counts the failure, so
      # only the sums of a cluster can be compared. The probes of a suspended relay fail, too.
      - alert: KlammRelayUnreliable
        expr: |
          sum by (cluster) (rate(klamm_relay_fallbacks_total{cause=~"write_failed|read_failed|late|buffer_full"}[5m]))
          > 0.1 * sum by (cluster) (rate(klamm_relay_requests_total{verb="get"}[5m]))
          unless on (cluster) ALERTS{alertname="KlammRelaySuspended", alertstate="firing"}
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: Many transfers through the relay fail or are late, and are billed twice; no records are at risk
          action: >-
            Find the cause in klamm_relay_fallbacks_total. For `late`, raise klamm.relay.timeout.ms; for `buffer_full`,
            raise klamm.relay.buffer.bytes; otherwise check the store.
