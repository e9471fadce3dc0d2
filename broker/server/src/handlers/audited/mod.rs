//! The events of the audited APIs, derived from each request and its response.
//!
//! Error messages are never recorded, because they can quote a secret from the request.

mod cluster;
mod commits;
mod configs;
mod groups;
mod rewinds;
mod security;
mod topics;

use std::collections::HashMap;
use std::hash::Hash;

use thalweg_protocol::Request;
use thalweg_protocol::error::ErrorCode;
use thalweg_replica::collections::Grouped;
use uuid::Uuid;

pub(crate) use self::cluster::admin_entry;
pub(crate) use self::configs::quota_entry;
pub(crate) use self::groups::running_reset_entries;
pub(crate) use self::rewinds::{Committer, audit_replaced};
use crate::audit::Entry;
use crate::request::{Context, View};

/// Keeps a line's list of partitions below the limit on text.
const PARTITIONS_PER_EVENT_MAX: usize = 32;

/// A request that can change the cluster.
pub(crate) trait Audited: Request<Response: Send + 'static> + Clone + Send + 'static {
    /// False for a dry run, and for the routine use of an API that also serves administrators.
    fn is_audited(&self) -> bool {
        true
    }

    /// Records one event for each resource.
    fn audit(&self, response: &Self::Response, view: &View);
}

/// Runs a handler and records its outcome, even if the client disconnects first.
pub(crate) async fn handle<R: Audited, F>(context: Context, request: R, handler: fn(Context, R) -> F) -> R::Response
where
    F: Future<Output = R::Response> + 'static,
{
    if !(request.is_audited() && context.core.shared.config.audit.is_enabled()) {
        return handler(context, request).await;
    }
    let audited = |context: Context| async move {
        let (copy, request) = context.compute(0, move |_| (request.clone(), request)).await;
        let response = handler(context.clone(), request).await;
        let recording = move |view: &View| {
            copy.audit(&response, view);
            response
        };
        context.compute(0, recording).await
    };
    context.run_to_end(audited).await
}

/// The error codes of a response by resource.
struct Codes<K> {
    top_level: i16,
    codes: HashMap<K, i16>,
}

impl<K: Hash + Eq> Codes<K> {
    fn new(top_level: i16, results: impl Iterator<Item = (K, i16)>) -> Self {
        let mut codes = Self { top_level, codes: HashMap::new() };
        codes.extend(results);
        codes
    }

    fn extend(&mut self, results: impl Iterator<Item = (K, i16)>) {
        for (key, code) in results {
            // A failed duplicate in the request must not hide a success.
            let known = self.codes.entry(key).or_insert(code);
            if code == ErrorCode::None.code() {
                *known = code;
            }
        }
    }

    fn of(&self, key: K) -> i16 {
        if self.top_level != ErrorCode::None.code() {
            return self.top_level;
        }
        self.codes.get(&key).copied().unwrap_or(ErrorCode::UnknownServerError.code())
    }
}

/// The error codes of a response by topic and partition. A topic's name can be long, so it is hashed once.
struct PartitionCodes<T> {
    /// A number for each topic.
    topics: HashMap<T, usize>,
    /// By the topic's number and the partition.
    codes: Codes<(Option<usize>, i32)>,
}

impl<T: Hash + Eq> PartitionCodes<T> {
    fn new<P: Iterator<Item = (i32, i16)>>(top_level: i16, results: impl Iterator<Item = (T, P)>) -> Self {
        let mut topics = HashMap::new();
        let mut codes = Codes::new(top_level, std::iter::empty());
        for (topic, partitions) in results {
            let next = topics.len();
            let number = *topics.entry(topic).or_insert(next);
            codes.extend(partitions.map(|(index, code)| ((Some(number), index), code)));
        }
        Self { topics, codes }
    }

    /// The code of each of a topic's partitions.
    fn of_topic(&self, topic: T) -> impl Fn(i32) -> i16 {
        let number = self.topics.get(&topic).copied();
        move |index| self.codes.of((number, index))
    }
}

/// Records a topic's partitions, given as error code and description, with one event for each code.
fn audit_partitions(view: &View, entry: &Entry, name: &str, partitions: impl Iterator<Item = (i16, String)>) {
    let mut by_code: Grouped<i16, String> = Grouped::default();
    for (code, partition) in partitions {
        by_code.push(code, partition);
    }
    for (code, partitions) in by_code {
        for some in partitions.chunks(PARTITIONS_PER_EVENT_MAX) {
            view.audit(entry.clone().code(code).with(name, some.join(",")));
        }
    }
}

/// The name of a topic, or its id if it is unknown.
fn topic_name(view: &View, id: Uuid) -> String {
    view.image
        .topic_by_id(id)
        .map_or_else(|| thalweg_protocol::uuid_text(id.as_bytes()), |topic| topic.name.to_string())
}

#[cfg(test)]
mod tests {
    use thalweg_protocol::messages::ApiKey;

    use crate::dispatch::APIS;

    /// These handlers record their events themselves, because the response does not show them.
    const AUDITED_BY_HANDLER: &[ApiKey] = &[
        ApiKey::Metadata,
        ApiKey::SaslHandshake,
        ApiKey::InitProducerId,
        ApiKey::SaslAuthenticate,
        ApiKey::RenewDelegationToken,
        ApiKey::ExpireDelegationToken,
        ApiKey::AlterClientQuotas,
        ApiKey::StreamsGroupHeartbeat,
    ];

    fn is_listed(key: ApiKey, heading: &str) -> bool {
        let page = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/security/audit.md"));
        let page = page.expect("the page exists");
        let mut sections = page.split("\n## ");
        let section = sections.find(|section| section.starts_with(heading)).unwrap_or_default();
        section.split(|letter: char| !letter.is_alphabetic()).any(|word| word == format!("{key:?}"))
    }

    #[test]
    fn every_api_is_classified_as_audited_or_not() {
        for api in APIS {
            let is_audited = api.is_audited || AUDITED_BY_HANDLER.contains(&api.key);
            assert_eq!(
                (is_listed(api.key, "Actions"), is_listed(api.key, "APIs without events")),
                (is_audited, !is_audited),
                "{:?} needs `audited_api!` and an action in docs/security/audit.md, or a place in \
                 \"APIs without events\"",
                api.key
            );
        }
    }
}
