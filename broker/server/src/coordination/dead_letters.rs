//! Writes the dead letters of share groups (KIP-1191).
//!
//! An undeliverable record passes through two states, and the share coordinator stores both. It is *archiving* until
//! its dead letter commits, and then *archived*. After a crash in between, the next leader writes the dead letter
//! again. No failure ends the attempts: only an operator does, by taking the queue out of the group's settings.
//!
//! Each share-partition writes one batch at a time, and releases its memory budget between retries.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use thalweg_coordinator::share::dead_letters::{Copies, LetterOrigin, Letters, Queue, Refusal, Round, Rules};
use thalweg_coordinator::share::topic_text;
use thalweg_messages::dead_letters::QUEUE_SETTING;
use thalweg_model::limits::{DEAD_LETTERS_READ_BYTES, DEAD_LETTERS_RETRY_INTERVAL};
use thalweg_model::metadata::{SpaceInfo, Topic, features};
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::records::{BatchHeader, batches};
use thalweg_protocol::{KafkaOffset, PartitionIndex, ProducerId};
use thalweg_reactor::{sleep, unblock};
use thalweg_replica::errors;
use thalweg_replica::shards::share_partitions::Hosted;
use thalweg_storage::StorageError;

use crate::append::own;
use crate::cores::Core;
use crate::creation;
use crate::metrics::ClientName;
use crate::refused::Refused;
use crate::usage::Sent;

/// The first level of `share.version` with dead-letter queues.
const SINCE: i16 = 2;

/// The user whose account has the dead letters. Its client ids are the groups.
const ACCOUNTED_USER: &str = "(dead letters)";
const GROUP_KEPT_CHARS: usize = 128;

const COPY_RECORD: &str = "errors.deadletterqueue.copy.record.enable";
const COPY_HEADERS: &str = "thalweg.deadletterqueue.copy.headers.enable";

