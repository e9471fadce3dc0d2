//! A TCP stream, plain or with TLS, blocking or not.

use std::io::{self, BufReader, ErrorKind, Read, Write};
use std::net::{TcpStream, ToSocketAddrs as _};
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection};

use crate::error::{Error, Result};

/// Without a buffer, rustls reads 4 KiB with each system call.
const TLS_READ_BYTES: usize = 64 << 10;

/// A plain transport passes every call straight to its socket.
///
/// TLS buffers bytes in both directions, where `poll` does not see them. An event loop must keep reading while
/// [`has_buffered_input`](Self::has_buffered_input), and flushing while [`has_buffered_output`](Self::has_buffered_output).
#[derive(Debug)]
pub struct Transport(Stream);

#[derive(Debug)]
enum Stream {
    Plain(TcpStream),
    Tls(Box<Tls>),
}

/// Unlike `rustls::StreamOwned`, this reads while output is pending. A pipeline could deadlock otherwise.
#[derive(Debug)]
struct Tls {
    session: ClientConnection,
    socket: BufReader<TcpStream>,
}

impl Transport {
    /// Completes the TLS handshake too, so that a certificate problem is reported as one.
    pub(crate) fn connect(peer: &str, timeout: Duration, tls: Option<&Arc<ClientConfig>>) -> Result<Self> {
        let socket =
            dial(peer, timeout).map_err(|error| Error::Connect { peer: peer.to_owned(), error: error.into() })?;
        let Some(config) = tls else { return Ok(Self(Stream::Plain(socket))) };
        let tls = Tls::handshake(config, socket, peer)
            .map_err(|error| Error::Tls { peer: peer.to_owned(), error: error.into() })?;
        Ok(Self(Stream::Tls(Box::new(tls))))
    }

    /// The socket, for its options.
    pub fn socket(&self) -> &TcpStream {
        match &self.0 {
            Stream::Plain(socket) => socket,
            Stream::Tls(tls) => tls.socket.get_ref(),
        }
    }

    pub fn has_buffered_input(&self) -> bool {
        matches!(&self.0, Stream::Tls(tls) if !tls.session.wants_read() || !tls.socket.buffer().is_empty())
    }

    pub fn has_buffered_output(&self) -> bool {
        matches!(&self.0, Stream::Tls(tls) if tls.session.wants_write())
    }

    /// Writes and flushes all bytes, on a blocking socket.
    pub fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.write_all(bytes)?;
        self.flush()
    }

    /// Flushes as much as a non-blocking socket accepts.
    pub fn try_flush(&mut self) -> io::Result<()> {
        match self.flush() {
            Err(error) if error.kind() == ErrorKind::WouldBlock => Ok(()),
            flushed => flushed,
        }
    }
}

impl AsFd for Transport {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.socket().as_fd()
    }
}

impl Read for Transport {
    /// Linux never restarts a read that has a timeout. Even the end of another thread's child process interrupts it.
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let read = match &mut self.0 {
                Stream::Plain(socket) => socket.read(buffer),
                Stream::Tls(tls) => tls.read(buffer),
            };
            match read {
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                read => return read,
            }
        }
    }
}

impl Write for Transport {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match &mut self.0 {
            Stream::Plain(socket) => socket.write(bytes),
            Stream::Tls(tls) => tls.flush().and_then(|()| tls.session.writer().write(bytes)),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match &mut self.0 {
            Stream::Plain(_) => Ok(()),
            Stream::Tls(tls) => tls.flush(),
        }
    }
}

impl Tls {
    fn handshake(config: &Arc<ClientConfig>, mut socket: TcpStream, peer: &str) -> io::Result<Self> {
        let mut session = ClientConnection::new(Arc::clone(config), server_name(peer)?).map_err(invalid_data)?;
        while session.is_handshaking() {
            session.complete_io(&mut socket)?;
        }
        Ok(Self { session, socket: BufReader::with_capacity(TLS_READ_BYTES, socket) })
    }

    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            match self.session.reader().read(buffer) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                read => return read,
            }
            self.session.read_tls(&mut self.socket)?;
            self.session.process_new_packets().map_err(invalid_data)?;
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        while self.session.wants_write() {
            match self.session.write_tls(self.socket.get_mut()) {
                Ok(0) => return Err(ErrorKind::WriteZero.into()),
                Err(error) if error.kind() != ErrorKind::Interrupted => return Err(error),
                _ => {}
            }
        }
        Ok(())
    }
}

/// The name that the certificate of `host:port` must have.
pub(crate) fn server_name(peer: &str) -> io::Result<ServerName<'static>> {
    let host = peer.rsplit_once(':').map_or(peer, |(host, _)| host).trim_start_matches('[').trim_end_matches(']');
    ServerName::try_from(host.to_owned()).map_err(invalid_data)
}

fn dial(peer: &str, timeout: Duration) -> io::Result<TcpStream> {
    let mut last = io::Error::new(ErrorKind::NotFound, "the name has no address");
    for address in peer.to_socket_addrs()? {
        match TcpStream::connect_timeout(&address, timeout) {
            Ok(socket) => {
                socket.set_nodelay(true)?;
                socket.set_read_timeout(Some(timeout))?;
                socket.set_write_timeout(Some(timeout))?;
                return Ok(socket);
            }
            Err(error) => last = error,
        }
    }
    Err(last)
}

fn invalid_data(error: impl std::error::Error + Send + Sync + 'static) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, error)
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use std::net::TcpListener;
    use std::process::Command;

    use super::*;

    #[test]
    fn a_read_outlasts_the_children_of_other_threads() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let peer = listener.local_addr().unwrap().to_string();
        let mut transport = Transport::connect(&peer, Duration::from_secs(300), None).unwrap();
        let (mut accepted, _) = listener.accept().unwrap();

        let reader = std::thread::spawn(move || transport.read(&mut [0]).map_err(|error| error.kind()));
        std::thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| (0..50).for_each(|_| assert!(Command::new("true").status().unwrap().success())));
            }
        });
        let _ = accepted.write_all(&[1]);
        assert_eq!(reader.join().unwrap(), Ok(1));
    }
}
