//! The environment of the remote store's tasks.

#![expect(async_fn_in_trait, reason = "the tasks run on one thread")]

use std::ops::{Deref, Range};
use std::sync::Arc;

use bytes::Bytes;
use thalweg_protocol::remote::{NodeRequest, StoreReply};
use thalweg_raft_types::{GroupId, Term};
use thalweg_replica::orders::remote::{Done, Inventory, Order, Standing};
use thalweg_service::cluster::Cluster;
use thalweg_storage::object::Keys;

use crate::{Parts, Result};

/// Implemented by the service in `thalwegd`, and by the simulation. It derefs to the cluster.
pub trait Site: Clone + Deref<Target: Cluster> + 'static {
    type Store: Store;

    fn store(&self) -> &Self::Store;
    fn keys(&self) -> Arc<Keys>;
    /// The partitions that this node leads, among those that [`may_be_uploaded`].
    async fn scan(&self) -> Result<Vec<Standing>>;
    async fn inventory(&self) -> Result<Inventory>;
    /// Fails with [`crate::Error::Moved`] unless this node leads the partition in this term.
    async fn ask_leader(&self, group: GroupId, term: Term, order: Order) -> Result<Done>;
    /// Passes a request to [`crate::Node::answer`] on another node.
    async fn ask_peer(&self, node: i32, request: NodeRequest) -> Result<StoreReply>;
}

/// An object store. A write that has returned is seen by later reads and listings. No order of a listing and no
/// conditional write is needed.
pub trait Store {
    async fn put(&self, path: &str, pieces: Vec<Bytes>) -> Result<()>;
    /// Fails with [`crate::Error::Missing`] if there is no such object.
    async fn get(&self, path: &str, range: Option<Range<u64>>) -> Result<Bytes>;
    /// Fills the parts with one request.
    async fn get_parts(&self, path: &str, mut parts: Parts) -> Result<Parts> {
        parts.fill(&self.get(path, Some(parts.range())).await?);
        Ok(parts)
    }
    async fn list(&self, folder: &str) -> Result<Listing>;
    /// A missing object is no error.
    async fn delete(&self, paths: Vec<String>) -> Result<()>;
}

/// The names directly within a folder.
#[derive(Default)]
pub struct Listing {
    pub objects: Vec<String>,
    pub folders: Vec<String>,
}
