//! The effects common to all shards. The driver executes them in order.

use std::convert::Infallible;

use bytes::Bytes;

/// Identifies the request that a reply belongs to. The driver chooses it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct ReplyToken(pub u64);

/// Identifies an append. The tokens of a shard increase.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct AppendToken(pub u64);

/// An action for the driver.
#[derive(Clone, PartialEq, Debug)]
pub enum Effect<Response, Errand = Infallible> {
    /// Respond to a request.
    Reply {
        /// The request.
        token: ReplyToken,
        /// Its response.
        response: Box<Response>,
    },
    /// Append one record batch to the shard's partition, and call `Shard::appended` after it commits. The batch has no
    /// offsets or leader epoch yet.
    Append {
        /// The driver passes it back with the result.
        token: AppendToken,
        /// One record batch of format 2.
        batch: Bytes,
    },
    /// An action specific to this kind of shard.
    Errand(Errand),
}

/// Identifies one verification of a transaction on a partition (KIP-890). The partition issues it, and checks it at the
/// append.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Guard(pub u64);
