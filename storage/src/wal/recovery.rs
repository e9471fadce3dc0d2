//! Recovery's decision table: it tells the end of the log from damage.
//!
//! Several writes are in flight, so a power cut can leave the last blocks torn, or missing before complete ones. Those
//! records were never acknowledged, and are cut off. The same gap earlier in the log is damage, and cutting there would
//! lose acknowledged records. The durable marks of later blocks distinguish the two.

/// The contents of the position at which the next block is expected.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Here {
    /// The block with the expected number.
    Expected,
    /// No valid block: the end of the file, zeros, or a torn or corrupt block.
    Nothing,
    /// A valid block from before the file was recycled.
    Stale,
    /// A block of this file with a higher number than expected.
    Ahead,
    /// A block of this file with a lower number than expected. Block numbers only rise within a file, so this is
    /// damage.
    Behind,
    /// A block with the number of a later file. This is damage.
    Foreign,
}

/// The evidence about the expected block in the rest of this file and in later files.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Later {
    /// No later block marks the expected one as durable.
    Silent,
    /// A later file starts with the expected block. This file was full or was cut after a crash, or a start rewrote the
    /// last blocks.
    Continues,
    /// A later block marks the expected one as durable.
    Durable,
    /// A later file holds blocks with lower numbers.
    Overlaps,
}

/// Recovery's next step.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Decision {
    /// Replay the block and continue after it.
    Accept,
    /// Continue in the file that starts with the block.
    NextFile,
    /// The log ends here. What follows was never acknowledged.
    Truncate,
    /// Acknowledged records are lost. Stop, and report the position.
    Corrupt,
}

impl Here {
    pub const ALL: [Self; 6] = [Self::Expected, Self::Nothing, Self::Stale, Self::Ahead, Self::Behind, Self::Foreign];
}

impl Later {
    pub const ALL: [Self; 4] = [Self::Silent, Self::Continues, Self::Durable, Self::Overlaps];
}

/// The table. `Expected` with `Continues` is a block that an earlier recovery cut off, and that is readable again. The
/// later file wins, because all later records follow from it.
pub const fn decide(here: Here, later: Later) -> Decision {
    use {Decision as D, Here as H, Later as L};
    match (here, later) {
        (H::Behind | H::Foreign, _) => D::Corrupt,
        (_, L::Overlaps) => D::Corrupt,
        (_, L::Continues) => D::NextFile,
        (H::Expected, L::Silent | L::Durable) => D::Accept,
        (H::Nothing | H::Stale | H::Ahead, L::Durable) => D::Corrupt,
        (H::Nothing | H::Stale | H::Ahead, L::Silent) => D::Truncate,
    }
}
