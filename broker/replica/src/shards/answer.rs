//! The receiver of a shard's reply to one request.

use std::pin::Pin;
use std::task::{Context, Poll};

use futures::FutureExt as _;
use futures::channel::oneshot::{Canceled, Receiver};
use thalweg_coordinator::ReplyKind;

/// Resolves to a reply of kind `K`. It fails if the shard is lost before it replies.
pub struct Answer<K: ReplyKind>(pub(super) Receiver<K::Response>);

impl<K: ReplyKind> Answer<K> {
    /// Takes the reply if it has arrived.
    ///
    /// # Errors
    /// If the shard was lost before it replied.
    pub fn try_recv(&mut self) -> Result<Option<K::Body>, Canceled> {
        Ok(self.0.try_recv()?.map(Self::body_of))
    }

    fn body_of(response: K::Response) -> K::Body {
        K::body_of(response).expect("a shard replies only through the request's `ReplyTo`, which has the same kind")
    }
}

impl<K: ReplyKind> Future for Answer<K> {
    type Output = Result<K::Body, Canceled>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        self.0.poll_unpin(context).map_ok(Self::body_of)
    }
}
