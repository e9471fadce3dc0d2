//! The typed `thalweg.balance.` settings.

use std::time::Duration;

/// Each field is the key of the same name; see `tables/thalweg.rs`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct BalanceSettings {
    /// `thalweg.balance.enable`
    pub enable: bool,
    /// `thalweg.balance.down.ms`
    pub down_max: Duration,
    /// `thalweg.balance.interval.ms`
    pub interval: Duration,
    /// `thalweg.balance.moves.max`
    pub moves_max: usize,
    /// `thalweg.balance.spread.percent`
    pub spread_percent: i32,
}