/// A failure to write dead letters.
#[derive(Debug, thiserror::Error)]
enum Undelivered {
    #[error(transparent)]
    Refused(#[from] Refusal),
    #[error("the topic cannot be created: {}", .0.message)]
    NotCreated(Refused),
    #[error("{0}")]
    SpaceFull(String),
    #[error("{0}")]
    Failed(ErrorCode),
    #[error("the records cannot be read: {0}")]
    Unreadable(#[from] StorageError),
}

impl Core {
    /// The name of a share group's dead-letter queue, if it has one and the cluster supports the feature.
    pub(super) fn dead_letter_queue_of(&self, group: &str) -> Option<String> {
        let image = self.image();
        if image.feature(features::SHARE_VERSION) < SINCE {
            return None;
        }
        let name = image.group_configs.get(group)?.get(QUEUE_SETTING)?;
        Some(name.trim().to_owned()).filter(|name| !name.is_empty())
    }

    /// Queues dead letters for the undeliverable records in a range. Their archiving state must be durable.
    pub(super) fn bury(&self, hosted: &Rc<Hosted>, (first, last): (i64, i64)) {
        let given_up = hosted.with(|share| share.given_up_within(first, last)).unwrap_or_default();
        if hosted.give_up(given_up) {
            let (core, hosted) = (self.clone(), Rc::clone(hosted));
            thalweg_reactor::spawn(async move { core.write_letters(&hosted).await }).detach();
        }
    }

    async fn write_letters(&self, hosted: &Rc<Hosted>) {
        while let Some(given_up) = hosted.next_given_up() {
            let mut letters = Letters::new(self.source_of(hosted), given_up);
            while letters.next().is_some() {
                // The next leader continues the work, or this node after a restart.
                if self.shared.is_stopping() || hosted.with(|_| ()).is_err() {
                    return;
                }
                match self.deliver_some(hosted, &letters).await {
                    Ok(Round { written, rest, .. }) => {
                        self.shared.metrics.dead_letters.add(count(&written));
                        self.archive(hosted, &written);
                        letters = rest;
                    }
                    Err(Undelivered::Refused(Refusal::None)) => {
                        self.archive(hosted, &letters.rest());
                        break;
                    }
                    Err(why) => {
                        self.complain(&hosted.key.group, &why);
                        self.shared.metrics.dead_letters_failed.add(count(&letters.rest()));
                        sleep(DEAD_LETTERS_RETRY_INTERVAL).await;
                    }
                }
            }
        }
    }

    fn complain(&self, group: &str, why: &Undelivered) {
        let queue = self.dead_letter_queue_of(group).unwrap_or_default();
        if errors::is_news(&format!("{group} {queue} {why}"), Instant::now()) {
            tracing::warn!(group, queue, %why, "cannot write a share group's dead letters; their records wait");
        }
    }

    fn source_of(&self, hosted: &Hosted) -> LetterOrigin {
        let key = &hosted.key;
        let name = self.image().topic_by_id(key.topic).map(|topic| topic.name.to_string());
        LetterOrigin {
            topic: name.unwrap_or_else(|| topic_text(key.topic)),
            partition: key.partition,
            group: key.group.to_string(),
        }
    }

    async fn deliver_some(&self, hosted: &Rc<Hosted>, letters: &Letters) -> Result<Round, Undelivered> {
        let queue = self.dead_letter_queue(&hosted.key.group).await?;
        if let Some(why) = self.image().spaces.of(&queue.name).and_then(SpaceInfo::why_full) {
            return Err(Undelivered::SpaceFull(why));
        }
        let count = i32::try_from(queue.partitions.len()).unwrap_or(i32::MAX).max(1);
        let index = PartitionIndex(hosted.key.partition % count);
        let info = queue.partition(index).ok_or(Undelivered::Failed(ErrorCode::UnknownTopicOrPartition))?;
        // Check for a leader before taking memory.
        self.peers.leader_of(info).node.ok_or(Undelivered::Failed(ErrorCode::LeaderNotAvailable))?;
        let size_max_bytes = self.config().topic_config(&queue.configs).max_message_bytes;
        let copied = self.has_setting(&hosted.key.group, COPY_RECORD, "true").then_some(letters.next()).flatten();
        let read_bytes = copied.map_or(0, |_| DEAD_LETTERS_READ_BYTES.max(self.batch_size_max_bytes(hosted.group)));
        let written_bytes = if copied.is_some() { size_max_bytes } else { size_max_bytes.min(letters.size_bytes()) };
        let _memory = self.coordination.shares.letters_memory.take(read_bytes + written_bytes).await;
        let chunks = match copied {
            Some(next) => self.read_given_up(hosted, next).await?,
            None => None,
        };
        let round = match chunks {
            // Copies need their batches decompressed, which can take long and wait for memory.
            Some((chunks, until)) => {
                // The group may have had another isolation level when it got the records.
                let reads_uncommitted = !self.has_setting(&hosted.key.group, "share.isolation.level", "read_committed")
                    || self.has_uncommitted(hosted, letters, &chunks, until).await?;
                let _turn = self.budgets.recompressions.take(1).await;
                let letters = letters.clone();
                let now = self.wall_clock();
                let with_headers = self.has_setting(&hosted.key.group, COPY_HEADERS, "true");
                let build = move || {
                    letters.round(
                        Some(Copies { chunks: &chunks, until, with_headers, reads_uncommitted }),
                        size_max_bytes,
                        now,
                    )
                };
                unblock(build).await
            }
            None => letters.round(None, size_max_bytes, self.wall_clock()),
        };
        let round = round.map_err(|_| Undelivered::Failed(ErrorCode::MessageTooLarge))?;
        own::append(self, &queue, index, round.batch.clone()).await.map_err(Undelivered::Failed)?;

        let client_id = hosted.key.group.chars().take(GROUP_KEPT_CHARS).collect();
        let writer = Arc::new(ClientName { user: ACCOUNTED_USER.into(), client_id, address: None });
        let size_bytes = u32::try_from(round.batch.len()).unwrap_or(u32::MAX);
        self.clients.tallies.note_written(&writer, Sent { group: info.group, size_bytes, producer: ProducerId(-1) });
        Ok(round)
    }

    /// The dead-letter topic of a group. Creates it if it is missing and the settings allow that.
    async fn dead_letter_queue(&self, group: &str) -> Result<Arc<Topic>, Undelivered> {
        let (image, config) = (self.image(), self.config());
        let name = self.dead_letter_queue_of(group).unwrap_or_default();
        let topic = image.topic(&name);
        let rules = Rules {
            name: &name,
            prefix: &config.share.dead_letter_queue_prefix,
            may_create: config.share.creates_dead_letter_queues,
            topic: topic.map(|topic| config.topic_config(&topic.configs).takes_dead_letters),
        };
        match (rules.queue()?, topic) {
            (Queue::Exists, Some(topic)) => Ok(Arc::clone(topic)),
            _ => {
                creation::create_dead_letter_queue(self, &name).await.map_err(Undelivered::NotCreated)?;
                let made = self.image().topic(&name).map(Arc::clone);
                made.ok_or(Undelivered::Failed(ErrorCode::UnknownTopicOrPartition))
            }
        }
    }

    fn has_setting(&self, group: &str, key: &str, value: &str) -> bool {
        let image = self.image();
        let text = image.group_configs.get(group).and_then(|own| own.get(key));
        text.is_some_and(|text| text.trim().eq_ignore_ascii_case(value))
    }

    /// Reads batches from `next` on, and returns them with their end offset. `None` if the log has none any more.
    async fn read_given_up(&self, hosted: &Hosted, next: i64) -> Result<Option<(Vec<Bytes>, i64)>, Undelivered> {
        let bounds = self.with_partition(hosted.group, |partition| {
            (Rc::clone(&partition.log), partition.log_start_offset(), partition.high_watermark())
        });
        let (log, start, end) = bounds.ok_or(Undelivered::Failed(ErrorCode::NotLeaderOrFollower))?;
        let from = KafkaOffset(next).max(start);
        let read = thalweg_storage::log::read(&log, from, end, DEAD_LETTERS_READ_BYTES).await?;
        if read.out_of_range {
            return Err(Undelivered::Failed(ErrorCode::OffsetOutOfRange));
        }

        let last = read.batches.last().and_then(|chunk| batches(chunk).flatten().last());
        let until = last.map(|batch| batch.header.next_offset().0);
        Ok(until.map(|until| (read.batches, until)))
    }

    /// Whether a record that was given up lies in one of these batches, in a transaction that is open or aborted.
    async fn has_uncommitted(
        &self,
        hosted: &Hosted,
        letters: &Letters,
        chunks: &[Bytes],
        until: i64,
    ) -> Result<bool, Undelivered> {
        let given_up = letters.rest();
        let is_doubtful = |header: &BatchHeader| {
            let overlaps =
                |(first, last): &(i64, i64)| *first < header.next_offset().0 && *last >= header.base_offset.0;
            header.attributes.is_transactional() && given_up.iter().any(overlaps)
        };
        let headers = chunks.iter().flat_map(|chunk| batches(chunk).flatten()).map(|batch| batch.header);
        let doubtful: Vec<BatchHeader> = headers.filter(is_doubtful).collect();
        let Some(first) = doubtful.first() else { return Ok(false) };

        let log = self.with_partition(hosted.group, |partition| Rc::clone(&partition.log));
        let log = log.ok_or(Undelivered::Failed(ErrorCode::NotLeaderOrFollower))?;
        let stable = log.borrow().last_stable_offset();
        let aborted = thalweg_storage::log::aborted_transactions(&log, first.base_offset, KafkaOffset(until)).await?;
        Ok(doubtful.iter().any(|header| {
            let mut of_producer = aborted.iter().filter(|it| it.producer == header.producer_id);
            header.base_offset >= stable
                || of_producer.any(|it| (it.first_offset..it.last_offset).contains(&header.base_offset))
        }))
    }

    fn archive(&self, hosted: &Rc<Hosted>, pieces: &[(i64, i64)]) {
        if let Ok(Some(change)) = hosted.with(|share| share.archive(pieces)) {
            // There is no need to wait: if this write is lost, the next leader repeats the dead letters.
            drop(self.keep_share(hosted, change));
            hosted.wake();
        }
    }
}

/// The number of offsets in inclusive ranges.
fn count(pieces: &[(i64, i64)]) -> u64 {
    pieces.iter().map(|(first, last)| last.abs_diff(*first) + 1).sum()
}
