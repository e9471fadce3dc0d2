//! Finds the coordinator of a group or a transactional id, and follows it when it moves.

use std::collections::HashMap;
use std::thread;
use std::time::{Duration, Instant};

use thalweg_protocol::messages::{FindCoordinatorRequest, FindCoordinatorResponse};
use thalweg_protocol::{ErrorCode, Request as _};

use crate::{Brokers, Connection, Error, Result, To, check, metadata, text};

/// From this version on, a request has a list of keys (KIP-699).
const VERSION_WITH_KEYS: i16 = 4;
/// With keys of 32 KiB, a broker with the least memory still accepts such a request.
pub const KEYS_PER_REQUEST_MAX: usize = 250;
/// The pause before a moving coordinator is looked for again.
pub const BACKOFF: Duration = Duration::from_millis(50);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Key<'a> {
    Group(&'a str),
    Transaction(&'a str),
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Coordinator {
    pub node: i32,
    pub address: String,
}

impl<'a> Key<'a> {
    const fn name(self) -> &'a str {
        match self {
            Self::Group(name) | Self::Transaction(name) => name,
        }
    }

    pub(crate) fn request(self, version: i16) -> FindCoordinatorRequest {
        // The numbers are Kafka's `FindCoordinatorRequest.CoordinatorType`.
        let (key_type, key) = match self {
            Self::Group(group) => (0, text(group)),
            Self::Transaction(id) => (1, text(id)),
        };
        let request = FindCoordinatorRequest::default().with_key_type(key_type);
        if version < VERSION_WITH_KEYS { request.with_key(key) } else { request.with_coordinator_keys(vec![key]) }
    }

    pub(crate) fn coordinator(self, mut response: FindCoordinatorResponse, version: i16) -> Result<Coordinator> {
        let (code, node, host, port) = if version < VERSION_WITH_KEYS {
            (response.error_code, response.node_id, response.host, response.port)
        } else {
            let found = response.coordinators.pop();
            let found = found.ok_or_else(|| Error::decode(FindCoordinatorRequest::KEY, "it names no coordinator"))?;
            (found.error_code, found.node_id, found.host, found.port)
        };
        let (kind, key) = match self {
            Self::Group(group) => ("group", group),
            Self::Transaction(id) => ("transactional id", id),
        };
        check(&format!("cannot find the coordinator of {kind} `{key}`"), code)?;
        Ok(Coordinator { node: node.0, address: metadata::join(&host, port) })
    }
}

/// Sends one FindCoordinator request.
pub fn find(connection: &mut Connection, key: Key<'_>) -> Result<Coordinator> {
    let version = connection.version::<FindCoordinatorRequest>()?;
    key.coordinator(connection.call_in(&key.request(version), version)?, version)
}

/// Finds the coordinator of each key. All keys must be of one kind.
pub async fn find_all(brokers: &mut impl Brokers, keys: &[Key<'_>]) -> Result<Vec<Result<Coordinator>>> {
    let version = brokers.version::<FindCoordinatorRequest>(To::Any).await?;
    let requests = requests_for(keys, version);
    let responses = brokers.call_all(To::Any, &requests).await?;
    if version < VERSION_WITH_KEYS {
        return Ok(keys.iter().zip(responses).map(|(key, response)| key.coordinator(response, version)).collect());
    }

    let named = responses.iter().flat_map(|response| &response.coordinators);
    let by_key: HashMap<_, _> = named.map(|coordinator| (coordinator.key.as_str(), coordinator)).collect();
    let coordinators = keys.iter().map(|key| {
        let own = Vec::from_iter(by_key.get(key.name()).copied().cloned());
        key.coordinator(FindCoordinatorResponse::default().with_coordinators(own), version)
    });
    Ok(coordinators.collect())
}

fn requests_for(keys: &[Key<'_>], version: i16) -> Vec<FindCoordinatorRequest> {
    if version < VERSION_WITH_KEYS {
        return keys.iter().map(|key| key.request(version)).collect();
    }
    let requests = keys.chunks(KEYS_PER_REQUEST_MAX).filter_map(|some| {
        let names = some.iter().map(|key| text(key.name()));
        Some(some.first()?.request(version).with_coordinator_keys(names.collect()))
    });
    requests.collect()
}

/// Whether the error code means that the coordinator is loading or moving.
pub fn is_moving(code: i16) -> bool {
    matches!(
        ErrorCode::from_code(code),
        Some(ErrorCode::CoordinatorLoadInProgress | ErrorCode::CoordinatorNotAvailable | ErrorCode::NotCoordinator)
    )
}

/// Repeats `attempt` while its error code [`is_moving`]. After `timeout`, the last outcome is returned.
pub fn retry_while_moving<T>(timeout: Duration, mut attempt: impl FnMut() -> Result<(i16, T)>) -> Result<(i16, T)> {
    let deadline = Instant::now() + timeout;
    loop {
        match attempt() {
            Ok((code, _)) | Err(Error::Refused { code, .. }) if is_moving(code) && Instant::now() < deadline => {
                thread::sleep(BACKOFF)
            }
            outcome => return outcome,
        }
    }
}
