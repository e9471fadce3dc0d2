//! Connections to a link's source, within the links' share of the node's file descriptors.

use std::io;
use std::sync::Arc;

use thalweg_client::driver::{BoxFuture, Dial, Peer, Sockets, Stream};
use thalweg_client::{Error, Result};
use thalweg_service::Places;

pub(super) struct CountedSockets {
    pub(super) sockets: Sockets,
    pub(super) places: Arc<Places>,
}

impl Dial for CountedSockets {
    fn dial<'a>(&'a self, peer: &'a Peer) -> BoxFuture<'a, Result<Box<dyn Stream>>> {
        Box::pin(async move {
            let Some(place) = self.places.try_take() else {
                let count = self.places.total();
                let why = format!(
                    "the links of this node have all of their {count} connections; raise its limit on open files"
                );
                return Err(Error::Connect { peer: peer.address.clone(), error: io::Error::other(why).into() });
            };
            let stream = self.sockets.dial(peer).await?;
            Ok(Box::new(place.with(stream)) as Box<dyn Stream>)
        })
    }
}
