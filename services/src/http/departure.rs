//! Notices that a client has gone while its request is being answered.
//!
//! The end of a client's stream can mean that it has gone, or that it has only closed its sending side. A change gets
//! its response either way, because the client must learn its outcome. A GET ends, because an abandoned poll would take
//! records and an abandoned search would go on. hyper has only one choice for all requests.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::task::{Context, Poll};

use futures::future::{Either, select};
use hyper::Method;
use thalweg_client::driver::Stream;
use tokio::io::{AsyncBufRead as _, AsyncRead, AsyncWrite, BufReader, ReadBuf};

/// A usual request fits, so that watching costs no further read.
const LOOK_AHEAD_BYTES: usize = 4 << 10;

#[derive(Debug, thiserror::Error)]
#[error("the client has gone")]
pub(super) struct Departed;

/// A connection that hyper uses through a reference, while the same task watches for its end.
pub(super) struct WatchedStream {
    stream: RefCell<BufReader<Box<dyn Stream>>>,
    /// The client will send nothing more.
    has_ended: Cell<bool>,
    /// The latest request is a GET.
    is_answering_get: Cell<bool>,
}

impl WatchedStream {
    pub(super) fn new(stream: Box<dyn Stream>) -> Self {
        Self {
            stream: RefCell::new(BufReader::with_capacity(LOOK_AHEAD_BYTES, stream)),
            has_ended: Cell::new(false),
            is_answering_get: Cell::new(false),
        }
    }

    /// Must precede the work on each request. It fails for a GET that was abandoned before it was read.
    pub(super) async fn begin_request(&self, method: &Method) -> Result<(), Departed> {
        self.is_answering_get.set(method == Method::GET);
        let has_departed = poll_fn(|context| Poll::Ready(self.poll_departure(context).is_ready())).await;
        if has_departed { Err(Departed) } else { Ok(()) }
    }

    /// The result of `serving`, or `None` if the client goes first.
    pub(super) async fn while_present<T>(&self, serving: impl Future<Output = T>) -> Option<T> {
        // The departure is polled first, so that a poll takes no records for a client that has gone.
        match select(poll_fn(|context| self.poll_departure(context)), pin!(serving)).await {
            Either::Left(_) => None,
            Either::Right((served, _)) => Some(served),
        }
    }

    fn poll_departure(&self, context: &mut Context<'_>) -> Poll<()> {
        if !self.has_ended.get() {
            match Pin::new(&mut *self.stream.borrow_mut()).poll_fill_buf(context) {
                Poll::Ready(Ok([])) => self.has_ended.set(true),
                // TLS reports an end without `close_notify` in this way.
                Poll::Ready(Err(error)) if error.kind() == io::ErrorKind::UnexpectedEof => self.has_ended.set(true),
                Poll::Ready(Err(_)) => return Poll::Ready(()),
                // hyper reads these bytes when it needs them.
                Poll::Ready(Ok(_)) | Poll::Pending => {}
            }
        }
        if self.has_ended.get() && self.is_answering_get.get() { Poll::Ready(()) } else { Poll::Pending }
    }
}

impl AsyncRead for &WatchedStream {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, to: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.stream.borrow_mut()).poll_read(context, to)
    }
}

impl AsyncWrite for &WatchedStream {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut *self.stream.borrow_mut()).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut *self.stream.borrow_mut()).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.borrow().is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.stream.borrow_mut()).poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.stream.borrow_mut()).poll_shutdown(context)
    }
}
