//! A core's state for spreading leaders and replicas.

use thalweg_reactor::Signal;

use super::LeaderNews;
use super::balance::Balancer;

/// The inputs of the background tasks in `leaders`, `balance`, `maintenance` and `elections`.
#[derive(Default)]
pub(crate) struct LeadershipWork {
    /// Changes of this core's leaders that other nodes have not received yet.
    pub(crate) news: LeaderNews,
    pub(crate) balancer: Balancer,
    /// Raised when this core gains a leader, or a node's state changes.
    pub(crate) relief: Signal,
    /// Raised when a preferred replica may be able to lead again.
    pub(crate) preferred: Signal,
}
