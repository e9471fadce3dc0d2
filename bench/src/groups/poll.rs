//! Polls many connections on one thread: sends queued requests and returns complete responses.

use std::collections::VecDeque;
use std::io::{ErrorKind, Read as _, Write as _};
use std::os::fd::OwnedFd;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use bytes::{Buf as _, Bytes, BytesMut};
use rustix::event::Timespec;
use rustix::event::epoll::{self, Event, EventData, EventFlags};
use thalweg_client::Connection;

use super::member::GroupVersions;
use crate::client::Access;

/// Events per poll.
const EVENTS_MAX: usize = 1024;
const READ_BYTES: usize = 16 << 10;
/// A broker may take a connection's requests one by one. A longer queue in its socket could outlast a SASL session.
const IN_FLIGHT_MAX: usize = 5;

/// Connections, numbered from 0.
pub(super) struct Poll {
    pub(super) versions: GroupVersions,
    epoll: OwnedFd,
    lines: Vec<Line>,
    events: Vec<Event>,
}

struct Line {
    connection: Connection,
    /// Requests without a response.
    in_flight: usize,
    /// Requests that wait for responses to earlier ones.
    held: VecDeque<Bytes>,
    peer: String,
    input: BytesMut,
    output: BytesMut,
    /// The connection is registered for writability.
    wants_room: bool,
}

impl Line {
    /// The renewal of a SASL session waits for all requests in flight.
    fn takes_request(&self) -> bool {
        self.in_flight == 0 || self.in_flight < IN_FLIGHT_MAX && !self.connection.is_session_ending()
    }
}

/// A response without its size prefix, and its connection.
pub(super) struct Arrived {
    pub(super) line: usize,
    pub(super) frame: Bytes,
}

impl Poll {
    pub(super) fn new(versions: GroupVersions) -> Result<Self> {
        let epoll = epoll::create(epoll::CreateFlags::CLOEXEC).context("epoll")?;
        Ok(Self { versions, epoll, lines: Vec::new(), events: Vec::with_capacity(EVENTS_MAX) })
    }

    /// Adds a connection.
    pub(super) fn connect(&mut self, access: &Access, peer: &str, timeout: Duration) -> Result<()> {
        let connection = access.open(peer, timeout)?;
        connection.socket().set_nonblocking(true)?;
        let data = EventData::new_u64(self.lines.len() as u64);
        epoll::add(&self.epoll, connection.socket(), data, EventFlags::IN).context("epoll")?;
        self.lines.push(Line {
            connection,
            in_flight: 0,
            held: VecDeque::new(),
            peer: peer.to_owned(),
            input: BytesMut::new(),
            output: BytesMut::new(),
            wants_room: false,
        });
        Ok(())
    }

    pub(super) fn len(&self) -> usize {
        self.lines.len()
    }

    /// Sends a frame, or queues it.
    pub(super) fn send(&mut self, line: usize, frame: &[u8]) -> Result<()> {
        let Some(found) = self.lines.get_mut(line) else { bail!("there is no connection {line}") };
        found.held.push_back(Bytes::copy_from_slice(frame));
        self.send_held(line)
    }

    fn send_held(&mut self, line: usize) -> Result<()> {
        let Some(found) = self.lines.get_mut(line) else { return Ok(()) };
        while found.takes_request()
            && let Some(frame) = found.held.pop_front()
        {
            if found.in_flight == 0 {
                found.connection.renew_polled_session()?;
            }
            found.in_flight += 1;
            found.output.extend_from_slice(&frame);
        }
        self.flush(line)
    }

    fn flush(&mut self, line: usize) -> Result<()> {
        let Some(found) = self.lines.get_mut(line) else { return Ok(()) };
        while !found.output.is_empty() {
            match found.connection.transport().write(&found.output) {
                Ok(written) => found.output.advance(written),
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Err(error) => return Err(error).with_context(|| format!("cannot send to {}", found.peer)),
            }
        }
        found.connection.transport().try_flush().with_context(|| format!("cannot send to {}", found.peer))?;
        let wants_room = !found.output.is_empty() || found.connection.transport().has_buffered_output();
        if wants_room != found.wants_room {
            found.wants_room = wants_room;
            let flags = if wants_room { EventFlags::IN | EventFlags::OUT } else { EventFlags::IN };
            epoll::modify(&self.epoll, found.connection.socket(), EventData::new_u64(line as u64), flags)
                .context("epoll")?;
        }
        Ok(())
    }

