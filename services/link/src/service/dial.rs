//! Connections to a link's source, within the links' share of the node's file descriptors.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};

use thalweg_client::driver::{BoxFuture, Dial, Peer, Sockets, Stream};
use thalweg_client::{Error, Result};
use thalweg_service::ConnectionSlots;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

pub(super) struct CountedSockets {
    pub(super) sockets: Sockets,
    pub(super) slots: Arc<ConnectionSlots>,
    pub(super) received_bytes: Arc<AtomicU64>,
}

struct Metered {
    stream: Box<dyn Stream>,
    received_bytes: Arc<AtomicU64>,
}

impl Dial for CountedSockets {
    fn dial<'a>(&'a self, peer: &'a Peer) -> BoxFuture<'a, Result<Box<dyn Stream>>> {
        Box::pin(async move {
            let Some(slot) = self.slots.try_take() else {
                let count = self.slots.total();
                let why = format!(
                    "the links of this node have all of their {count} connections; raise its limit on open files"
                );
                return Err(Error::Connect { peer: peer.address.clone(), error: io::Error::other(why).into() });
            };
            let stream =
                Metered { stream: self.sockets.dial(peer).await?, received_bytes: Arc::clone(&self.received_bytes) };
            Ok(Box::new(slot.with(stream)) as Box<dyn Stream>)
        })
    }
}

impl AsyncRead for Metered {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let polled = Pin::new(&mut self.stream).poll_read(context, buffer);
        self.received_bytes.fetch_add((buffer.filled().len() - before) as u64, Ordering::Relaxed);
        polled
    }
}

impl AsyncWrite for Metered {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
