//! The orders that a partition's leader takes from services on its own node.

pub mod mirror;
pub mod recovery;
pub mod remote;

use thalweg_messages::link::Stop;

pub type Result<T, E = OrderError> = std::result::Result<T, E>;

#[derive(Debug, thiserror::Error)]
pub enum OrderError {
    /// A later attempt may succeed.
    #[error("{0}")]
    Unavailable(String),
    /// The partition has changed since the order was made, which needs no report.
    #[error("the partition's leader, stage or segments have changed")]
    Moved,
    #[error(transparent)]
    Stopped(#[from] Stop),
}
