//! A core's state for spreading leaders.

use thalweg_reactor::Signal;

use crate::controller::ClusterHost;
use crate::leadership::leaders::LeaderNews;

/// A core that announces and transfers leaderships.
pub trait LeadershipHost: ClusterHost {
    fn leadership(&self) -> &LeadershipWork;
}

/// The inputs of the background tasks in `leaders`, `maintenance` and `elections`.
#[derive(Default)]
pub struct LeadershipWork {
    /// Changes of this core's leaders that other nodes have not received yet.
    pub(crate) news: LeaderNews,
    /// Raised when this core gains a leader, or a node's state changes.
    pub relief: Signal,
    /// Raised when a preferred replica may be able to lead again.
    pub preferred: Signal,
}