    /// Waits up to `at_most` for responses, and appends them to `arrived`.
    pub(super) fn wait(&mut self, at_most: Duration, arrived: &mut Vec<Arrived>) -> Result<()> {
        let timeout = Timespec::try_from(at_most).context("a time to wait")?;
        self.events.clear();
        match epoll::wait(&self.epoll, rustix::buffer::spare_capacity(&mut self.events), Some(&timeout)) {
            Err(rustix::io::Errno::INTR) => return Ok(()),
            waited => waited.context("epoll")?,
        };
        let ready: Vec<(usize, EventFlags)> =
            self.events.iter().map(|event| (event.data.u64() as usize, event.flags)).collect();
        for (line, flags) in ready {
            if flags.contains(EventFlags::OUT) {
                self.flush(line)?;
            }
            if flags.intersects(EventFlags::IN | EventFlags::HUP | EventFlags::ERR) {
                self.receive(line, arrived)?;
            }
        }
        Ok(())
    }

    fn receive(&mut self, line: usize, arrived: &mut Vec<Arrived>) -> Result<()> {
        let Some(found) = self.lines.get_mut(line) else { return Ok(()) };
        let (mut chunk, mut ended, before) = ([0; READ_BYTES], false, arrived.len());
        loop {
            match found.connection.transport().read(&mut chunk) {
                Ok(0) => {
                    ended = true;
                    break;
                }
                Ok(came) => found.input.extend_from_slice(chunk.get(..came).unwrap_or_default()),
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Err(error) => return Err(error).with_context(|| format!("the connection to {}", found.peer)),
            }
        }
        while let Some(frame) = thalweg_client::frame::split(&mut found.input)? {
            found.in_flight = found.in_flight.saturating_sub(1);
            arrived.push(Arrived { line, frame });
        }
        // Responses that arrived before the close come first. The next poll sees the close again.
        if ended && arrived.len() == before {
            bail!("{} closed a member's connection", found.peer);
        }

        if found.held.is_empty() { Ok(()) } else { self.send_held(line) }
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use std::net::TcpListener;
    use std::time::Instant;

    use super::*;

    /// Echoes `frames` frames, then closes the connection.
    fn echo(listener: TcpListener, frames: usize) -> std::thread::JoinHandle<()> {
        std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            for _ in 0..frames {
                let mut size = [0; 4];
                stream.read_exact(&mut size).unwrap();
                let mut body = vec![0; u32::from_be_bytes(size) as usize];
                stream.read_exact(&mut body).unwrap();
                stream.write_all(&size).unwrap();
                stream.write_all(&body).unwrap();
            }
        })
    }

    #[test]
    fn frames_of_any_size_round_trip_and_a_close_is_an_error() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let peer = listener.local_addr().unwrap().to_string();
        let server = echo(listener, 8);
        let mut poll = Poll::new(GroupVersions { join: 6, sync: 4, heartbeat: 4, commit: 8 }).unwrap();
        poll.connect(&Access::default(), &peer, Duration::from_secs(10)).unwrap();
        let sizes = [5, 4 << 20, 7, 1, 2, 3, 4, 6];
        for size in sizes {
            let mut frame = u32::try_from(size).unwrap().to_be_bytes().to_vec();
            frame.resize(4 + size, 9);
            poll.send(0, &frame).unwrap();
        }
        assert_eq!(poll.lines.first().unwrap().held.len(), sizes.len() - IN_FLIGHT_MAX);
        let (mut arrived, deadline) = (Vec::new(), Instant::now() + Duration::from_secs(60));
        while arrived.len() < sizes.len() && Instant::now() < deadline {
            poll.wait(Duration::from_millis(100), &mut arrived).unwrap();
        }
        assert_eq!(arrived.iter().map(|arrived| arrived.frame.len()).collect::<Vec<_>>(), sizes);
        server.join().unwrap();
        let ended = loop {
            if let Err(error) = poll.wait(Duration::from_millis(100), &mut arrived) {
                break error;
            }
            assert!(Instant::now() < deadline);
        };
        assert!(ended.to_string().contains("closed a member's connection"), "{ended:#}");
    }
}
