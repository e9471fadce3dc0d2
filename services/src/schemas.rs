//! The node's schema registry, for other services. It works without the registry's listener.

use thalweg_client::driver::BoxFuture;
use thalweg_decoder::SchemaSource;
use thalweg_schema::wire::SchemaKey;

use crate::Caller;

/// The caller's rights and the audit log apply as over HTTP. The futures need no runtime.
pub trait Schemas: Send + Sync {
    /// A request of the REST API. `target` is the percent-encoded path with its query. Returns the response's body.
    fn request(&self, caller: Caller, method: &str, target: &str, body: Vec<u8>) -> Answer<Vec<u8>>;

    /// `subject` picks the context in which an id counts.
    fn schema(&self, caller: Caller, key: SchemaKey, subject: &str) -> Answer<SchemaSource>;

    /// The schema of a value in `topic`. The caller needs no right on that topic's own subjects.
    fn schema_in_topic(&self, caller: Caller, key: SchemaKey, topic: &str) -> Answer<SchemaSource>;
}

pub type Answer<T> = BoxFuture<'static, Result<T, Refusal>>;

#[derive(Clone, Debug)]
pub struct Refusal {
    /// HTTP's status.
    pub status: u16,
    pub message: String,
}
