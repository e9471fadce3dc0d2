//! The receiver of a shard's reply to one request.

use std::pin::Pin;
use std::task::{Context, Poll, Waker, ready};

use futures::FutureExt as _;
use futures::channel::oneshot::{Canceled, Receiver};
use thalweg_coordinator::ReplyKind;

use crate::partition::Proof;

/// A shard's response, which its caller gets only after the proof.
pub(super) struct Replied<Response> {
    pub(super) response: Box<Response>,
    pub(super) proof: Proof,
}

/// Resolves to a reply of kind `K`. It fails if the shard is lost before it replies, or cannot prove its leadership.
pub struct Answer<K: ReplyKind> {
    receiver: Receiver<Replied<K::Response>>,
    replied: Option<Replied<K::Response>>,
}

impl<K: ReplyKind> Answer<K> {
    pub(super) const fn new(receiver: Receiver<Replied<K::Response>>) -> Self {
        Self { receiver, replied: None }
    }

    /// Takes the reply if it has arrived.
    ///
    /// # Errors
    /// As the future.
    pub fn try_recv(&mut self) -> Result<Option<K::Body>, Canceled> {
        match self.poll_unpin(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(result) => result.map(Some),
            Poll::Pending => Ok(None),
        }
    }

    fn body_of(response: K::Response) -> K::Body {
        K::body_of(response).expect("a shard replies only through the request's `ReplyTo`, which has the same kind")
    }
}

impl<K: ReplyKind> Future for Answer<K> {
    type Output = Result<K::Body, Canceled>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let mut replied = match self.replied.take() {
            Some(replied) => replied,
            None => ready!(self.receiver.poll_unpin(context))?,
        };
        match replied.proof.poll_unpin(context) {
            Poll::Ready(Ok(())) => Poll::Ready(Ok(Self::body_of(*replied.response))),
            Poll::Ready(Err(_)) => Poll::Ready(Err(Canceled)),
            Poll::Pending => {
                self.replied = Some(replied);
                Poll::Pending
            }
        }
    }
}
