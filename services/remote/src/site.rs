//! The environment of the remote store's tasks.

#![expect(async_fn_in_trait, reason = "the tasks run on one thread")]

use std::ops::{Deref, Range};
use std::sync::Arc;

use bytes::Bytes;
use thalweg_messages::remote::{NodeRequest, StoreReply};
use thalweg_protocol::TimestampMs;
use thalweg_raft_types::{GroupId, Term};
use thalweg_replica::orders::remote::{Done, Inventory, Order, Standing};
use thalweg_service::cluster::Cluster;
use thalweg_storage::object::Keys;

use crate::{Parts, Progress, Result};

/// Implemented by the service in `thalwegd`, and by the simulation. It derefs to the cluster.
pub trait Site: Clone + Deref<Target: Cluster> + 'static {
    type Store: Store;

    fn store(&self) -> &Self::Store;
    fn keys(&self) -> Arc<Keys>;
    /// The partitions that this node leads, among those that [`may_be_uploaded`]: of one topic, or of all.
    async fn scan(&self, topic: Option<&str>) -> Result<Vec<Standing>>;
    async fn inventory(&self) -> Result<Inventory>;
    /// Fails with [`crate::Error::Moved`] unless this node leads the partition in this term.
    async fn ask_leader(&self, group: GroupId, term: Term, order: Order) -> Result<Done>;
    /// Passes a request to [`crate::Node::answer`] on another node.
    async fn ask_peer(&self, node: i32, request: NodeRequest) -> Result<StoreReply>;
}

/// An object store. A write that has returned is seen by later reads and listings. No order of a listing and no
/// conditional write is needed.
///
/// A request is dropped once it has reported no [`Progress`] for `thalweg.remote.timeout.ms`.
pub trait Store {
    async fn put(&self, path: &str, pieces: Vec<Bytes>, progress: &Progress) -> Result<()>;
    /// Fails with [`crate::Error::Missing`] if there is no such object.
    async fn get(&self, path: &str, range: Option<Range<u64>>, progress: &Progress) -> Result<Bytes>;
    /// Fills the parts with one request.
    async fn get_parts(&self, path: &str, mut parts: Parts, progress: &Progress) -> Result<Parts> {
        parts.fill(&self.get(path, Some(parts.range()), progress).await?);
        Ok(parts)
    }
    /// Fails as [`Self::get`] does.
    async fn head(&self, path: &str) -> Result<Stored>;
    /// One page. The pages together show every object that exists from the first request to the last.
    async fn list(&self, folder: &str, from: Option<PageToken>) -> Result<Listing>;
    /// A missing object is no error.
    async fn delete(&self, paths: Vec<String>, progress: &Progress) -> Result<()>;
    /// Whether the path is read from `thalweg.remote.source.url`.
    async fn is_in_source(&self, _path: &str) -> Result<bool> {
        Ok(false)
    }
}

/// Names directly within a folder.
#[derive(Default)]
pub struct Listing {
    pub objects: Vec<Stored>,
    pub folders: Vec<String>,
    /// `None` on the last page. An earlier page may be empty.
    pub next: Option<PageToken>,
}

/// An object, as the store describes it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Stored {
    /// The last part of its path.
    pub name: String,
    pub size_bytes: u64,
    /// By the store's clock.
    pub modified: TimestampMs,
}

/// The place at which a listing continues. Only the store can read it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PageToken(pub String);
