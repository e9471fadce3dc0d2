//! The broker's calls to its services. A service sets its hook when it starts, before the cores do.

use std::rc::Rc;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::future::LocalBoxFuture;
use thalweg_messages::link::{LinkReply, LinkRequest};
use thalweg_messages::relay::{Relay, Relayed};
use thalweg_messages::remote::{StoreReply, StoreRequest};
use thalweg_messages::spared::SparedItem;
use thalweg_model::config::SchemaRules;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::records::ProduceRejection;
use thalweg_storage::log::RemoteReader;

use crate::figures::{LinkFigures, ProxyFigures, RegistryFigures, StoreFigures};
use crate::schemas::Schemas;

#[derive(Default)]
pub struct Hooks {
    pub registry: OnceLock<Box<dyn RegistryHook>>,
    pub links: OnceLock<Box<dyn LinksHook>>,
    /// Empty if the node has no remote store.
    pub store: OnceLock<Box<dyn StoreHook>>,
    /// Empty if the node has no HTTP proxy.
    pub proxy: OnceLock<Box<dyn ProxyHook>>,
}

pub trait RegistryHook: Schemas {
    /// Whether a batch has valid ids by what the node has in memory, and needs no other check. A core can call it.
    fn accepts(&self, topic: &str, rules: SchemaRules, records: &[u8]) -> bool;
    /// Decides on the registry's threads and decoders. `bytes_max` limits the decompressed batch.
    fn validate(&self, batch: Batch, bytes_max: usize) -> LocalBoxFuture<'static, Result<(), InvalidBatch>>;
    /// The live versions whose records lie before an offset of `_schemas`. `None` if the node cannot read the topic.
    fn versions_before(&self, end_offset: i64) -> LocalBoxFuture<'static, Option<Vec<SparedItem>>>;
    fn figures(&self) -> RegistryFigures;
}

pub trait LinksHook: Send + Sync {
    /// The caller has checked the user's rights.
    fn ask(&self, request: LinkRequest) -> LocalBoxFuture<'_, Result<LinkReply, Refused>>;
    /// Tells that the node has another image.
    fn note_image(&self);
    fn figures(&self) -> Vec<LinkFigures>;
}

pub trait StoreHook: Send + Sync {
    /// The caller has checked the user's rights.
    fn ask(&self, request: StoreRequest) -> LocalBoxFuture<'_, Result<StoreReply, Refused>>;
    /// The reader for one core's logs.
    fn reader(&self) -> Rc<dyn RemoteReader>;
    fn figures(&self) -> StoreFigures;
}

pub trait ProxyHook: Send + Sync {
    /// The caller has checked that another node's service asks.
    fn ask(&self, relay: Relay) -> LocalBoxFuture<'_, Relayed>;
    /// Commits for the consumer instances, and ends them. Each core waits for it before it gives up its leaderships.
    fn stop(&self) -> LocalBoxFuture<'_, ()>;
    fn figures(&self) -> &ProxyFigures;
}

/// The refusal of an operator's request.
pub struct Refused {
    pub code: ErrorCode,
    pub message: String,
}

/// One partition's records in a Produce request.
#[derive(Clone)]
pub struct Batch {
    pub topic: Arc<str>,
    pub rules: SchemaRules,
    pub records: Bytes,
}

/// A batch that has failed its validation, or that could not be checked.
pub struct InvalidBatch {
    /// For the producer. Its messages can quote a record.
    pub rejection: ProduceRejection,
    /// For logs and accounts. It names the field, and quotes no value.
    pub reason: String,
}

impl From<ProduceRejection> for InvalidBatch {
    /// For a rejection that concerns the batch as a whole.
    fn from(rejection: ProduceRejection) -> Self {
        Self { reason: rejection.message.clone(), rejection }
    }
}

/// The time that a core may spend on a request's batches whose decompressed size it cannot foresee.
#[derive(Clone, Copy, Debug)]
pub struct GlanceTime {
    end: Instant,
}

impl GlanceTime {
    pub fn begin() -> Self {
        Self { end: Instant::now() + Duration::from_millis(10) }
    }

    pub fn is_over(self) -> bool {
        Instant::now() >= self.end
    }
}
