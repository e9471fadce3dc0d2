//! A response's body on its way to the client. It goes in slices, so a steady reader does not count as idle.

use std::cell::Cell;
use std::convert::Infallible;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use hyper::body::{Frame, SizeHint};
use tokio::sync::mpsc;

use super::Body;

/// A client must read this much in each of the listener's idle times.
const SLICE_BYTES: usize = 256 << 10;

pub(crate) struct Sending {
    unsent: Bytes,
    further_parts: Option<mpsc::Receiver<Bytes>>,
    has_progressed: Rc<Cell<bool>>,
}

impl Sending {
    pub(super) fn new(body: Body, has_progressed: Rc<Cell<bool>>) -> Self {
        match body {
            Body::Whole(unsent) => Self { unsent, further_parts: None, has_progressed },
            Body::Parts(parts) => Self { unsent: Bytes::new(), further_parts: Some(parts), has_progressed },
        }
    }

    fn poll_slice(&mut self, context: &mut Context<'_>) -> Poll<Option<Bytes>> {
        if self.unsent.is_empty() {
            let Some(parts) = &mut self.further_parts else { return Poll::Ready(None) };
            let Some(part) = ready!(parts.poll_recv(context)) else { return Poll::Ready(None) };
            self.unsent = part;
        }
        self.has_progressed.set(true);
        // An empty remainder would keep the part's memory.
        let is_last = self.unsent.len() <= SLICE_BYTES;
        Poll::Ready(Some(if is_last { std::mem::take(&mut self.unsent) } else { self.unsent.split_to(SLICE_BYTES) }))
    }
}

impl hyper::body::Body for Sending {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        self.get_mut().poll_slice(context).map(|slice| slice.map(Frame::data).map(Ok))
    }

    fn is_end_stream(&self) -> bool {
        self.unsent.is_empty() && self.further_parts.is_none()
    }

    fn size_hint(&self) -> SizeHint {
        if self.further_parts.is_some() { SizeHint::new() } else { SizeHint::with_exact(self.unsent.len() as u64) }
    }
}

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use super::*;

    #[test]
    fn each_slice_of_a_large_body_counts_as_progress() {
        let has_progressed = Rc::new(Cell::new(false));
        let mut sending = Sending::new(Body::Whole(vec![0; 2 * SLICE_BYTES + 1].into()), Rc::clone(&has_progressed));
        let mut next = || {
            let slice = sending.poll_slice(&mut Context::from_waker(Waker::noop()));
            (slice.map(|slice| slice.map(|slice| slice.len())), has_progressed.take())
        };
        for bytes in [SLICE_BYTES, SLICE_BYTES, 1] {
            assert_eq!(next(), (Poll::Ready(Some(bytes)), true));
        }
        assert_eq!(next(), (Poll::Ready(None), false));
    }
}
