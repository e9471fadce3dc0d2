//! Finds the coordinator of a group or a transactional id, and follows it when it moves.

use std::thread;
use std::time::{Duration, Instant};

use thalweg_protocol::messages::FindCoordinatorRequest;
use thalweg_protocol::{ErrorCode, Request};

use crate::{Cluster, Connection, Error, Result, check, metadata, text};

/// From this version on, a request has a list of keys (KIP-699).
const VERSION_WITH_KEYS: i16 = 4;
const BACKOFF: Duration = Duration::from_millis(50);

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

/// Sends one FindCoordinator request.
pub fn find(connection: &mut Connection, key: Key<'_>) -> Result<Coordinator> {
    // The numbers are Kafka's `FindCoordinatorRequest.CoordinatorType`.
    let (key_type, kind, key) = match key {
        Key::Group(group) => (0, "group", group),
        Key::Transaction(id) => (1, "transactional id", id),
    };
    let request = FindCoordinatorRequest::default().with_key_type(key_type);
    let (code, node, host, port) = if connection.version::<FindCoordinatorRequest>()? < VERSION_WITH_KEYS {
        let found = connection.call(&request.with_key(text(key)))?;
        (found.error_code, found.node_id, found.host, found.port)
    } else {
        let found = connection.call(&request.with_coordinator_keys(vec![text(key)]))?.coordinators.pop();
        let found = found.ok_or_else(|| Error::decode(FindCoordinatorRequest::KEY, "it names no coordinator"))?;
        (found.error_code, found.node_id, found.host, found.port)
    };
    check(&format!("cannot find the coordinator of {kind} `{key}`"), code)?;
    Ok(Coordinator { node: node.0, address: metadata::join(&host, port) })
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

impl Cluster {
    /// Calls the coordinator of `key`. `code_of` extracts the response's error code for that key.
    pub fn call_coordinator<Q: Request>(
        &mut self,
        key: Key<'_>,
        request: &Q,
        code_of: impl Fn(&Q::Response) -> i16,
    ) -> Result<Q::Response> {
        let (_, response) = retry_while_moving(self.timeout(), || {
            let coordinator = find(self.any()?, key)?;
            let response = self.node(coordinator.node)?.call(request)?;
            Ok((code_of(&response), response))
        })?;
        Ok(response)
    }
}
