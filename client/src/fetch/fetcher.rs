//! A connection for Fetch requests, one at a time, with one buffer for all responses.

use std::io::{self, ErrorKind, Read as _};
use std::os::fd::{AsFd, BorrowedFd};
use std::time::Duration;

use thalweg_protocol::messages::FetchRequest;
use thalweg_protocol::{FetchView, Request as _};

use super::{FetchLimits, response_size_max_bytes};
use crate::frame::{self, PREFIX_BYTES};
use crate::{Connection, Error, Result};

/// The smallest growth of the buffer.
const STEP_BYTES: usize = 256 << 10;
/// The interval at which a waiting read checks whether to give up.
const READ_TIMEOUT: Duration = Duration::from_millis(50);

/// The buffer keeps the size of the largest response. The next request can be sent while a response is still in use.
pub struct Fetcher {
    connection: Connection,
    /// The connection's own read timeout.
    timeout: Duration,
    version: i16,
    response_size_max_bytes: usize,
    buffer: Vec<u8>,
    filled: usize,
}

impl Fetcher {
    pub fn new(mut connection: Connection, has_topic_ids: bool, limits: &FetchLimits) -> Result<Self> {
        let fetcher = Self {
            version: super::version(connection.versions()?, has_topic_ids)?,
            timeout: connection.socket().read_timeout().ok().flatten().unwrap_or(READ_TIMEOUT),
            connection,
            response_size_max_bytes: response_size_max_bytes(limits.max_bytes),
            buffer: Vec::new(),
            filled: 0,
        };
        fetcher.connection.set_read_timeout(READ_TIMEOUT)?;
        Ok(fetcher)
    }

    pub const fn version(&self) -> i16 {
        self.version
    }

    pub fn peer(&self) -> &str {
        self.connection.peer()
    }

    /// Sends a request and returns its correlation id. A SASL session that nears its end is renewed first.
    pub fn send(&mut self, request: &FetchRequest) -> Result<i32> {
        if self.connection.is_session_ending() {
            self.connection.set_read_timeout(self.timeout)?;
            self.connection.renew_session()?;
            self.connection.set_read_timeout(READ_TIMEOUT)?;
        }
        self.connection.send(request, self.version)
    }

    /// Waits for the next response. Returns false if `give_up` ends the wait; a later call resumes it.
    pub fn receive(&mut self, give_up: impl Fn() -> bool) -> Result<bool> {
        self.fill(give_up).map_err(|error| {
            if self.wanted().is_ok() {
                return self.no_response(error);
            }
            // A retry would receive the same response.
            let limit = self.response_size_max_bytes;
            Error::decode(FetchRequest::KEY, format!("it exceeds {limit} bytes, or is not Kafka's protocol"))
        })
    }

    /// The received response. It must have this correlation id.
    pub fn view(&self, correlation_id: i32) -> Result<FetchView<'_>> {
        super::view(self.buffer.get(PREFIX_BYTES..self.filled).unwrap_or_default(), self.version, correlation_id)
    }

    pub(crate) const fn received_bytes(&self) -> usize {
        self.filled
    }

    /// Discards the received response.
    pub fn clear(&mut self) {
        self.filled = 0;
    }

    fn fill(&mut self, give_up: impl Fn() -> bool) -> io::Result<bool> {
        loop {
            let wanted = self.wanted()?;
            if self.filled == wanted {
                return Ok(true);
            }
            if self.filled == self.buffer.len() {
                // The buffer grows as bytes arrive, so a wrong prefix costs no memory.
                let grown = (2 * self.buffer.len()).max(STEP_BYTES);
                self.buffer.resize(grown.min(wanted.max(STEP_BYTES)), 0);
            }
            // One request is in flight, so all available bytes belong to its response.
            match self.connection.transport().read(self.buffer.get_mut(self.filled..).unwrap_or_default()) {
                Ok(0) => return Err(ErrorKind::UnexpectedEof.into()),
                Ok(count) => self.filled += count,
                Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {
                    if give_up() {
                        return Ok(false);
                    }
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// The size of the whole frame, as far as it is known.
    fn wanted(&self) -> io::Result<usize> {
        let Some(prefix) = self.buffer.get(..self.filled).and_then(|filled| filled.first_chunk()) else {
            return Ok(PREFIX_BYTES);
        };
        let wanted = PREFIX_BYTES + frame::size(*prefix, self.response_size_max_bytes)?;
        if self.filled > wanted { Err(frame::not_kafka()) } else { Ok(wanted) }
    }

    pub(crate) fn no_response(&self, error: io::Error) -> Error {
        Error::no_response(self.peer(), FetchRequest::KEY, error)
    }
}

impl AsFd for Fetcher {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.connection.socket().as_fd()
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use std::io::Write as _;
    use std::net::TcpListener;

    use super::*;
    use crate::Connector;
    use crate::security::Security;

    #[test]
    fn a_truncated_response_is_retried_and_an_oversized_one_is_not() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        for (size_bytes, is_retriable) in [(1000_i32, true), (1001, false)] {
            let (peer, timeout) = (listener.local_addr().unwrap().to_string(), Duration::from_secs(30));
            let mut fetcher = Fetcher {
                connection: Connector::new("test", Security::default()).open(&peer, timeout).unwrap(),
                timeout,
                version: crate::fetch::FETCH_LAST,
                response_size_max_bytes: 1000,
                buffer: Vec::new(),
                filled: 0,
            };
            listener.accept().unwrap().0.write_all(&size_bytes.to_be_bytes()).unwrap();
            assert_eq!(fetcher.receive(|| true).unwrap_err().is_retriable(), is_retriable);
        }
    }
}
