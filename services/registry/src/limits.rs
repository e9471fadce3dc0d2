//! The registry's limits and waits. `docs/applications/schemas.md` states those that users meet.

use std::time::Duration;

pub(crate) const SUBJECT_BYTES_MAX: usize = 1024;
/// A schema's text, with its references, metadata and rules.
pub(crate) const SCHEMA_BYTES_MAX: usize = 4 << 20;
/// The contexts that have ever had a schema. One record keeps the highest id of each.
pub(crate) const CONTEXTS_MAX: usize = 10_000;
pub(crate) const REFERENCES_MAX: usize = 1000;
/// The schemas that one schema refers to, directly or through others.
pub(crate) const IMPORTS_MAX: usize = 2000;
pub(crate) const IMPORTS_BYTES_MAX: usize = 16 << 20;
pub(crate) const VERSIONS_MAX: usize = 100_000;
/// The text that one request compares a schema with.
pub(crate) const COMPARED_BYTES_MAX: usize = 256 << 20;
/// The entries of a request to a batch endpoint.
pub(crate) const BATCH_ENTRIES_MAX: usize = 1000;
/// Confluent's limit on lists of schemas and associations.
pub(crate) const PAGE_ENTRIES_MAX: usize = 1000;
/// A decoder's job ends after this much text of schemas, or this many bytes of payloads.
pub(crate) const JOB_BYTES_MAX: usize = 1 << 20;
/// A refusal names this many records of a batch, or reserved fields of a schema.
pub(crate) const REASONS_MAX: usize = 100;
/// The reason for one refused payload.
pub(crate) const REASON_BYTES_MAX: usize = 1024;
/// The record names that validation keeps for all schemas. It asks a decoder for further ones in each batch.
pub(crate) const RECORD_NAMES_BYTES_MAX: usize = 32 << 20;

pub(crate) const BODY_BYTES_MAX: usize = 2 * SCHEMA_BYTES_MAX;
/// The values in a request or a record. Metadata and rules within [`SCHEMA_BYTES_MAX`] have at most 140 000.
pub(crate) const JSON_VALUES_MAX: usize = 200_000;
/// The records of one request, and the memory of its schemas. A small request can inherit megabytes, or delete many versions.
pub(crate) const CHANGE_BYTES_MAX: usize = 32 << 20;
/// The associations in the response of a batch endpoint.
pub(crate) const BATCH_RESULTS_MAX: usize = 100_000;
/// An error's message. It can quote a request or a stored schema, once for each entry of a batch.
pub(crate) const MESSAGE_BYTES_MAX: usize = 16 << 10;
/// All requests' bodies in memory.
pub(crate) const BODIES_BYTES_MAX: usize = 64 << 20;
pub(crate) const RESPONSE_BYTES_MAX: usize = 64 << 20;
/// All responses in memory.
pub(crate) const RESPONSES_BYTES_MAX: usize = 128 << 20;

/// A read that looks at more versions starts again on a worker.
pub(crate) const INLINE_VISITS_MAX: usize = 500;
/// The threads that decide long requests, and wait for decoders.
pub(crate) const WORKERS: usize = 2;

/// A request to a broker.
pub(crate) const CALL_TIMEOUT: Duration = Duration::from_secs(3);
pub(crate) const RETRY_BACKOFF: Duration = Duration::from_millis(50);
/// A read waits this long for the end of the topic, and then answers from what the node has.
pub(crate) const READ_TIMEOUT: Duration = Duration::from_secs(5);
/// The same for a schema by id, if the node has it.
pub(crate) const HIT_TIMEOUT: Duration = Duration::from_millis(250);
pub(crate) const WRITE_TIMEOUT: Duration = Duration::from_secs(20);
/// A node serves schemas by id for this long after it was up to date. A delete waits as long before it responds.
pub(crate) const LEASE: Duration = Duration::from_millis(20);
