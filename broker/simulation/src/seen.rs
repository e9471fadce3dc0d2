//! How often the rarer things happened: runs without them prove little.

#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub(super) struct Seen {
    pub(super) acknowledged: usize,
    pub(super) crashes: usize,
    /// Writes that were still under way when the next process began.
    pub(super) late_writes: usize,
    /// Processes that crashed after direct appends.
    pub(super) direct_crashes: usize,
    /// Processes that ended as a sync failed.
    pub(super) failed_syncs: usize,
    /// Records that were refused as a drive was full, and drives on which retention made room.
    pub(super) refusals: usize,
    pub(super) rooms_made: usize,
    /// Hosts that gave all away that others could lead, as their drives were full.
    pub(super) reliefs: usize,
    pub(super) dead_drives: usize,
    /// Replicas that were made again on another drive.
    pub(super) remade: usize,
    pub(super) wipes: usize,
    /// Replicas that began anew, as their files were damaged.
    pub(super) damages: usize,
    pub(super) topics: usize,
    pub(super) reassignments: usize,
    /// Replicas that began behind what was deleted.
    pub(super) snapshots: usize,
    /// Transactions over several partitions, and committed offsets that were asked for.
    pub(super) transactions: usize,
    pub(super) fetches: usize,
    /// How often it was asked what a share group is done with.
    pub(super) share_reads: usize,
}

impl Seen {
    pub(super) fn and(self, one: Self) -> Self {
        Self {
            acknowledged: self.acknowledged + one.acknowledged,
            crashes: self.crashes + one.crashes,
            late_writes: self.late_writes + one.late_writes,
            direct_crashes: self.direct_crashes + one.direct_crashes,
            failed_syncs: self.failed_syncs + one.failed_syncs,
            refusals: self.refusals + one.refusals,
            rooms_made: self.rooms_made + one.rooms_made,
            reliefs: self.reliefs + one.reliefs,
            dead_drives: self.dead_drives + one.dead_drives,
            remade: self.remade + one.remade,
            wipes: self.wipes + one.wipes,
            damages: self.damages + one.damages,
            topics: self.topics + one.topics,
            reassignments: self.reassignments + one.reassignments,
            snapshots: self.snapshots + one.snapshots,
            transactions: self.transactions + one.transactions,
            fetches: self.fetches + one.fetches,
            share_reads: self.share_reads + one.share_reads,
        }
    }

    /// A simulation in which nothing happens finds nothing.
    pub(super) fn must_have_seen_much(&self, runs: usize) {
        assert!(self.acknowledged > 20 * runs && self.crashes > 2 * runs && self.topics > 2 * runs, "{self:?}");
        assert!(
            self.transactions > runs && self.fetches > 5 * runs && self.reassignments > runs && self.share_reads > runs,
            "{self:?}"
        );
        // Of what is rarer there may be nothing in a few runs.
        if runs >= 100 {
            assert!(self.wipes > runs / 20 && self.damages > runs / 10 && self.snapshots > 0, "{self:?}");
            assert!(self.late_writes > runs / 4 && self.failed_syncs > runs / 4, "{self:?}");
            assert!(self.direct_crashes > runs, "{self:?}");
            assert!(self.refusals > runs && self.reliefs > runs / 10, "{self:?}");
            assert!(self.dead_drives > runs / 10 && self.remade > runs / 10, "{self:?}");
        }
        if runs >= 1000 {
            assert!(self.rooms_made > runs / 200, "{self:?}");
        }
    }
}
