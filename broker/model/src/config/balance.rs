//! The typed `thalweg.balance.` settings.

use std::time::Duration;

use crate::limits::BALANCE_MOVES_PER_NODE;

const DEFAULT_MOVES_MIN: usize = 10;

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
    pub moves_max: Option<usize>,
    /// `thalweg.balance.spread.percent`
    pub spread_percent: i32,
}

impl BalanceSettings {
    pub fn moves_among(&self, nodes: usize) -> usize {
        self.moves_max.unwrap_or(DEFAULT_MOVES_MIN.max(BALANCE_MOVES_PER_NODE * nodes))
    }
}
