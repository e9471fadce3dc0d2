//! The interface between a coordinator's state machine and its driver.

use std::sync::Arc;

use thalweg_model::metadata::ClusterImage;
use thalweg_protocol::KafkaOffset;
use thalweg_protocol::error::ErrorCode;

use super::effect::{AppendToken, Effect};
use super::load::LoadError;
use crate::{MonotonicMs, Now};

/// The effects of one event.
pub type Effects<S> = Vec<Effect<<S as Shard>::Response, <S as Shard>::Errand>>;

/// The part of a coordinator that belongs to one partition of its internal topic. Sans-IO: the partition's owner drives
/// it (`broker/replica/src/shards/drive.rs`).
pub trait Shard: Sized + 'static {
    /// The enum of its replies. Each request waits for one [kind](crate::ReplyKind) of them.
    type Response: 'static;
    /// Its effects other than replies and appends.
    type Errand: 'static;

    /// Replays record batches of the partition, in order, from its start.
    fn load(&mut self, batch: &[u8]) -> Result<(), LoadError>;

    /// Starts serving, after the log has been replayed.
    fn loaded(&mut self, now: Now) -> Effects<Self>;

    /// Fails all pending requests and drops the state, after leadership is lost.
    fn unload(&mut self) -> Effects<Self>;

    /// Reports the first offset that an append will have if it commits.
    fn placed(&mut self, _: AppendToken, _first: KafkaOffset) {}

    /// Reports the result of an append. Results must arrive in token order, which is log order.
    fn appended(&mut self, token: AppendToken, result: Result<(), ErrorCode>, now: Now) -> Effects<Self>;

    /// Whether the driver holds a response back until the leadership is proven. Without the proof, it could come from the
    /// old state of a shard that has a successor. Only a response that is harmless then may be exempt.
    fn needs_proof(_: &Self::Response) -> bool {
        true
    }

    /// Shows the shard an image that may have new forks. It follows them from its next [`Self::tick`] on.
    fn notice_forks(&mut self, _: &Arc<ClusterImage>) {}

    /// Whether the shard refuses requests for a short time, while it follows forks. The driver may hold them back.
    fn is_catching_up(&self) -> bool {
        false
    }

    /// The time of the next [`Self::tick`].
    fn next_deadline(&self) -> Option<MonotonicMs>;

    /// Runs the timers that are due. Early calls do nothing.
    fn tick(&mut self, now: Now) -> Effects<Self>;

    /// Sets the maximum size of a batch in the shard's log.
    fn set_batch_size_max(&mut self, bytes: usize);
}

/// The life cycle of a shard.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Phase {
    /// The log is being replayed.
    Loading,
    Serving,
    /// Leadership was lost, or loading failed.
    Unloaded,
}

impl Phase {
    /// Returns the error for requests unless the shard is serving.
    pub(super) fn check_serving(self) -> Result<(), ErrorCode> {
        match self {
            Self::Serving => Ok(()),
            Self::Loading => Err(ErrorCode::CoordinatorLoadInProgress),
            Self::Unloaded => Err(ErrorCode::NotCoordinator),
        }
    }
}
