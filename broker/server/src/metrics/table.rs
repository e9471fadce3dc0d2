//! The table of all metrics. The exposition, `docs/reference/metrics.md` and the tests read it.
//!
//! A row has the name without `thalweg_`, the type, the labels and the help text. `from` is the lowest
//! `thalweg.metrics.detail` that includes the metric.

use super::schema::metrics;

metrics! {
    "Requests" {
        requests_total: Counter[], "Requests received";
        request_bytes_total: Counter[], "Bytes of requests received";
        request_duration_seconds: Histogram[api],
            "Time from a request's first byte until its response is sent, without the stage `waited`";
        request_stage_seconds: Histogram[api, stage],
            "Time in each stage: queued, executed, device, replicated, waited, answered";
        request_size_bytes: Histogram[api], "Sizes of requests";
        response_size_bytes: Histogram[api], "Sizes of responses";
        request_errors_total: Counter[api, error], "Error codes in responses, such as NOT_LEADER_OR_FOLLOWER";
        requests_in_flight: Gauge[], "Requests that await their response";
        slow_requests_total: Counter[api], "Requests that took longer than thalweg.slow.request.ms";
        throttled_requests_total: Counter[quota], "Requests of clients that were over a quota";
        throttled_seconds_total: Counter[quota], "Time for which clients were throttled";
    }
    "Records and partitions of a node" {
        produced_batches_total: Counter[], "Record batches accepted";
        produced_bytes_total: Counter[], "Bytes of record batches accepted";
        produced_records_total: Counter[], "Records accepted";
        fetched_bytes_total: Counter[], "Bytes of record batches sent to consumers";
        fetched_records_total: Counter[], "Records sent to consumers";
        partitions: Gauge[core], "Partition replicas hosted";
        leaders: Gauge[core], "Partitions led";
        under_replicated_partitions: Gauge[core], "Partitions led with a replica out of sync";
        under_min_isr_partitions: Gauge[core], "Partitions led with fewer replicas in sync than min.insync.replicas";
        refusing_partitions: Gauge[core],
            "Partitions led that refuse or stall acks=all writes: too few replicas in sync, a full drive, or damage";
        leaderless_partitions: Gauge[core], "Partitions of the whole cluster for which this node knows no leader";
        damaged_partitions: Gauge[core], "Replicas with missing or corrupt files";
    }
    "Topics" {
        topic_produced_bytes_total: Counter[topic] from Topic, "Bytes of record batches accepted by this node";
        topic_produced_records_total: Counter[topic] from Topic, "Records accepted by this node";
        topic_fetched_bytes_total: Counter[topic] from Topic, "Bytes of record batches that this node sent to consumers";
        topic_fetched_records_total: Counter[topic] from Topic, "Records that this node sent to consumers";
        topic_size_bytes: Gauge[topic] from Topic, "Size of the topic's replicas on this node";
        topic_leaders: Gauge[topic] from Topic, "Partitions led by this node";
        topic_under_replicated_partitions: Gauge[topic] from Topic, "Partitions led with a replica out of sync";
        topic_under_min_isr_partitions: Gauge[topic] from Topic,
            "Partitions led with fewer replicas in sync than min.insync.replicas";
        topic_leaderless_partitions: Gauge[topic] from Topic,
            "Partitions on any node for which this node knows no leader";
    }
    "Partitions" {
        partition_produced_bytes_total: Counter[topic, partition] from Partition, "Bytes accepted by this node";
        partition_produced_records_total: Counter[topic, partition] from Partition, "Records accepted by this node";
        partition_fetched_bytes_total: Counter[topic, partition] from Partition, "Bytes that this node sent to consumers";
        partition_fetched_records_total: Counter[topic, partition] from Partition,
            "Records that this node sent to consumers";
        partition_size_bytes: Peak[topic, partition] from Partition, "Size of this node's replica";
        partition_leader: Peak[topic, partition] from Partition, "Id of the leader that this replica knows, or -1";
        partition_start_offset: Peak[topic, partition] from Partition, "Log start offset, from the leader";
        partition_end_offset: Peak[topic, partition] from Partition, "High watermark, from the leader";
        partition_replicas: Peak[topic, partition] from Partition, "Assigned replicas, from the leader";
        partition_in_sync_replicas: Peak[topic, partition] from Partition, "In-sync replicas, from the leader";
        partition_under_min_isr: Peak[topic, partition] from Partition,
            "1 if fewer replicas are in sync than min.insync.replicas, from the leader";
        partition_term: Peak[topic, partition] from Partition, "Raft term, from the leader";
        partition_follower_lag_entries: Peak[topic, partition] from Partition,
            "Raft entries that the slowest follower lacks, from the leader";
    }
    "Groups and transactions" {
        groups: Gauge[protocol, state], "Groups that this node coordinates: classic, consumer, share or streams";
        groups_lag_max_records: Peak[], "Largest lag of a group that this node coordinates";
        groups_unmeasured_partitions: Gauge[], "Partitions that the lag of this node's groups omits";
        group_members: Gauge[group, protocol] from Topic, "Members of a group";
        group_rebalances_total: Counter[group] from Topic, "Generation or epoch of a group, which each rebalance raises";
        group_lag_records: Gauge[group, topic] from Topic,
            "Offsets between the committed offsets and the high watermarks; for a share group, unfinished records";
        group_lag_seconds: Peak[group, topic] from Topic, "Age of the oldest record that the group has not committed";
        group_uncommitted_records: Gauge[group, topic] from Topic,
            "Records of partitions without a commit, if the group has members and a commit in the topic; absent at 0";
        group_deleted_unread_records: Gauge[group, topic] from Topic,
            "Offsets between the committed offsets and the starts of the logs; absent at 0";
        group_awaited_transactions: Gauge[group, topic] from Topic,
            "Partitions in which an open transaction begins at the committed offset; absent at 0";
        group_unmeasured_partitions: Gauge[group] from Topic,
            "Partitions that the lag omits because their leader did not respond";
        group_partition_lag_records: Peak[group, topic, partition] from Partition, "Lag of one partition";
        group_partition_committed_offset: Peak[group, topic, partition] from Partition,
            "Committed offset; for a share group, the start offset";
        dead_letters_total: Counter[], "Records written to dead-letter queues of share groups";
        dead_letters_failed_total: Counter[], "Failed attempts to write a record to its dead-letter queue";
        transactions: Gauge[state], "Transactional ids that this node coordinates";
        transaction_oldest_open_seconds: Peak[],
            "Longest time for which the oldest open transaction of a partition led here has not written";
        hanging_transaction_partitions: Gauge[],
            "Partitions led with a transaction that is open and has not written for transaction.max.timeout.ms";
    }
    "Drives and storage" {
        drive_size_bytes: Gauge[dir], "Size of the file system of a data directory, or of thalweg.wal.dir";
        drive_free_bytes: Gauge[dir], "Available space on the file system of a data directory, or of thalweg.wal.dir";
        drive_encrypted: Gauge[dir], "1 if fscrypt or dm-crypt encrypts a data directory, or that of the write-ahead log";
        drive_log_bytes: Gauge[dir], "Size of the replicas in a data directory";
        drive_operation_seconds: Histogram[dir, operation],
            "Latency of file operations: durable_write, write, read, sync. The rate of the sum is the mean queue depth";
        drive_operations_in_flight: Gauge[dir], "File operations that the kernel has not completed";
        drive_delay_seconds: Gauge[dir],
            "Longest response time of a drive in the last 3 s, from its checks and its operations in flight";
        drive_stalled: Gauge[dir], "1 if a drive hangs or crawls while another node's are quicker, or has hung for 15 s";
        drive_written_bytes_total: Counter[dir], "Bytes written, for all purposes";
        drive_written_by_cause_bytes_total: Counter[dir, cause],
            "Those bytes by cause: log, zeroing, padding, segments, rewrites, indexes, checkpoints or other";
        drive_read_bytes_total: Counter[dir], "Bytes read, for all purposes";
        disk_full: Gauge[core], "1 if a drive has too little space for more records";
        dead_drives: Gauge[core], "Directories of log.dirs that are offline";
        wal_used_bytes: Gauge[core], "Bytes of the write-ahead log that recovery would read";
        wal_limit_bytes: Gauge[core], "Size of the write-ahead log at which appends wait for a checkpoint";
        wal_drive_missing_bytes: Gauge[], "Space that the drive of thalweg.wal.dir lacks for write-ahead logs of full size";
        wal_gathered_bytes: Gauge[core], "Bytes waiting to be written to the write-ahead log";
        direct_append_bytes_total: Counter[core], "Bytes of batches written once, directly to their segments";
        checkpoints_total: Counter[core], "Checkpoints completed";
        checkpoint_seconds_total: Counter[core], "Time in checkpoints, waiting included";
        retention_deleted_bytes_total: Counter[core], "Bytes of segments that retention or DeleteRecords removed";
        scrub_read_bytes_total: Counter[core], "Bytes of segments that were read only to check them";
        compaction_passes_total: Counter[core], "Passes over compacted partitions";
        compaction_read_bytes_total: Counter[core], "Bytes of segments that compaction replaced";
        compaction_written_bytes_total: Counter[core], "Bytes of segments that compaction wrote";
        compaction_seconds_total: Counter[core], "Time in passes, waiting included";
        compaction_max_dirty_ratio: Gauge[core], "Largest dirty share of a compacted partition";
        compaction_uncleanable_partitions: Gauge[core], "Partitions too damaged to be compacted";
    }
    "Cores and memory" {
        core_busy_seconds_total: Counter[core], "CPU time of a core's thread, without idle polling";
        core_allocations_total: Counter[core], "Allocations and reallocations of a core's thread";
        core_longest_turn_seconds: Gauge[core],
            "Longest time for which a core ran tasks without polling for I/O, in the last 30 to 60 seconds";
        core_stalls_total: Counter[task], "Steps in which a task held its core for more than 10 ms of CPU time";
        core_longest_stall_seconds: Peak[task], "Longest of those steps since the node's start";
        core_unresponsive: Gauge[core], "1 if a core did not respond to this scrape, which then repeats its last values";
        core_hops_total: Counter[core], "Messages that a core sent to other cores";
        connections_moved_total: Counter[], "Moves of connections to the core that owns their partitions";
        migrations_total: Counter[], "Migrations of replicas from a busy core to an idle one";
        memory_used_bytes: Gauge[core, budget], "Memory in use, by budget";
        memory_limit_bytes: Gauge[core, budget], "Size of each budget";
        request_memory_bytes: Gauge[core], "Bytes of requests in flight";
        state_memory_bytes: Gauge[kind], "Memory used by client state";
        state_memory_limit_bytes: Gauge[], "Memory budget for client state";
        state_memory_refusals_total: Counter[], "Requests refused because the budget was exhausted";
    }
    "Raft and the cluster" {
        raft_elections_total: Counter[], "Elections that replicas on this node started";
        raft_elections_won_total: Counter[], "Elections that replicas on this node won, leadership transfers included";
        raft_term_max: Peak[], "Highest term of a partition that this node leads";
        raft_commit_seconds: Histogram[], "Time from the append of batches with acks=all until their commit";
        raft_follower_lag_entries: Gauge[node], "Raft entries that another node lacks, over all partitions led";
        raft_awake_groups: Gauge[core], "Raft groups that tick because they have work in flight or a missing member";
        ignored_settings: Gauge[], "Settings about membership or identity that this node cannot honour";
        brokers: Gauge[], "Brokers registered in the cluster";
        clock_disagrees: Gauge[], "1 while deletions by age wait, because this node's clock does not agree with most nodes'";
        cluster_topics: Gauge[], "Topics in the cluster";
        cluster_partitions: Gauge[], "Partitions in the cluster";
        cluster_reassigning_partitions: Gauge[], "Partitions in the cluster whose replicas are being moved";
        metadata_leader: Gauge[], "1 if this node leads the controller";
        metadata_leaderless: Gauge[], "1 if this node knows no leader of the controller";
        metadata_recoveries: Gauge[], "Forced recoveries of the metadata after a lost majority";
        quarantine_bytes: Gauge[], "Size of the records that this node keeps because their partitions may lack them";
        forgotten_replicas: Gauge[], "Replicas that may have forgotten records, and do not vote until they are rebuilt or recovered";
        metadata_lost_votes: Gauge[], "Nodes that lost their data and have not regained their controller vote";
        peer_up: Gauge[node], "1 if another node responds to this one";
        peer_sent_bytes_total: Counter[node], "Bytes sent to another node";
        peer_sent_frames_total: Counter[node], "Frames sent to another node";
        peer_received_bytes_total: Counter[node], "Bytes received from another node";
        peer_received_frames_total: Counter[node], "Frames received from another node";
        peer_connects_total: Counter[node], "Connections made to another node";
        peer_connect_failures_total: Counter[node], "Failed attempts to connect to another node";
        peer_dropped_messages_total: Counter[node], "Raft messages to another node that were not sent";
        peer_refused_total: Counter[], "Connections refused on the listener for other nodes";
    }
    "Remote store" {
        remote_bytes: Gauge[], "Size of the remote segments of the partitions that this node leads";
        remote_segments: Gauge[], "Their number";
        remote_waiting_bytes: Gauge[], "Committed bytes of those partitions that are in no remote segment yet";
        remote_cut_age_seconds: Gauge[], "Age of the newest cut that the cluster can be restored from, or the time without one. Before the first cut, only the controller's leader reports it, and the next";
        remote_cut_interval_seconds: Gauge[], "thalweg.remote.upload.interval.ms";
        remote_stale_partitions: Gauge[], "Partitions that the newest cut lacks, or has from an earlier moment. It is 0 for a whole cut";
        remote_stale_age_seconds: Gauge[], "Age of the newest whole cut while the later ones are partial, or 0";
        remote_problems: Gauge[], "Problems of this node in `thalweg remote status`. A node that lacks the settings of its cluster's store has 1";
        remote_audited_partitions_total: Counter[], "Partitions whose objects this node has checked, after an election and each thalweg.remote.audit.interval.ms";
        remote_unreadable_segments: Gauge[], "Remote segments that this node's audit can neither read nor upload again. It counts about 100 for a partition at most";
        remote_mended_segments_total: Counter[], "Unreadable ones that it has replaced from its drives";
        remote_unnamed_objects: Gauge[], "Objects that nothing names, and that are kept for thalweg.remote.unnamed.retention.ms. The controller's leader counts them";
        remote_unnamed_bytes: Gauge[], "Their size";
        remote_requests_total: Counter[operation], "Requests to the store: put, get, list or delete";
        remote_failed_requests_total: Counter[operation], "Those that failed or timed out";
        remote_request_seconds_total: Counter[operation], "Time that they took";
        remote_transferred_bytes_total: Counter[operation], "Bytes that they sent or received";
        remote_memory_bytes: Gauge[operation], "Memory of objects that are being put, and of blocks and indexes for gets";
    }
    "Links" {
        link_lag_records: Gauge[link, topic], "Offsets that the source has beyond the mirror's partitions that this node leads";
        link_lag_bytes: Gauge[link, topic], "An estimate of their size";
        link_lag_seconds: Gauge[link, topic], "The longest time since one of those partitions had all of its source. It also grows while the source is silent";
        link_received_bytes_total: Counter[link], "Bytes of batches fetched from the source";
        link_stopped_partitions: Gauge[link], "Partitions that are no longer copied. The controller's leader reports it, and the next five";
        link_problems: Gauge[link], "Problems in `thalweg link status`, such as topics that cannot be mirrored";
        link_cut_age_seconds: Gauge[link], "The age of the oldest cut at which a failover would end a mirror";
        link_cut_held_seconds: Gauge[link, topic], "The time for which this topic has held back its own cut, and those of the topics that transactions tie to it";
        link_stranded_records: Gauge[link], "Offsets that the source has added to promoted topics";
        link_unfenced_topics: Gauge[link], "Failed-over topics that the old site may still take writes for, because it is not fenced";
    }
    "Schema registry" {
        registry_requests_total: Counter[status], "HTTP requests, by the class of their status: 2xx, 4xx or 5xx";
        registry_stale_reads_total: Counter[], "Reads that were answered without having reached the end of _schemas";
        registry_read_only: Gauge[], "1 if another registry writes to _schemas";
        registry_subjects: Peak[], "Subjects, with the soft-deleted ones";
        registry_versions: Peak[], "Versions of all subjects, with the soft-deleted ones";
        registry_schemas: Peak[], "Schema ids in use";
        registry_memory_bytes: Gauge[], "Estimated memory of the stored schemas and their settings";
        registry_memory_limit_bytes: Gauge[], "Memory at which registrations are refused";
        registry_skipped_records_total: Counter[], "Records of _schemas that are unreadable or reuse an id";
        registry_refused_batches_total: Counter[], "Produced batches that failed schema validation";
        decoders: Gauge[purpose], "Child processes that parse schemas and decode records: for validation, registry, console, proxy or tables";
        decoder_resident_memory_bytes: Gauge[purpose], "Memory of the decoders";
        decoder_jobs_total: Counter[purpose], "Jobs that the decoders were given";
        decoder_failures_total: Counter[purpose, cause],
            "Decoders that ended by a limit on memory or time, a crash or an interruption, or did not start";
    }
    "HTTP proxy" {
        proxy_requests_total: Counter[status], "HTTP requests, by the class of their status: 2xx, 4xx or 5xx";
        proxy_records_total: Counter[outcome], "Records that were stored, have failed, or were delivered to a consumer";
        proxy_consumers: Gauge[], "Consumer instances and event streams";
        proxy_consumers_limit: Gauge[], "Number at which further instances and streams are refused";
        proxy_memory_bytes: Gauge[purpose], "Memory of unwritten and of unread records";
    }
    "Tables" {
        table_lag_seconds: Peak[table], "Time since the last cut that the table has reached, while it should follow its topic";
        table_blocked: Peak[table], "1 if a problem keeps the table from following its topic";
        table_rows: Peak[table], "Rows in the table's current snapshot";
        table_error_rows: Peak[table], "Records that went to the table of errors";
        table_size_bytes: Peak[table], "Size of the files in the table's current snapshot";
        table_missed_offsets: Peak[table], "Offsets that the topic had deleted before the table could read them";
    }
    "Connections and clients" {
        connections: Gauge[core], "Open connections";
        connections_limit: Gauge[], "Connections that the node accepts at most";
        connections_opened_total: Counter[], "Connections accepted";
        connections_refused_total: Counter[], "Connections refused by a limit";
        connections_throttled_total: Counter[], "Connections closed by the rate quota of their address";
        slow_responses_recalled_total: Counter[], "Fetch responses that gave their memory back while their clients read slowly";
        slow_responses_reread_bytes_total: Counter[], "Bytes of records that were read again for such responses";
        slow_requests_parked_total: Counter[], "Times that a slowly arriving request gave up its reservation";
        slow_connections_closed_total: Counter[], "Connections of slow clients closed for lack of memory, or because their records were gone";
        listener_connections: Gauge[listener], "Open connections of a listener";
        software_connections: Gauge[software, version], "Open connections, by the library that the client reported";
        clients_connections: Gauge[user, client_id, address], "Open connections of a client";
        clients_connections_opened_total: Counter[user, client_id, address], "Connections that a client opened";
        clients_requests_total: Counter[user, client_id, address], "Requests of a client";
        clients_failed_requests_total: Counter[user, client_id, address], "Requests whose response had an error code";
        clients_last_errors: Gauge[client_id, address, error], "Clients whose latest failed request had this error";
        clients_request_bytes_total: Counter[user, client_id, address], "Bytes received from a client";
        clients_response_bytes_total: Counter[user, client_id, address], "Bytes sent to a client";
        clients_throttled_seconds_total: Counter[user, client_id, address], "Time for which a client was throttled";
    }
    "Security" {
        authentications_total: Counter[], "Clients authenticated by SASL";
        authentications_failed_total: Counter[], "Clients that failed to authenticate";
        logins_total: Counter[mechanism, result], "SASL exchanges and TLS handshakes, by result: success or failure";
        requests_denied_total: Counter[], "Operations denied by ACLs";
        certificate_expiry_timestamp_seconds: Gauge[listener, store],
            "Earliest expiry of a certificate in a keystore or truststore, in Unix time";
        audit_events_total: Counter[sink], "Audit events written to the topic or the file";
        audit_events_lost_total: Counter[sink], "Audit events dropped because a queue was full or a write failed";
        audit_queued_bytes: Gauge[sink], "Bytes of audit events that wait to be written";
    }
    "The process" {
        build_info: Gauge[version, commit], "Always 1";
        node_info: Gauge[node_id, cluster_id, rack], "Always 1";
        io_backend_info: Gauge[backend], "1 for the kernel interface in use: io_uring or epoll";
        ready: Gauge[], "1 while the node serves clients";
        setting_info: Gauge[name, value, source], "1 for each broker setting that was set. Secrets are hidden";
        process_start_time_seconds: Gauge[], "Start of the process, in Unix time";
        process_cpu_seconds_total: Counter[], "CPU time of all threads";
        process_resident_memory_bytes: Gauge[], "Resident memory";
        process_open_fds: Gauge[], "Open file descriptors";
        process_max_fds: Gauge[], "Limit on open file descriptors";
        open_files: Gauge[share], "File descriptors of clients, segments, links and the HTTP listeners";
        open_files_limit: Gauge[share], "Each share of the limit on open file descriptors";
        open_files_retries_total: Counter[], "Calls that storage repeated for lack of a file descriptor";
        service_connections: Gauge[], "Connections of the registry, the console, links and the remote store to the cluster";
        http_connections_evicted_total: Counter[listener], "Silent connections closed to make room for new ones";
        log_lines_total: Counter[level], "Log lines written: error, warn, info, debug, trace";
        log_lines_suppressed_total: Counter[], "Log lines dropped by the flood limit";
        log_lines_lost_total: Counter[], "Log lines lost because stderr was blocked or failed";
        traces_exported_total: Counter[], "Traces of requests that the collector accepted";
        traces_dropped_total: Counter[], "Traces dropped because the queue was full, or the collector failed or rejected spans";
        metrics_dropped_series: Gauge[], "Series that this scrape omits because of thalweg.metrics.series.max";
    }
}
