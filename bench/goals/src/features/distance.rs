//! A TCP proxy that delays both directions, and can limit their bandwidth.

use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, PoisonError, mpsc};
use std::thread;
use std::time::{Duration, Instant};

/// Bytes per second.
pub(super) const GIGABIT: u32 = 125_000_000;
const CHUNK_BYTES: usize = 256 << 10;
/// Bounds the bytes in flight on one connection, as a TCP window does.
const CHUNKS_MAX: usize = 256;

pub(super) struct Distance {
    listener: TcpListener,
    /// The accepting thread ends with it.
    alive: Arc<()>,
}

/// One direction of all connections.
#[derive(Clone)]
struct Wire {
    delay: Duration,
    bytes_per_second: Option<u32>,
    busy_until: Arc<Mutex<Instant>>,
}

impl Wire {
    /// Waits for the turn of these bytes, and returns the time of their arrival.
    fn send(&self, bytes: usize) -> Instant {
        let Some(rate) = self.bytes_per_second else { return Instant::now() + self.delay };
        let time = Duration::from_secs(bytes as u64) / rate;
        let end = {
            let mut busy_until = self.busy_until.lock().unwrap_or_else(PoisonError::into_inner);
            *busy_until = Instant::now().max(*busy_until) + time;
            *busy_until
        };
        thread::sleep((end - time).saturating_duration_since(Instant::now()));
        end + self.delay
    }
}

impl Distance {
    pub(super) fn bind() -> io::Result<Self> {
        Ok(Self { listener: TcpListener::bind("127.0.0.1:0")?, alive: Arc::default() })
    }

    pub(super) fn address(&self) -> io::Result<String> {
        Ok(self.listener.local_addr()?.to_string())
    }

    pub(super) fn serve(&self, target: String, round_trip: Duration, bytes_per_second: Option<u32>) -> io::Result<()> {
        let (listener, alive) = (self.listener.try_clone()?, Arc::downgrade(&self.alive));
        let wire =
            || Wire { delay: round_trip / 2, bytes_per_second, busy_until: Arc::new(Mutex::new(Instant::now())) };
        let (there, back) = (wire(), wire());
        thread::spawn(move || {
            for client in listener.incoming().flatten().take_while(|_| alive.strong_count() > 0) {
                // A failed connection is closed, and its client tries again.
                let _ = TcpStream::connect(&target).and_then(|broker| {
                    pass(client.try_clone()?, broker.try_clone()?, there.clone())?;
                    pass(broker, client, back.clone())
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

fn pass(mut from: TcpStream, mut to: TcpStream, wire: Wire) -> io::Result<()> {
    to.set_nodelay(true)?;
    let (sender, chunks) = mpsc::sync_channel::<(Instant, Vec<u8>)>(CHUNKS_MAX);
    thread::spawn(move || {
        let mut buffer = vec![0; CHUNK_BYTES];
        while let Some(read) = from.read(&mut buffer).ok().filter(|count| *count > 0).and_then(|it| buffer.get(..it)) {
            if sender.send((wire.send(read.len()), read.to_vec())).is_err() {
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
