# Each alert has a section in monitoring/runbooks.md. The alerts need recording.yml.
# Write a threshold in minutes or hours as `N * 60` or `N * 3600`: the tests shorten it with the windows.
groups:
  - name: thalweg-nodes
    rules:
      - alert: ThalwegNodeDown
        expr: up{job="thalweg"} == 0 or thalweg_ready == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Node {{ $labels.instance }} is unreachable or serves no clients.
          runbook: monitoring/runbooks.md#thalwegnodedown

      - alert: ThalwegNodeUnmonitored
        expr: max by (cluster) (thalweg_brokers) - count by (cluster) (up{job="thalweg"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Prometheus has no target for {{ $value }} nodes of cluster {{ $labels.cluster }}.
          runbook: monitoring/runbooks.md#thalwegnodeunmonitored

      - alert: ThalwegSettingsIgnored
        expr: thalweg_ignored_settings > 0
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} ignores {{ $value }} of its settings about membership or identity.
          runbook: monitoring/runbooks.md#thalwegsettingsignored

      - alert: ThalwegNodeRestarting
        expr: changes(thalweg_process_start_time_seconds[30m]) > 2
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} restarted {{ $value }} times in 30 minutes.
          runbook: monitoring/runbooks.md#thalwegnoderestarting

      - alert: ThalwegPeerLinkFailing
        expr: |
          avg_over_time(thalweg_peer_up[3m]) < 0.95
          and on (cluster, node) label_replace(thalweg_node_info, "node", "$1", "node_id", "(.+)")
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} gets no response from node {{ $labels.node }}, which is running.
          runbook: monitoring/runbooks.md#thalwegpeerlinkfailing

      - alert: ThalwegClockDisagrees
        expr: thalweg_clock_disagrees == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The clock of {{ $labels.instance }} does not agree with most nodes', so its deletions by age wait.
          runbook: monitoring/runbooks.md#thalwegclockdisagrees

      - alert: ThalwegControllerLeaderless
        expr: min by (cluster) (thalweg_metadata_leaderless) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Cluster {{ $labels.cluster }} has no controller, so topics, settings and ACLs cannot change.
          runbook: monitoring/runbooks.md#thalwegcontrollerleaderless

  - name: thalweg-partitions
    rules:
      - alert: ThalwegPartitionsLeaderless
        expr: max by (cluster) (sum by (cluster, instance) (thalweg_leaderless_partitions)) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Cluster {{ $labels.cluster }} has {{ $value }} partitions without a leader.
          runbook: monitoring/runbooks.md#thalwegpartitionsleaderless

      - alert: ThalwegPartitionsRefusingWrites
        expr: sum without (core) (thalweg_refusing_partitions) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Node {{ $labels.instance }} leads {{ $value }} partitions that refuse records with acks=all.
          runbook: monitoring/runbooks.md#thalwegpartitionsrefusingwrites

      - alert: ThalwegPartitionsUnderReplicated
        expr: sum without (core) (thalweg_under_replicated_partitions) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} leads {{ $value }} partitions with a replica out of sync.
          runbook: monitoring/runbooks.md#thalwegpartitionsunderreplicated

      - alert: ThalwegLeadershipUnstable
        expr: |
          sum by (cluster) (increase(thalweg_raft_elections_won_total[5m])) > 0
          unless on (cluster) changes(thalweg_cluster_partitions[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Leaders in cluster {{ $labels.cluster }} keep changing.
          runbook: monitoring/runbooks.md#thalwegleadershipunstable

      - alert: ThalwegReplicaDamaged
        expr: sum without (core) (thalweg_damaged_partitions) > 0 or thalweg_forgotten_replicas > 0
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} has {{ $value }} replicas with corrupt or missing files.
          runbook: monitoring/runbooks.md#thalwegreplicadamaged

  - name: thalweg-drives
    rules:
      - alert: ThalwegDriveFull
        expr: max without (core) (thalweg_disk_full) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Node {{ $labels.instance }} has a full drive and accepts no records.
          runbook: monitoring/runbooks.md#thalwegdrivefull

      - alert: ThalwegQuarantineFillsDrive
        expr: thalweg_quarantine_bytes > 0 and max without (core) (thalweg_disk_full) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} has no room for replicas, and {{ $value | humanize1024 }}B in its quarantine.
          runbook: monitoring/runbooks.md#thalwegquarantinefillsdrive

      - alert: ThalwegDriveSpaceLow
        expr: dir:thalweg_drive_used:ratio > 0.85
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Drive {{ $labels.dir }} on {{ $labels.instance }} is {{ $value | humanizePercentage }} full.
          runbook: monitoring/runbooks.md#thalwegdrivespacelow

      - alert: ThalwegDriveFillingUp
        expr: dir:thalweg_drive_full_in_seconds:deriv1h < 4 * 3600 and dir:thalweg_drive_used:ratio > 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Drive {{ $labels.dir }} on {{ $labels.instance }} will be full in {{ $value | humanizeDuration }}.
          runbook: monitoring/runbooks.md#thalwegdrivefillingup

      - alert: ThalwegWalDriveSpaceLow
        expr: thalweg_wal_drive_missing_bytes > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The drive of the write-ahead logs on {{ $labels.instance }} lacks {{ $value | humanize1024 }}B.
          runbook: monitoring/runbooks.md#thalwegwaldrivespacelow

      - alert: ThalwegDriveDead
        expr: sum without (core) (thalweg_dead_drives) > 0
        labels: {severity: critical}
        annotations:
          summary: Node {{ $labels.instance }} runs without {{ $value }} of its data directories.
          runbook: monitoring/runbooks.md#thalwegdrivedead

      - alert: ThalwegDriveStalled
        expr: thalweg_drive_stalled == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Drive {{ $labels.dir }} on {{ $labels.instance }} hangs or is very slow.
          runbook: monitoring/runbooks.md#thalwegdrivestalled

      - alert: ThalwegDriveSlow
        expr: dir:thalweg_durable_write_seconds:p90_5m > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A tenth of the durable writes to {{ $labels.dir }} on {{ $labels.instance }} take over {{ $value | humanizeDuration }}.
          runbook: monitoring/runbooks.md#thalwegdriveslow

  - name: thalweg-requests
    rules:
      - alert: ThalwegProduceSlow
        expr: instance:thalweg_produce_duration_seconds:p99_5m > 0.25
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The p99 of Produce on {{ $labels.instance }} is {{ $value | humanizeDuration }}.
          runbook: monitoring/runbooks.md#thalwegproduceslow

      - alert: ThalwegReplicationSlow
        expr: instance:thalweg_raft_commit_seconds:p99_5m > 0.25
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The p99 of commits with acks=all on {{ $labels.instance }} is {{ $value | humanizeDuration }}.
          runbook: monitoring/runbooks.md#thalwegreplicationslow

      - alert: ThalwegRequestsFailing
        expr: |
          rate(thalweg_request_errors_total{
            error=~"UNKNOWN_SERVER_ERROR|KAFKA_STORAGE_ERROR|CORRUPT_MESSAGE|REQUEST_TIMED_OUT|NOT_ENOUGH_REPLICAS.*"
          }[3m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} keeps responding to {{ $labels.api }} with {{ $labels.error }}.
          runbook: monitoring/runbooks.md#thalwegrequestsfailing

  - name: thalweg-limits
    rules:
      - alert: ThalwegStateMemoryLow
        expr: instance:thalweg_state_memory_used:ratio > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Client state on {{ $labels.instance }} is at {{ $value | humanizePercentage }} of its memory limit.
          runbook: monitoring/runbooks.md#thalwegstatememorylow

      - alert: ThalwegStateMemoryFillingUp
        expr: |
          predict_linear(instance:thalweg_state_memory_used:ratio[30m], 1 * 3600) > 1
          and instance:thalweg_state_memory_used:ratio > 0.4
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Client state on {{ $labels.instance }} will reach its memory limit within an hour.
          runbook: monitoring/runbooks.md#thalwegstatememoryfillingup

      - alert: ThalwegStateMemoryExhausted
        expr: increase(thalweg_state_memory_refusals_total[5m]) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Node {{ $labels.instance }} refuses requests for lack of memory for client state.
          runbook: monitoring/runbooks.md#thalwegstatememoryexhausted

      - alert: ThalwegConnectionsNearLimit
        expr: sum without (core) (thalweg_connections) / thalweg_connections_limit > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} is at {{ $value | humanizePercentage }} of its connection limit.
          runbook: monitoring/runbooks.md#thalwegconnectionsnearlimit

      - alert: ThalwegOpenFilesLow
        expr: thalweg_process_open_fds / thalweg_process_max_fds > 0.8 or increase(thalweg_open_files_retries_total[5m]) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} is running out of file descriptors.
          runbook: monitoring/runbooks.md#thalwegopenfileslow

      - alert: ThalwegMetricsDropped
        expr: thalweg_metrics_dropped_series > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} omits {{ $value }} series from its metrics.
          runbook: monitoring/runbooks.md#thalwegmetricsdropped

  - name: thalweg-applications
    rules:
      - alert: ThalwegGroupLagging
        expr: max by (cluster, group, topic) (thalweg_group_lag_seconds) > 10 * 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Group {{ $labels.group }} is {{ $value | humanizeDuration }} behind on topic {{ $labels.topic }}.
          runbook: monitoring/runbooks.md#thalweggrouplagging

      - alert: ThalwegGroupNotCommitting
        expr: max by (cluster, group, topic) (thalweg_group_uncommitted_records) > 0 and on (cluster, group) thalweg_group_members > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Group {{ $labels.group }} has committed nothing in partitions of {{ $labels.topic }} that have {{ $value }} records.
          runbook: monitoring/runbooks.md#thalweggroupnotcommitting

      - alert: ThalwegGroupMissedRecords
        expr: max by (cluster, group, topic) (thalweg_group_deleted_unread_records) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Topic {{ $labels.topic }} has deleted {{ $value }} records that group {{ $labels.group }} had not read.
          runbook: monitoring/runbooks.md#thalweggroupmissedrecords

      - alert: ThalwegGroupAwaitsTransaction
        expr: max by (cluster, group, topic) (thalweg_group_awaited_transactions and thalweg_group_lag_seconds > 2 * 60)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Group {{ $labels.group }} waits at an open transaction in {{ $value }} partitions of {{ $labels.topic }}.
          runbook: monitoring/runbooks.md#thalweggroupawaitstransaction

      - alert: ThalwegGroupRebalancing
        expr: sum by (cluster, group) (increase(thalweg_group_rebalances_total[5m])) > 2
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Group {{ $labels.group }} keeps rebalancing.
          runbook: monitoring/runbooks.md#thalweggrouprebalancing

      - alert: ThalwegTransactionHanging
        expr: thalweg_hanging_transaction_partitions > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Node {{ $labels.instance }} leads {{ $value }} partitions with a hanging transaction.
          runbook: monitoring/runbooks.md#thalwegtransactionhanging

  - name: thalweg-registry
    rules:
      - alert: ThalwegRegistryFailing
        expr: rate(thalweg_registry_requests_total{status="5xx"}[3m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The schema registry on {{ $labels.instance }} keeps responding with server errors.
          runbook: monitoring/runbooks.md#thalwegregistryfailing

      - alert: ThalwegDecodersFailing
        expr: sum without (cause) (rate(thalweg_decoder_failures_total[3m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The decoders for the {{ $labels.purpose }} on {{ $labels.instance }} keep failing.
          runbook: monitoring/runbooks.md#thalwegdecodersfailing

      - alert: ThalwegRegistryStale
        expr: rate(thalweg_registry_stale_reads_total[3m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The schema registry on {{ $labels.instance }} keeps serving reads from a copy that may be out of date.
          runbook: monitoring/runbooks.md#thalwegregistrystale

      - alert: ThalwegRegistryReadOnly
        expr: max by (cluster) (thalweg_registry_read_only) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The schema registry of cluster {{ $labels.cluster }} is read-only, because another registry writes to _schemas.
          runbook: monitoring/runbooks.md#thalwegregistryreadonly

      - alert: ThalwegRegistryMemoryLow
        expr: max by (cluster) (thalweg_registry_memory_bytes / thalweg_registry_memory_limit_bytes) > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The schemas of cluster {{ $labels.cluster }} are at {{ $value | humanizePercentage }} of their memory limit.
          runbook: monitoring/runbooks.md#thalwegregistrymemorylow

  - name: thalweg-proxy
    rules:
      - alert: ThalwegProxyFailing
        expr: rate(thalweg_proxy_requests_total{status="5xx"}[3m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The HTTP proxy on {{ $labels.instance }} keeps responding with server errors.
          runbook: monitoring/runbooks.md#thalwegproxyfailing

  - name: thalweg-tables
    rules:
      - alert: ThalwegTableLagging
        expr: min by (cluster, table) (thalweg_table_lag_seconds) > 15 * 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Table {{ $labels.table }} of cluster {{ $labels.cluster }} is {{ $value | humanizeDuration }} behind its topic.
          runbook: monitoring/runbooks.md#thalwegtablelagging

  - name: thalweg-links
    rules:
      - alert: ThalwegLinkLagging
        expr: max by (cluster, link) (thalweg_link_lag_seconds or thalweg_link_cut_age_seconds) > 5 * 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Link {{ $labels.link }} of cluster {{ $labels.cluster }} is {{ $value | humanizeDuration }} behind its source.
          runbook: monitoring/runbooks.md#thalweglinklagging

      - alert: ThalwegLinkStopped
        expr: max by (cluster, link) (thalweg_link_stopped_partitions) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Link {{ $labels.link }} of cluster {{ $labels.cluster }} no longer copies {{ $value }} partitions.
          runbook: monitoring/runbooks.md#thalweglinkstopped

      - alert: ThalwegLinkCutHeld
        expr: max by (cluster, link, topic) (thalweg_link_cut_held_seconds) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Topic {{ $labels.topic }} has held back cuts of link {{ $labels.link }} of cluster {{ $labels.cluster }} for {{ $value | humanizeDuration }}.
          runbook: monitoring/runbooks.md#thalweglinkcutheld

      - alert: ThalwegLinkIncomplete
        expr: max by (cluster, link) (thalweg_link_problems) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Link {{ $labels.link }} of cluster {{ $labels.cluster }} cannot copy some topics, settings or offsets.
          runbook: monitoring/runbooks.md#thalweglinkincomplete

      - alert: ThalwegLinkForgottenWriter
        expr: max by (cluster, link) (thalweg_link_stranded_records) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Link {{ $labels.link }} of cluster {{ $labels.cluster }} is promoted, and its source has {{ $value }} further offsets.
          runbook: monitoring/runbooks.md#thalweglinkforgottenwriter

      - alert: ThalwegLinkOldSiteUnfenced
        expr: max by (cluster, link) (thalweg_link_unfenced_topics) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Link {{ $labels.link }} of cluster {{ $labels.cluster }} has failed over, and the old site may take writes for {{ $value }} topics.
          runbook: monitoring/runbooks.md#thalweglinkoldsiteunfenced

  - name: thalweg-remote
    rules:
      - alert: ThalwegRemoteCutOld
        expr: |
          max by (cluster) (thalweg_remote_cut_age_seconds - 3 * thalweg_remote_cut_interval_seconds) > 5 * 60
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The newest cut that cluster {{ $labels.cluster }} can be restored from is overdue by {{ $value | humanizeDuration }}.
          runbook: monitoring/runbooks.md#thalwegremotecutold

      - alert: ThalwegRemotePartitionsStale
        expr: |
          max by (cluster) (thalweg_remote_stale_age_seconds - 3 * thalweg_remote_cut_interval_seconds) > 5 * 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A whole cut of cluster {{ $labels.cluster }} is overdue by {{ $value | humanizeDuration }}.
          runbook: monitoring/runbooks.md#thalwegremotepartitionsstale

      - alert: ThalwegRemoteRecordsUnreadable
        expr: sum by (cluster) (thalweg_remote_unreadable_segments) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Cluster {{ $labels.cluster }} can neither read {{ $value }} remote segments nor upload them again.
          runbook: monitoring/runbooks.md#thalwegremoterecordsunreadable

      - alert: ThalwegRemoteStoreFailing
        expr: max by (cluster) (thalweg_remote_problems) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Cluster {{ $labels.cluster }} cannot write to its remote store, or read from it.
          runbook: monitoring/runbooks.md#thalwegremotestorefailing

  - name: thalweg-security
    rules:
      - alert: ThalwegCertificateExpiring
        expr: thalweg_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A certificate in the {{ $labels.store }} of {{ $labels.listener }} on {{ $labels.instance }} expires in {{ $value | humanizeDuration }}.
          runbook: monitoring/runbooks.md#thalwegcertificateexpiring

      - alert: ThalwegLoginsFailing
        expr: sum by (cluster, mechanism) (increase(thalweg_logins_total{result="failure"}[5m])) > 5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Logins with {{ $labels.mechanism }} keep failing in cluster {{ $labels.cluster }}.
          runbook: monitoring/runbooks.md#thalwegloginsfailing

      - alert: ThalwegAuditEventsLost
        expr: increase(thalweg_audit_events_lost_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} loses audit events for the {{ $labels.sink }}.
          runbook: monitoring/runbooks.md#thalwegauditeventslost
