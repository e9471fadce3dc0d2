//! Builds a [`Config`] from layers of text values.

mod network;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use thalweg_protocol::NodeId;

use super::TopicConfig;
use super::audit::AuditSettings;
use super::balance::BalanceSettings;
use super::broker::{CleanerConfig, Config, GroupConsumerConfig, ReplicationFactor};
use super::group::GroupBounds;
use super::group::share::ShareSettings;
use super::group::streams::StreamsSettings;
use super::layers::{BrokerLayers, Overrides};
use super::listeners::invalid;
use super::loggers::LogFormat;
use super::machine::Machine;
use super::monitoring::{Detail, MonitoringSettings};
use super::reader::{Built, Reader};
use super::relations::memory_bytes_min;
use super::services::ServiceValues;
use super::transactions::TransactionSettings;
use super::value::{InvalidValue, Value};
use crate::quota::rate::Windows;
use crate::security::acl::Authorizer;
use crate::security::{Principal, SecurityProtocol};

impl Config {
    pub fn build(layers: BrokerLayers, machine: Machine) -> Result<Self, InvalidValue> {
        let from = Reader { layers: &layers };
        let bound = from.listeners()?;
        let sasl = super::sasl::read(&layers, &bound)?;
        let advertised = from.optional_list("advertised.listeners")?;
        let advertised_listeners = from.advertised(&bound, advertised, &machine)?;
        let mut config = Self {
            node_id: from.node_id()?,
            broker_rack: from.optional_text("broker.rack")?.filter(|rack| !rack.is_empty()),
            http: from.http(&bound)?,
            remote: from.remote()?,
            decoders: from.decoders(&machine)?,
            load_balancers: from.load_balancers(&bound)?,
            listeners: bound,
            advertised_listeners,
            bootstrap_servers: from.host_ports("controller.quorum.bootstrap.servers")?,
            rpc_listener: from.host_port("thalweg.rpc.listener")?,
            rpc_advertised_listener: from.host_port("thalweg.rpc.advertised.listener")?,
            wanted_cluster_id: from.cluster_id()?,
            rpc_secret_file: from.optional_file("thalweg.rpc.secret.file")?,
            encryption_required: from.boolean("thalweg.encryption.required")?,
            secrets_key_file: from.optional_file("thalweg.secrets.key.file")?,
            secret_keys: Arc::default(),
            rpc_secret_required: from.boolean("thalweg.rpc.secret.required")?,
            inter_broker_protocol: from.inter_broker_protocol()?,
            admin_listener: from.host_port("thalweg.admin.listener")?,
            cores: from.cores(&machine)?,
            log_format: from.log_format()?,
            log_lines_per_second: from.size("thalweg.log.lines.per.second")?,
            socket_listen_backlog_size: from.int("socket.listen.backlog.size")?,
            cpu_pin: from.boolean("thalweg.cpu.pin")?,
            migration_interval: Some(from.millis("thalweg.migration.interval.ms")?).filter(|time| !time.is_zero()),
            migration_busy_percent: from.size("thalweg.migration.busy.percent")? as u64,
            cpu_poll: Duration::from_micros(from.size("thalweg.cpu.poll.us")? as u64),
            io_backend: from.optional_text("thalweg.io.backend")?.filter(|name| name != "auto"),
            memory_bytes: from.memory_bytes(&machine)?,
            state_memory_bytes: from.state_memory_bytes(&machine)?,
            read_cache_bytes: from.read_cache_bytes(&machine)?,
            wal_file_bytes: from.blocks("thalweg.wal.file.bytes")?,
            wal_files_max: from.size("thalweg.wal.files.max")?,
            wal_writes_in_flight: from.wal_writes_in_flight(&machine)?,
            wal_write_interval: from
                .optional_size("thalweg.wal.write.interval.us")?
                .map(|us| Duration::from_micros(us as u64)),
            wal_block_bytes: from.size("thalweg.wal.block.bytes")?,
            wal_dir: from.optional_file("thalweg.wal.dir")?,
            probe_file: from.optional_file("thalweg.probe.file")?,
            segment_direct_min_bytes: from.optional_size("thalweg.segment.direct.min.bytes")?,
            segment_flush_bytes: from.size("thalweg.segment.flush.bytes")?,
            read_ahead_bytes: from.size("thalweg.read.ahead.bytes")?,
            log_dirs: from.log_dirs()?,
            lost_dirs: Vec::new(),
            log_retention_check_interval: from.millis("log.retention.check.interval.ms")?,
            log_initial_task_delay: from.millis("log.initial.task.delay.ms")?,
            log_cleaner: CleanerConfig {
                enable: from.boolean("log.cleaner.enable")?,
                backoff: from.millis("log.cleaner.backoff.ms")?,
                dedupe_buffer_size: from.dedupe_buffer_bytes(&machine)?,
                io_buffer_size: from.size("log.cleaner.io.buffer.size")?,
                io_buffer_load_factor: from.double("log.cleaner.io.buffer.load.factor")?,
                io_max_bytes_per_second: from.double("log.cleaner.io.max.bytes.per.second")?,
            },
            socket_request_max_bytes: from.size("socket.request.max.bytes")?,
            connections_max_idle: from.millis("connections.max.idle.ms")?,
            request_receive_max: from.millis("thalweg.request.receive.max.ms")?,
            max_connections: from.size("max.connections")?,
            max_connections_per_ip: from.size("max.connections.per.ip")?,
            max_connections_per_ip_overrides: from.per_address("max.connections.per.ip.overrides")?,
            queued_max_request_bytes: from.positive("queued.max.request.bytes")?,
            max_request_partition_size_limit: from.size("max.request.partition.size.limit")?,
            fetch_max_bytes: from.int("fetch.max.bytes")?,
            fetch_session_slots: from.size("max.incremental.fetch.session.cache.slots")?,
            authorizer: from.authorizer()?,
            super_users: from.super_users()?,
            auto_create_topics_enable: from.boolean("auto.create.topics.enable")?,
            delete_topic_enable: from.boolean("delete.topic.enable")?,
            num_partitions: from.size("num.partitions")?,
            default_replication_factor: from.replication_factor("default.replication.factor")?,
            schemas_topic_replication_factor: from.replication_factor("thalweg.registry.topic.replication.factor")?,
            telemetry_max_bytes: from.size("telemetry.max.bytes")?,
            metadata_snapshot_bytes: from.blocks("metadata.log.max.record.bytes.between.snapshots")?,
            metadata_max_bytes: from
                .optional_size("thalweg.metadata.max.bytes")?
                .unwrap_or(machine.default_metadata_max_bytes()),
            replica_lag_time_max: from.millis("replica.lag.time.max.ms")?,
            quota_windows: from.quota_windows("quota")?,
            controller_quota_burst: from.quota_windows("controller.quota")?.total(),
            max_connection_creation_rate: f64::from(from.int("max.connection.creation.rate")?),
            replica_selector_is_rack_aware: from.selects_by_rack()?,
            leader_rebalance_interval: from.leader_rebalance_interval()?,
            move_bytes_per_second_max: from.integer("replica.alter.log.dirs.io.max.bytes.per.second")? as f64,
            scrub_interval: from.millis("thalweg.scrub.interval.ms")?,
            scrub_bytes_per_second_max: from.integer("thalweg.scrub.io.max.bytes.per.second")? as f64,
            bulk_bytes_per_second: from.integer("thalweg.bulk.core.bytes.per.second")? as f64,
            recovery_bytes_per_second: from.recovery_bytes_per_second()? as f64,
            leader_throttled_bytes_per_second: from.integer("leader.replication.throttled.rate")? as f64,
            follower_throttled_bytes_per_second: from.integer("follower.replication.throttled.rate")? as f64,
            producer_id_expiration: from.millis("producer.id.expiration.ms")?,
            producer_id_expiration_check_interval: from.millis("producer.id.expiration.check.interval.ms")?,
            transaction_partition_verification_enable: from.boolean("transaction.partition.verification.enable")?,
            add_partitions_retry_backoff: from.millis("add.partitions.to.txn.retry.backoff.ms")?,
            add_partitions_retry_backoff_max: from.millis("add.partitions.to.txn.retry.backoff.max.ms")?,
            sasl,
            audit: from.audit()?,
            balance: from.balance()?,
            transactions: from.transactions()?,
            share: from.share()?,
            group_bounds: GroupBounds::new(&layers),
            streams: from.streams()?,
            monitoring: from.monitoring()?,
            offsets_topic_num_partitions: from.size("offsets.topic.num.partitions")?,
            offsets_topic_replication_factor: from.replication_factor("offsets.topic.replication.factor")?,
            offsets_topic_segment_bytes: from.blocks("offsets.topic.segment.bytes")?,
            offsets_retention_minutes: from.int("offsets.retention.minutes")?,
            offsets_retention_check_interval_ms: from.integer("offsets.retention.check.interval.ms")?,
            offset_metadata_max_bytes: from.size("offset.metadata.max.bytes")?,
            group_min_session_timeout_ms: from.int("group.min.session.timeout.ms")?,
            group_max_session_timeout_ms: from.int("group.max.session.timeout.ms")?,
            group_initial_rebalance_delay_ms: from.int("group.initial.rebalance.delay.ms")?,
            group_max_size: from.size("group.max.size")?,
            group_consumer: GroupConsumerConfig {
                session_timeout_ms: from.int("group.consumer.session.timeout.ms")?,
                heartbeat_interval_ms: from.int("group.consumer.heartbeat.interval.ms")?,
                assignment_interval_ms: from.int("group.consumer.assignment.interval.ms")?,
                regex_refresh_interval_ms: from.int("group.consumer.regex.refresh.interval.ms")?,
                max_size: from.size("group.consumer.max.size")?,
                assignors: from.list("group.consumer.assignors")?,
                migration_policy: from.optional_text("group.consumer.migration.policy")?.unwrap_or_default(),
            },
            topic_defaults: TopicConfig::resolve(&Overrides::new(), &layers)?,
            services: ServiceValues::default(),
            layers,
            machine,
        };

        config.services = ServiceValues::read(&config)?;
        Ok(config)
    }

