//! The admin listener's connection limit and idle timeout.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use thalweg_service::{Patience, Placed, Places};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, Sleep, sleep};

/// Short, because a probe waits a second or two, and may be queued after many idle connections.
const PATIENCE: Patience = Patience { idle: Duration::from_millis(50), asking: Duration::from_millis(500) };
/// Longer than a usual scrape interval.
const IDLE_MAX: Duration = Duration::from_secs(180);
const ACCEPT_AGAIN: Duration = Duration::from_millis(100);

pub(super) struct Limited {
    listener: TcpListener,
    places: Arc<Places>,
}

impl Limited {
    pub(super) fn new(listener: TcpListener, places: Arc<Places>) -> Self {
        Self { listener, places }
    }

    pub(super) async fn accept(&self) -> Guest {
        loop {
            if let Ok((stream, _)) = self.listener.accept().await {
                let stream = self.places.take(PATIENCE).await.with(stream);
                return Guest { stream, leaves: Box::pin(sleep(IDLE_MAX)) };
            }
            sleep(ACCEPT_AGAIN).await;
        }
    }
}

/// A connection with an idle timeout.
pub(super) struct Guest {
    stream: Placed<TcpStream>,
    leaves: Pin<Box<Sleep>>,
}

impl Guest {
    /// Resets the timeout on any activity.
    fn stay<T>(&mut self, context: &mut Context<'_>, polled: Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        if polled.is_ready() {
            self.leaves.as_mut().reset(Instant::now() + IDLE_MAX);
            return polled;
        }
        ready!(self.leaves.as_mut().poll(context));
        Poll::Ready(Err(io::ErrorKind::TimedOut.into()))
    }
}

impl AsyncRead for Guest {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, to: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let polled = Pin::new(&mut self.stream).poll_read(context, to);
        self.stay(context, polled)
    }
}

impl AsyncWrite for Guest {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.stream).poll_write(context, bytes);
        self.stay(context, polled)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
