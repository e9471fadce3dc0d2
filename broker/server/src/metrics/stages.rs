//! The stages of a request. Their times add up to the time between its first byte and the end of its response.

use std::ops::Add;
use std::time::{Duration, Instant};

use thalweg_protocol::messages::ApiKey;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Stage {
    /// Receiving the request, and waiting for memory or for room in the WAL.
    Queued,
    /// The handler, including hops between cores and calls to a coordinator or the controller.
    Executed,
    /// The leader's durable write, or a read from a segment.
    Device,
    /// From the leader's durable write until the commit.
    Replicated,
    /// A wait that the protocol intends: for records, or for the other members of a group.
    Waited,
    /// Waiting for the connection's earlier responses, and sending.
    Answered,
}

impl Stage {
    pub(crate) const ALL: [Self; 6] =
        [Self::Queued, Self::Executed, Self::Device, Self::Replicated, Self::Waited, Self::Answered];

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Queued => "queued",
            Self::Executed => "executed",
            Self::Device => "device",
            Self::Replicated => "replicated",
            Self::Waited => "waited",
            Self::Answered => "answered",
        }
    }

    /// Whether the API's handler measures this stage.
    pub(crate) const fn occurs_in(self, api: ApiKey) -> bool {
        match self {
            Self::Queued | Self::Executed | Self::Answered => true,
            Self::Device => matches!(api, ApiKey::Produce | ApiKey::Fetch),
            Self::Replicated => matches!(api, ApiKey::Produce),
            Self::Waited => matches!(api, ApiKey::Fetch | ApiKey::ShareFetch | ApiKey::JoinGroup | ApiKey::SyncGroup),
        }
    }
}

/// The stages that a handler measures.
#[derive(Clone, Copy, Default, Debug)]
pub(crate) struct Spent {
    pub(crate) device: Duration,
    pub(crate) replicated: Duration,
    pub(crate) waited: Duration,
}

impl Spent {
    pub(crate) fn total(&self) -> Duration {
        self.device + self.replicated + self.waited
    }
}

impl Add for Spent {
    type Output = Self;

    fn add(self, more: Self) -> Self {
        Self {
            device: self.device + more.device,
            replicated: self.replicated + more.replicated,
            waited: self.waited + more.waited,
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Stages {
    /// In the order of [`Stage::ALL`].
    pub(crate) times: [Duration; Stage::ALL.len()],
    /// The sum without [`Stage::Waited`].
    pub(crate) duration: Duration,
}

impl Stages {
    pub(crate) fn between([began, started, ready, sent]: [Instant; 4], spent: Spent) -> Self {
        let (queued, executed, answered) =
            (started - began, (ready - started).saturating_sub(spent.total()), sent - ready);
        let Spent { device, replicated, waited } = spent;
        Self {
            times: [queued, executed, device, replicated, waited, answered],
            duration: queued + executed + device + replicated + answered,
        }
    }
}