    /// Rebuilds the settings with new dynamic layers: this broker's and the cluster default.
    ///
    /// Their passwords are decrypted. One whose key is missing is left out, so that the other settings still apply.
    pub fn with_dynamic(&self, broker: Arc<Overrides>, default: Arc<Overrides>) -> Result<Self, InvalidValue> {
        let layers = BrokerLayers {
            dynamic_broker: self.decrypted(&broker),
            dynamic_default: self.decrypted(&default),
            ..self.layers.clone()
        };
        Ok(Self { secret_keys: Arc::clone(&self.secret_keys), ..Self::build(layers, self.machine.clone())? })
    }

    /// Stored dynamic settings, without the passwords whose key is missing.
    pub fn decrypted(&self, settings: &Overrides) -> Arc<Overrides> {
        let reveal = |(name, text): (&String, &String)| {
            let value = if super::is_sensitive(name) { self.secret_keys.reveal(text)? } else { text.into() };
            Some((name.clone(), value.into_owned()))
        };
        Arc::new(settings.iter().filter_map(reveal).collect())
    }
}

/// The values of `replica.selector.class`.
const LEADER_SELECTOR: &str = "org.apache.kafka.common.replica.LeaderSelector";
const RACK_AWARE_SELECTOR: &str = "org.apache.kafka.common.replica.RackAwareReplicaSelector";

