//! The environment of the tables' tasks.

#![expect(async_fn_in_trait, reason = "the tasks run on one thread")]

use std::collections::BTreeSet;
use std::ops::Deref;
use std::rc::Rc;

use bytes::Bytes;
use thalweg_decoder::{Failure, Job, SchemaSource};
use thalweg_model::metadata::Table;
use thalweg_schema::wire::SchemaKey;
use thalweg_service::cluster::Cluster;
use thalweg_service::files::Files;
use uuid::Uuid;

use crate::Result;

/// Implemented by the service in `thalwegd`, and by the simulation. It derefs to the cluster.
pub trait Site: Clone + Deref<Target: Cluster> + 'static {
    fn files(&self, url: &str) -> Result<Rc<dyn Files>>;
    /// Asks the partition's leader, and outlasts an election.
    async fn fetch(&self, fetch: Fetch) -> Result<Page>;

    /// The number of jobs that can run at once, and the memory of each.
    fn decoders(&self) -> (usize, usize);
    async fn run<J: Job<Output: Send> + Send + 'static>(
        &self,
        job: J,
        bytes: Bytes,
        schemas: Vec<SchemaSource>,
    ) -> Result<J::Output, Failure>;

    /// Whether the registry has a subject for the topic's values.
    async fn has_subject(&self, topic: &str) -> Result<bool>;
    /// `None` if the registry lacks it.
    async fn schema(&self, topic: &str, key: SchemaKey) -> Result<Option<SchemaSource>>;
    /// Whether the console hides a field that the table has.
    fn has_masked_fields(&self, table: &Table) -> bool;
}

#[derive(Clone, Copy, Debug)]
pub struct Fetch {
    pub topic_id: Uuid,
    pub partition: i32,
    pub offset: i64,
    /// The page then ends at the last stable offset, and names its aborted batches.
    pub is_committed: bool,
    pub bytes_max: usize,
}

#[derive(Default, Debug)]
pub struct Page {
    /// If it lies after the offset that was asked for, the page is empty.
    pub log_start: i64,
    /// Whole batches, and perhaps the beginning of one more.
    pub records: Bytes,
    /// The base offsets of the aborted batches.
    pub aborted: BTreeSet<i64>,
    /// The first offset of the earliest aborted transaction that reaches into the page.
    pub first_aborted: Option<i64>,
}
