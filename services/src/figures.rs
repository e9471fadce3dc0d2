//! The figures that services give to the metrics of their node.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use thalweg_messages::link::Progress;
use thalweg_messages::remote::NodeStatus;

/// A counter or a gauge that another thread reads.
#[derive(Default)]
pub struct Figure(AtomicU64);

impl Figure {
    pub fn add(&self, amount: u64) {
        self.0.fetch_add(amount, Ordering::Relaxed);
    }

    pub fn set(&self, value: u64) {
        self.0.store(value, Ordering::Relaxed);
    }

    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

#[derive(Default)]
pub struct HttpRequests {
    fine: Figure,
    refused: Figure,
    failed: Figure,
}

impl HttpRequests {
    pub fn count(&self, status: u16) {
        match status {
            ..400 => self.fine.add(1),
            400..500 => self.refused.add(1),
            500.. => self.failed.add(1),
        }
    }

    pub fn by_class(&self) -> [(&'static str, u64); 3] {
        [("2xx", self.fine.get()), ("4xx", self.refused.get()), ("5xx", self.failed.get())]
    }
}

#[derive(Default)]
pub struct ProxyFigures {
    pub requests: HttpRequests,
    pub stored_records: Figure,
    pub failed_records: Figure,
    pub delivered_records: Figure,
    pub consumers: Figure,
    pub consumers_max: usize,
    pub unwritten_bytes: Figure,
    pub unread_bytes: Figure,
}

/// Counts include soft-deleted versions.
pub struct RegistryFigures {
    /// By the class of their status: 2xx, 4xx and 5xx.
    pub requests: [(&'static str, u64); 3],
    /// Reads that were answered although the end of the topic was not reached.
    pub stale_reads: u64,
    pub subjects: usize,
    pub versions: usize,
    pub schemas: usize,
    pub memory_bytes: usize,
    pub memory_bytes_max: usize,
    pub skipped_records: u64,
    /// Another registry writes to the topic.
    pub has_rival: bool,
    pub refused_batches: u64,
}

/// This node's part of a link, for metrics.
#[derive(Clone)]
pub struct LinkFigures {
    pub link: String,
    /// The link has mirrors that it copies.
    pub is_copying: bool,
    pub is_leading: bool,
    pub received_bytes: u64,
    pub progress: Progress,
}

/// This node's part of the remote store, for metrics.
#[derive(Clone, Default)]
pub struct StoreFigures {
    pub status: NodeStatus,
    /// Only the controller's leader has it.
    pub unsaved_for: Option<Duration>,
    /// By [`Operation`].
    pub counters: [Counters; 4],
    pub upload_memory_bytes: usize,
    pub read_memory_bytes: usize,
    pub gauges: StoreGauges,
}

/// The findings of this node's audits and collections.
#[derive(Clone, Copy, Default)]
pub struct StoreGauges {
    /// The objects that nothing names, and that no deletion has released.
    pub unnamed_objects: u64,
    pub unnamed_bytes: u64,
    /// Counts each finished audit of a partition.
    pub audited_partitions: u64,
    /// The segments that can be neither read nor uploaded again.
    pub unreadable_segments: u64,
    /// Those that were uploaded again since the node's start.
    pub mended_segments: u64,
}

/// A kind of request to the remote store.
#[derive(Clone, Copy)]
pub enum Operation {
    Put,
    Get,
    List,
    Delete,
}

impl Operation {
    pub const ALL: [Self; 4] = [Self::Put, Self::Get, Self::List, Self::Delete];

    pub const fn name(self) -> &'static str {
        match self {
            Self::Put => "put",
            Self::Get => "get",
            Self::List => "list",
            Self::Delete => "delete",
        }
    }
}

/// The totals of one operation.
#[derive(Clone, Copy, Default)]
pub struct Counters {
    pub requests: u64,
    pub failures: u64,
    pub bytes: u64,
    pub time: Duration,
}
