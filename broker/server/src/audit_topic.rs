//! The audit topic: its creation, the task that writes to it, and its protection from clients.
//!
//! The topic is identified by its name and the image's `internal` flag. No client can set that flag for this name, and
//! all releases refuse Produce for a topic that has it. Dead-letter queues cannot begin with `__`.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use bytes::Bytes;
use thalweg_cluster::balance::Placer;
use thalweg_cluster::controller::propose;
use thalweg_messages::audit::TOPIC;
use thalweg_model::metadata::{Command, Topic};
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::records::BatchBuilder;
use thalweg_protocol::{PartitionIndex, TimestampMs};
use thalweg_reactor::sleep;
use thalweg_replica::errors;

use crate::append::own;
use crate::audit::{Entry, Stream};
use crate::cores::Core;
use crate::creation::{self, NewTopic};
use crate::refused::Refused;

/// With one batch per interval, each stream writes at most about 5 MiB per second.
const WRITE_INTERVAL: Duration = Duration::from_millis(100);
const BATCH_BYTES: usize = 512 * 1024;
/// The time that a new cluster's founders get to register, so that the topic has all its replicas.
const FOUNDERS_TIME_MAX: Duration = Duration::from_secs(60);
/// The longest delay of a shutdown. The last nodes of a cluster have no majority to write to.
const FLUSH_TIME_MAX: Duration = Duration::from_secs(3);

/// Whether the name refers to the audit topic. A user's older topic of the same name is an ordinary topic.
pub(crate) fn is_audit_topic(core: &Core, name: &str) -> bool {
    name == TOPIC && core.image().topic(name).is_some_and(|topic| topic.internal)
}

/// Refuses a client's change of the audit topic.
pub(crate) fn protect(topic: &Topic) -> Result<(), Refused> {
    if topic.internal && &*topic.name == TOPIC {
        let message = format!("{TOPIC} is the audit log. Only the thalweg.audit.topic.* broker settings change it.");
        return Err(Refused::new(ErrorCode::PolicyViolation, message));
    }
    Ok(())
}

impl Core {
    /// Records the node's start, and begins to write to the topic. Runs on the first core.
    pub(crate) fn start_audit(&self) {
        self.audit(Entry::node("node.start", self.shared.audit.node).with("version", env!("CARGO_PKG_VERSION")));
        if self.shared.audit.to_topic.is_enabled {
            for stream in Stream::ALL {
                self.in_background(self.clone().run_audit_topic(stream));
            }
        }
    }

    /// Records the node's stop, and waits briefly for audited requests and the topic. Runs on the first core.
    pub(crate) async fn stop_audit(&self) {
        let (audit, began) = (&self.shared.audit, Instant::now());
        if !self.shared.ready.load(Ordering::Acquire) {
            return;
        }
        self.audit(Entry::node("node.stop", audit.node));
        audit.summarize_repeats();
        let is_busy = || audit.requests_in_flight() > 0 || audit.to_topic.stats().queued_bytes > 0;
        while is_busy() && began.elapsed() < FLUSH_TIME_MAX {
            sleep(WRITE_INTERVAL).await;
        }
    }

    async fn run_audit_topic(self, stream: Stream) {
        let began = Instant::now();
        while self.awaits_founders() && began.elapsed() < FOUNDERS_TIME_MAX {
            sleep(WRITE_INTERVAL).await;
        }
        loop {
            if let Err(Refused { message, .. }) = self.write_audit_batch(stream).await
                && errors::is_news(&format!("{TOPIC} {message}"), Instant::now())
            {
                tracing::warn!(topic = TOPIC, why = message, "cannot write the audit topic; its events wait in memory");
            }
            sleep(WRITE_INTERVAL).await;
        }
    }

    fn awaits_founders(&self) -> bool {
        let (image, founders) = (self.image(), self.shared.cluster.get().map_or(0, |cluster| cluster.founders.len()));
        image.topic(TOPIC).is_none() && image.brokers.len() < founders
    }

    /// A batch with an unknown outcome is sent again, so the topic can hold duplicates.
    async fn write_audit_batch(&self, stream: Stream) -> Result<(), Refused> {
        let audit = &self.shared.audit;
        audit.report_losses(&audit.to_topic, stream);
        if audit.to_topic.queue(stream).len() == 0 {
            return Ok(());
        }
        let topic = self.audit_topic().await?;
        let lines = audit.to_topic.queue(stream).peek(BATCH_BYTES);
        let batch = batch(&lines, self.wall_clock()).ok_or(ErrorCode::MessageTooLarge)?;
        let appended = own::append(self, &topic, PartitionIndex(stream as i32), batch).await;
        if appended.is_ok() {
            audit.to_topic.queue(stream).confirm(lines.len());
        }
        self.configure_audit_topic(&topic).await?;
        Ok(appended?)
    }

    async fn audit_topic(&self) -> Result<Arc<Topic>, Refused> {
        if self.image().topic(TOPIC).is_none() {
            self.create_audit_topic().await?;
        }
        let topic = self.image().topic(TOPIC).cloned().ok_or(ErrorCode::UnknownTopicOrPartition)?;
        if !topic.internal {
            let message = "a user's topic has this name: copy its records elsewhere and delete it";
            return Err(Refused::new(ErrorCode::TopicAlreadyExists, message));
        }
        Ok(topic)
    }

    async fn create_audit_topic(&self) -> Result<(), Refused> {
        let settings = &self.shared.config.audit;
        let mut placer = Placer::new(self, &self.image());
        let factor = creation::default_factor(&self.shared.config, &self.image(), &placer, TOPIC);
        let assignments = creation::assign(&mut placer, None, Stream::ALL.len(), factor)?;
        let topic = NewTopic {
            name: TOPIC.to_owned(),
            internal: true,
            assignments,
            is_factor_chosen: false,
            configs: settings.topic_configs(),
        };
        match creation::create(self, vec![topic]).await.pop() {
            Some(Err(refused)) if refused.code != ErrorCode::TopicAlreadyExists => Err(refused),
            _ => Ok(()),
        }
    }

    /// Applies changed retention settings. Only the node with the lowest id among the live ones does so, because the
    /// nodes disagree during a rolling restart.
    async fn configure_audit_topic(&self, topic: &Topic) -> Result<(), Refused> {
        let image = self.image();
        let lowest =
            image.brokers.values().filter(|broker| !self.peers.is_fenced(broker)).map(|broker| broker.node_id).min();
        let mut set = self.shared.config.audit.topic_configs();
        set.retain(|key, value| topic.configs.get(key) != Some(value));
        if lowest == Some(self.shared.audit.node) && !set.is_empty() {
            propose::change(self, Command::SetTopicConfigs { id: topic.id, set, unset: Default::default() }).await?;
        }
        Ok(())
    }
}

fn batch(lines: &[Bytes], now: TimestampMs) -> Option<Bytes> {
    let mut batch = BatchBuilder::new();
    for line in lines {
        batch.push(now, None, Some(line), &[]).ok()?;
    }
    Some(batch.build().ok()?.freeze())
}
