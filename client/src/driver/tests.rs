//! A connection against a scripted peer, for what no broker does on request.

#![expect(clippy::unwrap_used, reason = "tests")]

use std::time::Duration;

use thalweg_protocol::header::parse_head;
use thalweg_protocol::messages::api_versions_response::ApiVersion;
use thalweg_protocol::messages::{ApiKey, ApiVersionsResponse, HeartbeatRequest, HeartbeatResponse};
use thalweg_protocol::{Encodable, HeaderVersion, encode_response};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};
use tokio::task::JoinHandle;

use super::pipeline::IN_FLIGHT_MAX;
use super::{Connection, ResponseMemory};
use crate::security::Security;
use crate::{Connector, Error, Result};

const TIMEOUT: Duration = Duration::from_secs(60);

struct Peer(DuplexStream);

impl Peer {
    async fn open(timeout: Duration) -> (Self, Connection) {
        Self::open_within(timeout, None).await
    }

    async fn open_within(timeout: Duration, response_memory: Option<ResponseMemory>) -> (Self, Connection) {
        let (ours, theirs) = tokio::io::duplex(1 << 20);
        let mut peer = Self(theirs);
        let connector = Connector { response_memory, ..Connector::new("test", Security::default()) };
        let greeting = async {
            let heartbeat = ApiVersion::default().with_api_key(ApiKey::Heartbeat as i16).with_max_version(4);
            let request = peer.request().await;
            peer.respond(request, &ApiVersionsResponse::default().with_api_keys(vec![heartbeat])).await;
        };
        let (connection, ()) = tokio::join!(Connection::open(Box::new(ours), "peer:1", &connector, timeout), greeting);
        (peer, connection.unwrap())
    }

    /// The correlation id and version of the next request.
    async fn request(&mut self) -> (i32, i16) {
        let mut frame = vec![0; self.0.read_u32().await.unwrap() as usize];
        self.0.read_exact(&mut frame).await.unwrap();
        let head = parse_head(&mut frame.into()).unwrap();
        (head.correlation_id, head.api_version)
    }

    async fn respond(&mut self, (id, version): (i32, i16), response: &(impl Encodable + HeaderVersion)) {
        self.0.write_all(&encode_response(id, version, response).unwrap()).await.unwrap();
    }
}

/// Resolves to the response's error code.
fn heartbeat(connection: &Connection) -> JoinHandle<Result<i16>> {
    let connection = connection.clone();
    tokio::spawn(async move { Ok(connection.call(&HeartbeatRequest::default()).await?.error_code) })
}

#[tokio::test]
async fn requests_are_in_flight_together_and_a_cancelled_one_disturbs_no_other() {
    let (mut peer, connection) = Peer::open(TIMEOUT).await;
    let (mut calls, mut requests) = (Vec::new(), Vec::new());
    for _ in 0..IN_FLIGHT_MAX {
        calls.push(heartbeat(&connection));
        requests.push(tokio::time::timeout(TIMEOUT, peer.request()).await.unwrap());
    }
    calls.remove(0).abort();
    for (code, request) in (0..).zip(requests) {
        peer.respond(request, &HeartbeatResponse::default().with_error_code(code)).await;
    }
    for (code, call) in (1..).zip(calls) {
        assert_eq!(call.await.unwrap().unwrap(), code);
    }
}

#[tokio::test]
async fn a_broken_stream_fails_every_call_with_a_retriable_error() {
    let endings: [(&[u8], _); 4] = [
        (b"", "it closed the connection"),
        (b"\0\0\0\x10half", "it closed the connection"),
        (b"\x7f\xff\xff\xff", "not Kafka's protocol"),
        (b"\xff\xff\xff\xff", "not Kafka's protocol"),
    ];
    for (last, expected) in endings {
        let (mut peer, connection) = Peer::open(TIMEOUT).await;
        let calls = [heartbeat(&connection), heartbeat(&connection)];
        let _ = (peer.request().await, peer.request().await);
        peer.0.write_all(last).await.unwrap();
        drop(peer);
        for call in calls.into_iter().chain([heartbeat(&connection)]) {
            let error = call.await.unwrap().unwrap_err();
            assert!(error.is_retriable() && error.to_string().contains(expected), "{error}");
        }
        assert!(connection.is_closed());
    }
}

#[tokio::test]
async fn silence_is_a_timeout_but_not_during_a_throttle_time() {
    let (mut peer, connection) = Peer::open(Duration::from_secs(1)).await;
    let (first, second) = (heartbeat(&connection), heartbeat(&connection));
    let (request, _) = (peer.request().await, peer.request().await);
    peer.respond(request, &HeartbeatResponse::default().with_throttle_time_ms(1500)).await;
    first.await.unwrap().unwrap();
    assert!(matches!(second.await.unwrap(), Err(Error::NoResponse { .. })));
    assert_eq!(connection.throttled_for(), Duration::ZERO, "the throttle time ended before the timeout");
}

#[tokio::test]
async fn a_large_response_is_not_read_while_another_holds_the_budget() {
    let memory = ResponseMemory::new(150_000);
    let large = HeartbeatResponse::default().with_unknown_tagged_field(0, vec![0; 100_000].into());
    let call = async |timeout| {
        let (mut peer, connection) = Peer::open_within(timeout, Some(memory.clone())).await;
        let responding = async {
            let request = peer.request().await;
            peer.respond(request, &large).await;
        };
        let request = HeartbeatRequest::default();
        let (response, ()) = tokio::join!(connection.call(&request), responding);
        response
    };

    let held = call(TIMEOUT).await.unwrap();
    let error = call(Duration::from_secs(1)).await.unwrap_err();
    assert!(error.is_retriable() && error.to_string().contains("other large responses"), "{error}");

    drop(held);
    assert_eq!(call(TIMEOUT).await.unwrap(), large);
}
