//! OpenTelemetry traces of sampled requests. Without `thalweg.traces.endpoint` a core has no [`Tracer`].
//!
//! A core queues a finished request for the exporter's thread, and drops it if the queue is full.

mod collector;
mod exporter;
mod otlp;

use std::cell::Cell;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::mpsc::SyncSender;
use std::time::SystemTime;

use thalweg_model::counters::Counter;
use thalweg_model::metadata::ClusterImage;
use thalweg_protocol::messages::ApiKey;
use thalweg_protocol::{ErrorCode, PartitionIndex};
use uuid::Uuid;

pub(crate) use self::exporter::start_exporter;
use crate::metrics::Stages;
use crate::timeline::{Finished, Parent};

/// Longer client ids are cut, which bounds the queue's memory.
const CLIENT_ID_LENGTH_MAX: usize = 255;

/// One request in one trace.
struct Traced {
    /// `None` starts a trace.
    parent: Option<Parent>,
    ended: SystemTime,
    stages: Stages,
    api: ApiKey,
    version: i16,
    error: ErrorCode,
    address: SocketAddr,
    client_id: String,
    partition: Option<(Arc<str>, PartitionIndex)>,
}

/// The exporter's queue.
#[derive(Clone)]
pub(crate) struct Exporter {
    queue: SyncSender<Traced>,
    dropped: Arc<Counter>,
}

/// One core's sampler.
pub(crate) struct Tracer {
    exporter: Exporter,
    /// The state of an xorshift generator. Every n-th request could always be of the same API.
    random: Cell<u64>,
}

impl Tracer {
    pub(crate) fn new(exporter: Exporter) -> Self {
        Self { exporter, random: Cell::new(Uuid::new_v4().as_u64_pair().1) }
    }

    /// Exports the request once for each parent. Without a parent, the sampler decides.
    pub(crate) fn offer(&self, image: &ClusterImage, request: &Finished<'_>, sample_ratio: f64) {
        request.parents.iter().for_each(|parent| self.export(image, request, Some(*parent)));
        if request.parents.is_empty() && self.draw() < sample_ratio {
            self.export(image, request, None);
        }
    }

    /// A number from 0 up to 1.
    fn draw(&self) -> f64 {
        let mut bits = self.random.get();
        bits ^= bits << 13;
        bits ^= bits >> 7;
        bits ^= bits << 17;
        self.random.set(bits);
        (bits >> 11) as f64 / (1_u64 << 53) as f64
    }

    fn export(&self, image: &ClusterImage, request: &Finished<'_>, parent: Option<Parent>) {
        let Finished { head, client, stages, error, partition, .. } = *request;
        let traced = Traced {
            parent,
            ended: SystemTime::now(),
            stages,
            api: head.api,
            version: head.version,
            error,
            address: client.address,
            client_id: head.client_id.as_deref().unwrap_or_default().chars().take(CLIENT_ID_LENGTH_MAX).collect(),
            partition: partition.and_then(|group| image.groups.get(&group).cloned()),
        };
        if self.exporter.queue.try_send(traced).is_err() {
            self.exporter.dropped.add(1);
        }
    }
}
