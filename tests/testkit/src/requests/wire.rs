//! A connection of `thalweg-client` for tests: it sends requests in exact versions, or any bytes, and never retries.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use thalweg_client::frame::{PREFIX_BYTES, decode, encode};
use thalweg_client::security::Security;
use thalweg_client::{Connection, Connector};
use thalweg_protocol::messages::{ApiKey, RequestHeader};
use thalweg_protocol::{Encodable, Request, StrBytes};

/// Longer than anything but a lost answer takes, also on a loaded machine.
pub const PATIENCE: Duration = Duration::from_secs(60);
const ANSWER_SIZE_MAX_BYTES: usize = 16 << 20;
const CLIENT_ID: &str = "bad-input";
pub const CORRELATION: i32 = 0x0102_0304;

pub struct Client {
    connection: Connection,
    pub address: SocketAddr,
}

/// What came back.
#[derive(Debug)]
pub enum Reply {
    Answer(Bytes),
    Closed,
    /// Neither within the patience given.
    Silence,
}

impl Client {
    pub fn connect(bootstrap: &str) -> Self {
        Self::try_connect(bootstrap).unwrap()
    }

    /// For tests whose broker may be away.
    pub fn try_connect(bootstrap: &str) -> std::io::Result<Self> {
        let connector = Connector::new(CLIENT_ID, Security::default());
        let connection = connector.open(bootstrap, PATIENCE).map_err(std::io::Error::other)?;
        Ok(Self { address: connection.socket().local_addr()?, connection })
    }

    /// False when the other side closed before it took everything.
    pub fn send(&mut self, bytes: &[u8]) -> bool {
        self.connection.send_bytes(bytes).is_ok()
    }

    /// No more bytes will come from here.
    pub fn finish(&self) {
        self.connection.socket().shutdown(std::net::Shutdown::Write).unwrap();
    }

    pub fn reply(&mut self, patience: Duration) -> Reply {
        let reply = self.reply_of_any_size(patience);
        if let Reply::Answer(answer) = &reply {
            assert!(answer.len() <= ANSWER_SIZE_MAX_BYTES, "an answer of {} bytes", answer.len());
        }
        reply
    }

    pub fn reply_of_any_size(&mut self, patience: Duration) -> Reply {
        self.connection.set_read_timeout(patience).unwrap();
        // A timeout within a frame would lose its first bytes.
        let begun = self.connection.await_frame();
        self.connection.set_read_timeout(PATIENCE).unwrap();
        match begun.and_then(|()| self.connection.receive_frame()) {
            Ok(answer) => Reply::Answer(answer),
            Err(error) => match error.kind() {
                ErrorKind::WouldBlock | ErrorKind::TimedOut => Reply::Silence,
                ErrorKind::InvalidData => panic!("{error}"),
                _ => Reply::Closed,
            },
        }
    }

    /// Sends a request without waiting. Returns false if the connection is closed.
    pub fn request<R: Request>(&mut self, version: i16, request: &R) -> bool {
        self.send(&request_frame(version, request))
    }

    /// The response to the oldest request in flight.
    pub fn response<R: Request>(&mut self, version: i16, patience: Duration) -> Result<R::Response, Reply> {
        match self.reply(patience) {
            Reply::Answer(answer) => Ok(decode::<R>(answer, version, CORRELATION).unwrap()),
            other => Err(other),
        }
    }

    /// Sends a request and reads its answer; panics unless there is one.
    pub fn ask<R: Request>(&mut self, version: i16, request: &R) -> R::Response {
        self.try_ask(version, request)
            .unwrap_or_else(|other| panic!("no answer to API {} version {version}: {other:?}", R::KEY))
    }

    /// Sends a request and reads its answer, or what came instead of one.
    pub fn try_ask<R: Request>(&mut self, version: i16, request: &R) -> Result<R::Response, Reply> {
        self.ask_within(version, request, PATIENCE)
    }

    /// The same for who waits less long.
    pub fn ask_within<R: Request>(
        &mut self,
        version: i16,
        request: &R,
        patience: Duration,
    ) -> Result<R::Response, Reply> {
        if self.request(version, request) { self.response::<R>(version, patience) } else { Err(Reply::Closed) }
    }
}

/// A well-formed request with its size.
pub fn request_frame<R: Request>(version: i16, request: &R) -> Vec<u8> {
    encode(request, version, CORRELATION, &StrBytes::from_static_str(CLIENT_ID)).unwrap().into()
}

/// Puts the size in front.
pub fn frame(request: &[u8]) -> Vec<u8> {
    let mut framed = i32::try_from(request.len()).unwrap().to_be_bytes().to_vec();
    framed.extend_from_slice(request);
    framed
}

/// Header and body.
pub fn request_bytes<R: Request>(version: i16, request: &R) -> Vec<u8> {
    request_frame(version, request).split_off(PREFIX_BYTES)
}

/// A header for a body that the test builds itself.
pub fn header(key: ApiKey, version: i16) -> Vec<u8> {
    let mut bytes = BytesMut::new();
    let header = RequestHeader::default()
        .with_request_api_key(key as i16)
        .with_request_api_version(version)
        .with_correlation_id(CORRELATION)
        .with_client_id(Some(StrBytes::from_static_str(CLIENT_ID)));
    header.encode(&mut bytes, key.request_header_version(version)).unwrap();
    bytes.to_vec()
}