/// The default if no value is configured or measured.
const WAL_WRITES_IN_FLIGHT: usize = 4;

impl Reader<'_> {
    fn replication_factor(&self, name: &str) -> Built<ReplicationFactor> {
        if !self.layers.is_set(name) {
            return Ok(ReplicationFactor::Unset);
        }
        let number = self.integer(name)?;
        match u16::try_from(number) {
            Ok(factor) if factor > 0 => Ok(ReplicationFactor::Set(factor)),
            _ => Err(invalid(name, &number.to_string(), "Value must be at least 1".to_owned())),
        }
    }

    fn streams(&self) -> Built<StreamsSettings> {
        Ok(StreamsSettings {
            session_timeout_ms: self.int("group.streams.session.timeout.ms")?,
            heartbeat_interval_ms: self.int("group.streams.heartbeat.interval.ms")?,
            assignment_interval_ms: self.int("group.streams.assignment.interval.ms")?,
            initial_rebalance_delay_ms: self.int("group.streams.initial.rebalance.delay.ms")?,
            num_standby_replicas: self.int("group.streams.num.standby.replicas")?,
            max_size: self.size("group.streams.max.size")?,
            assignors: self.list("group.streams.assignors")?,
            rack_tags: self.list("group.streams.rack.aware.assignment.tags")?,
            task_offset_interval_ms: self.int("group.streams.task.offset.interval.ms")?,
            acceptable_recovery_lag: self.integer("group.streams.acceptable.recovery.lag")?,
        })
    }

    fn share(&self) -> Built<ShareSettings> {
        Ok(ShareSettings {
            session_timeout_ms: self.int("group.share.session.timeout.ms")?,
            heartbeat_interval_ms: self.int("group.share.heartbeat.interval.ms")?,
            assignment_interval_ms: self.int("group.share.assignment.interval.ms")?,
            max_size: self.size("group.share.max.size")?,
            delivery_count_limit: self.int("group.share.delivery.count.limit")?,
            record_lock_duration_ms: self.int("group.share.record.lock.duration.ms")?,
            max_record_locks: self.int("group.share.partition.max.record.locks")?,
            max_share_sessions: self.size("group.share.max.share.sessions")?,
            creates_dead_letter_queues: self.boolean("errors.deadletterqueue.auto.create.topics.enable")?,
            dead_letter_queue_prefix: self
                .optional_text("errors.deadletterqueue.topic.name.prefix")?
                .unwrap_or_default(),
            updates_per_snapshot: u32::try_from(self.int("share.coordinator.snapshot.update.records.per.snapshot")?)
                .unwrap_or(0),
            cold_snapshot_interval_ms: self.int("share.coordinator.cold.partition.snapshot.interval.ms")?,
            prune_interval_ms: self.int("share.coordinator.state.topic.prune.interval.ms")?,
            topic_num_partitions: self.size("share.coordinator.state.topic.num.partitions")?,
            topic_replication_factor: self.replication_factor("share.coordinator.state.topic.replication.factor")?,
            topic_segment_bytes: self.blocks("share.coordinator.state.topic.segment.bytes")?,
            topic_min_isr: self.integer("share.coordinator.state.topic.min.isr")?,
        })
    }

    fn audit(&self) -> Built<AuditSettings> {
        let excluded = self.principals("thalweg.audit.exclude.principals")?;
        Ok(AuditSettings {
            categories: self.list("thalweg.audit.categories")?,
            exclude_principals: excluded.iter().map(Principal::to_string).collect(),
            exclude_topics: AuditSettings::excluded_topics(&self.list("thalweg.audit.exclude.topics")?),
            file_enable: self.boolean("thalweg.audit.file.enable")?,
            file_dir: self.optional_file("thalweg.audit.file.dir")?,
            file_bytes: self.size("thalweg.audit.file.bytes")? as u64,
            files_max: self.size("thalweg.audit.files.max")?,
            topic_enable: self.boolean("thalweg.audit.topic.enable")?,
            topic_replication_factor: self.replication_factor("thalweg.audit.topic.replication.factor")?,
            topic_retention_ms: self.integer("thalweg.audit.topic.retention.ms")?,
            topic_retention_bytes: self.integer("thalweg.audit.topic.retention.bytes")?,
        })
    }

    fn recovery_bytes_per_second(&self) -> Built<usize> {
        const PER_DRIVE: usize = 100 << 20;

        match self.optional_size("thalweg.recovery.bytes.per.second")? {
            Some(rate) => Ok(rate),
            None => Ok(PER_DRIVE * self.log_dirs()?.len().max(1)),
        }
    }

    fn balance(&self) -> Built<BalanceSettings> {
        Ok(BalanceSettings {
            enable: self.boolean("thalweg.balance.enable")?,
            down_max: self.millis("thalweg.balance.down.ms")?,
            interval: self.millis("thalweg.balance.interval.ms")?,
            moves_max: self.optional_size("thalweg.balance.moves.max")?,
            spread_percent: self.int("thalweg.balance.spread.percent")?,
        })
    }

    fn monitoring(&self) -> Built<MonitoringSettings> {
        let detail = self.optional_text("thalweg.metrics.detail")?.and_then(|name| name.parse().ok());
        Ok(MonitoringSettings {
            detail: detail.unwrap_or(Detail::Topic),
            series_max: self.size("thalweg.metrics.series.max")?,
            clients_max: self.size("thalweg.metrics.clients.max")?,
            lag_interval: self.millis("thalweg.metrics.lag.interval.ms")?,
            slow_request: self.millis("thalweg.slow.request.ms")?,
            traces_endpoint: self.optional_url("thalweg.traces.endpoint")?,
            traces_sample_ratio: self.double("thalweg.traces.sample.ratio")?,
            traces_headers_enable: self.boolean("thalweg.traces.headers.enable")?,
        })
    }

    fn transactions(&self) -> Built<TransactionSettings> {
        Ok(TransactionSettings {
            timeout_ms_max: self.int("transaction.max.timeout.ms")?,
            abort_interval_ms: self.integer("transaction.abort.timed.out.transaction.cleanup.interval.ms")?,
            expiration_ms: self.integer("transactional.id.expiration.ms")?,
            expiry_interval_ms: self.integer("transaction.remove.expired.transaction.cleanup.interval.ms")?,
            topic_num_partitions: self.size("transaction.state.log.num.partitions")?,
            topic_replication_factor: self.replication_factor("transaction.state.log.replication.factor")?,
            topic_segment_bytes: self.blocks("transaction.state.log.segment.bytes")?,
            topic_min_isr: self.integer("transaction.state.log.min.isr")?,
        })
    }

    /// The samples of a kind of quota.
    fn quota_windows(&self, kind: &str) -> Built<Windows> {
        let count = self.size(&format!("{kind}.window.num"))?;
        let seconds = self.size(&format!("{kind}.window.size.seconds"))?;
        Ok(Windows::new(count, Duration::from_secs(seconds as u64)))
    }

    /// Only Kafka's two built-in selectors are supported, because Java classes cannot be loaded.
    fn selects_by_rack(&self) -> Built<bool> {
        let name = "replica.selector.class";
        match self.optional_text(name)?.as_deref() {
            None | Some("" | LEADER_SELECTOR) => Ok(false),
            Some(RACK_AWARE_SELECTOR) => Ok(true),
            Some(other) => Err(invalid(name, other, format!("must be {LEADER_SELECTOR} or {RACK_AWARE_SELECTOR}"))),
        }
    }

    fn leader_rebalance_interval(&self) -> Built<Option<Duration>> {
        let seconds = self.size("leader.imbalance.check.interval.seconds")?;
        Ok(self.boolean("auto.leader.rebalance.enable")?.then(|| Duration::from_secs(seconds as u64)))
    }

    fn log_format(&self) -> Built<LogFormat> {
        let is_json = self.optional_text("thalweg.log.format")?.as_deref() == Some("json");
        Ok(if is_json { LogFormat::Json } else { LogFormat::Text })
    }

    fn super_users(&self) -> Built<BTreeSet<Principal>> {
        self.principals("super.users")
    }

    fn principals(&self, name: &'static str) -> Built<BTreeSet<Principal>> {
        let users = self.optional_text(name)?.unwrap_or_default();
        let parse = |user| {
            Principal::parse(user)
                .ok_or_else(|| invalid(name, user, "must be User:name entries separated by semicolons".to_owned()))
        };
        users.split(';').map(str::trim).filter(|user| !user.is_empty()).map(parse).collect()
    }

    fn inter_broker_protocol(&self) -> Built<SecurityProtocol> {
        let name = "security.inter.broker.protocol";
        let text = self.optional_text(name)?.unwrap_or_default();
        SecurityProtocol::parse(&text).filter(|protocol| !protocol.has_sasl()).ok_or_else(|| {
            let expected = "must be PLAINTEXT or SSL: SASL is not supported between nodes";
            invalid(name, &text, expected.to_owned())
        })
    }

    /// `authorizer.class.name` and the keys that Kafka passes to that class.
    fn authorizer(&self) -> Built<Option<Arc<Authorizer>>> {
        let (name, class) = ("authorizer.class.name", self.optional_text("authorizer.class.name")?.unwrap_or_default());
        match class.as_str() {
            "" => Ok(None),
            Authorizer::CLASS => {
                let allows_without_rules = self.boolean("allow.everyone.if.no.acl.found")?;
                Ok(Some(Arc::new(Authorizer { super_users: self.super_users()?, allows_without_rules })))
            }
            other => {
                let expected = format!("Java classes cannot be loaded: must be {} or empty", Authorizer::CLASS);
                Err(invalid(name, other, expected))
            }
        }
    }

    fn cores(&self, machine: &Machine) -> Built<usize> {
        match self.value("thalweg.cores")? {
            Some(Value::Integer(cores)) => Ok(usize::try_from(cores).unwrap_or(1)),
            _ => Ok(machine.resources.default_cores()),
        }
    }

    fn wal_writes_in_flight(&self, machine: &Machine) -> Built<usize> {
        match self.value("thalweg.wal.writes.in.flight")? {
            Some(Value::Integer(writes)) => Ok(usize::try_from(writes).unwrap_or(1)),
            _ => Ok(machine.wal_writes_in_flight.unwrap_or(WAL_WRITES_IN_FLIGHT)),
        }
    }

    fn memory_bytes(&self, machine: &Machine) -> Built<usize> {
        match self.optional_size("thalweg.memory.bytes")? {
            Some(bytes) => Ok(bytes),
            None => {
                let cores = self.cores(machine)?;
                Ok(machine
                    .default_memory_bytes(cores)
                    .max(memory_bytes_min(cores, self.size("thalweg.wal.block.bytes")?)))
            }
        }
    }

    fn state_memory_bytes(&self, machine: &Machine) -> Built<usize> {
        let own = self.optional_size("thalweg.state.memory.bytes")?;
        let same = self.optional_size("thalweg.memory.bytes")?;
        Ok(own.or(same).unwrap_or(machine.default_state_memory_bytes()))
    }

    fn read_cache_bytes(&self, machine: &Machine) -> Built<usize> {
        Ok(self.optional_size("thalweg.read.cache.bytes")?.unwrap_or(machine.default_read_cache_bytes()))
    }

    fn dedupe_buffer_bytes(&self, machine: &Machine) -> Built<usize> {
        let name = "log.cleaner.dedupe.buffer.size";
        let bytes = self.size(name)?;
        Ok(if self.layers.is_set(name) { bytes } else { bytes.min(machine.default_dedupe_buffer_max_bytes()) })
    }

    /// `node.id`, or its older name.
    fn node_id(&self) -> Built<NodeId> {
        let name =
            if self.layers.is_set("broker.id") && !self.layers.is_set("node.id") { "broker.id" } else { "node.id" };
        let id = self.int(name)?;
        let broker_id = self.int("broker.id")?;
        if broker_id != -1 && broker_id != id {
            let expected = format!("it is the older name of node.id, which is {id}: both must be the same");
            return Err(invalid("broker.id", &broker_id.to_string(), expected));
        }
        if id < 0 {
            return Err(invalid(name, &id.to_string(), "Value must be at least 0".to_owned()));
        }
        Ok(NodeId(id))
    }

    fn log_dirs(&self) -> Built<Vec<PathBuf>> {
        let name =
            if self.layers.is_set("log.dir") && !self.layers.is_set("log.dirs") { "log.dir" } else { "log.dirs" };
        let dirs = self.list(name)?;
        let mut unique: Vec<PathBuf> = Vec::with_capacity(dirs.len());
        for dir in dirs {
            if dir.is_empty() {
                return Err(invalid(name, &dir, "a directory name must not be empty".to_owned()));
            }
            if unique.iter().any(|other| other.as_os_str() == dir.as_str()) {
                return Err(invalid(name, &dir, "it is listed twice".to_owned()));
            }
            unique.push(PathBuf::from(dir));
        }
        if unique.is_empty() {
            return Err(invalid(name, "", "must name at least one directory".to_owned()));
        }
        Ok(unique)
    }

    /// Kafka takes any text. Here the id becomes a part of file and object names.
    fn cluster_id(&self) -> Built<Option<String>> {
        let name = "thalweg.cluster.id";
        let Some(id) = self.optional_text(name)?.filter(|id| !id.is_empty()) else { return Ok(None) };
        if id.len() > 64 || !id.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_=".contains(&byte)) {
            return Err(invalid(name, &id, "must have at most 64 letters, digits, `-`, `_` and `=`".to_owned()));
        }
        Ok(Some(id))
    }
}
