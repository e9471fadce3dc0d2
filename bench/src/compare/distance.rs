//! A TCP proxy that delays both directions.

use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

const CHUNK_BYTES: usize = 256 << 10;
/// Bounds the bytes in flight on one connection, as a TCP window does.
const CHUNKS_MAX: usize = 256;

pub(super) struct Distance {
    listener: TcpListener,
    /// The accepting thread ends with it.
    alive: Arc<()>,
}

impl Distance {
    pub(super) fn bind() -> io::Result<Self> {
        Ok(Self { listener: TcpListener::bind("127.0.0.1:0")?, alive: Arc::default() })
    }

    pub(super) fn address(&self) -> io::Result<String> {
        Ok(self.listener.local_addr()?.to_string())
    }

    pub(super) fn serve(&self, target: String, round_trip: Duration) -> io::Result<()> {
        let (listener, alive) = (self.listener.try_clone()?, Arc::downgrade(&self.alive));
        thread::spawn(move || {
            for client in listener.incoming().flatten().take_while(|_| alive.strong_count() > 0) {
                // A failed connection is closed, and its client tries again.
                let _ = TcpStream::connect(&target).and_then(|broker| {
                    pass(client.try_clone()?, broker.try_clone()?, round_trip / 2)?;
                    pass(broker, client, round_trip / 2)
                });
            }
        });
        Ok(())
    }
}

impl Drop for Distance {
    fn drop(&mut self) {
        self.alive = Arc::default();
        let _wakes_the_thread = self.address().and_then(TcpStream::connect);
    }
}

fn pass(mut from: TcpStream, mut to: TcpStream, delay: Duration) -> io::Result<()> {
    to.set_nodelay(true)?;
    let (sender, chunks) = mpsc::sync_channel::<(Instant, Vec<u8>)>(CHUNKS_MAX);
    thread::spawn(move || {
        let mut buffer = vec![0; CHUNK_BYTES];
        while let Some(read) = from.read(&mut buffer).ok().filter(|count| *count > 0).and_then(|it| buffer.get(..it)) {
            if sender.send((Instant::now() + delay, read.to_vec())).is_err() {
                return;
            }
        }
    });
    thread::spawn(move || {
        let _ = chunks.into_iter().try_for_each(|(due, chunk)| {
            thread::sleep(due.saturating_duration_since(Instant::now()));
            to.write_all(&chunk)
        });
        to.shutdown(Shutdown::Both)
    });
    Ok(())
}
