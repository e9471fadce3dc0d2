//! The limits of all HTTP listeners (docs/reference/limits.md).

use std::time::Duration;

use crate::Patience;

pub(super) const HANDSHAKE_TIME_MAX: Duration = Duration::from_secs(30);
pub const BODY_TIME_MAX: Duration = Duration::from_secs(60);
/// Smaller bodies count against no budget, so large ones cannot keep them out.
pub const SMALL_BODY_BYTES: usize = 16 << 10;
/// A response waits this long for the rest of a small body that it does not need, so that its connection can stay open.
pub(super) const DISCARD_TIME_MAX: Duration = Duration::from_millis(100);

/// The differences between the listeners.
#[derive(Clone, Copy)]
pub struct Limits {
    /// A request's line and headers.
    pub(super) head_bytes_max: usize,
    /// A connection is closed after between one and two of these without a request or progress.
    pub(super) idle: Duration,
    pub(super) patience: Patience,
}

impl Limits {
    pub const REGISTRY: Self = Self {
        head_bytes_max: 32 << 10,
        idle: Duration::from_secs(30),
        patience: Patience { idle: Duration::from_millis(500), asking: Duration::from_secs(5) },
    };
    /// An address holds up to six bytes for each partition.
    pub const CONSOLE: Self = Self { head_bytes_max: 128 << 10, ..Self::REGISTRY };
    /// Its connections outlast those of usual load balancers, and a request may wait for an election.
    pub const PROXY: Self = Self {
        head_bytes_max: 128 << 10,
        idle: Duration::from_secs(75),
        patience: Patience { idle: Duration::from_millis(500), asking: Duration::from_secs(30) },
    };
    /// Its connections outlast a usual scrape interval. A probe waits a second or two, and may be queued after many
    /// idle connections.
    pub const ADMIN: Self = Self {
        head_bytes_max: 408 << 10,
        idle: Duration::from_secs(180),
        patience: Patience { idle: Duration::from_millis(50), asking: Duration::from_millis(500) },
    };
}
