//! Spreads a core's replicas over the data directories. Sans-IO.
//!
//! A dead drive costs its own replicas, and all those of the cores whose logs it holds. A core therefore keeps its
//! replicas on the drive of its log, as far as all drives still get equally many.

/// One core's weight for each drive, and its replicas there.
#[derive(Clone)]
pub struct DriveShares {
    drives: Vec<Share>,
}

#[derive(Clone, Copy, Default)]
struct Share {
    weight: usize,
    replicas: usize,
}

impl DriveShares {
    /// Each core has `drives` units of weight, and each drive takes `cores` of them. Every core computes the same table.
    pub fn new(core: usize, cores: usize, drives: usize) -> Self {
        let mut shares = vec![Share::default(); drives];
        let mut spare = vec![drives; cores];
        let mut room = vec![cores; drives];

        let homes = (0..cores).zip((0..drives).cycle());
        let all = (0..cores).flat_map(|giver| (0..drives).map(move |drive| (giver, drive)));
        for (giver, drive) in homes.chain(all) {
            let (Some(spare), Some(room)) = (spare.get_mut(giver), room.get_mut(drive)) else { continue };
            let weight = usize::min(*spare, *room);
            *spare -= weight;
            *room -= weight;

            if giver == core
                && let Some(share) = shares.get_mut(drive)
            {
                share.weight += weight;
            }
        }
        Self { drives: shares }
    }

    pub fn count(&mut self, drive: usize) {
        if let Some(share) = self.drives.get_mut(drive) {
            share.replicas += 1;
        }
    }

    /// Counts a further replica on the drive that is furthest below its share, and returns that drive.
    pub fn place(&mut self) -> usize {
        let level = |share: &Share| (share.replicas as f64 + 0.5) / share.weight as f64;
        let emptiest =
            self.drives.iter().enumerate().min_by(|(_, first), (_, second)| level(first).total_cmp(&level(second)));
        let drive = emptiest.map_or(0, |(drive, _)| drive);
        self.count(drive);
        drive
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The core and the drive of each replica.
    fn placed(cores: usize, drives: usize) -> Vec<(usize, usize)> {
        let of_core = |core| {
            let mut shares = DriveShares::new(core, cores, drives);
            (0..10 * drives).map(move |_| (core, shares.place()))
        };
        (0..cores).flat_map(of_core).collect()
    }

    #[test]
    fn all_drives_get_equally_many_replicas() {
        for (cores, drives) in [(1, 1), (1, 4), (2, 3), (5, 12), (16, 12), (64, 12)] {
            let placed = placed(cores, drives);
            for drive in 0..drives {
                assert_eq!(
                    placed.iter().filter(|(_, on)| *on == drive).count(),
                    10 * cores,
                    "{cores} cores, {drives} drives"
                );
            }
        }
    }

    #[test]
    fn one_dead_drive_of_twelve_costs_less_than_a_tenth() {
        let placed = placed(64, 12);
        for dead in 0..12 {
            let lost = placed.iter().filter(|(core, drive)| core % 12 == dead || *drive == dead).count();
            assert!(lost * 10 < placed.len(), "{lost} of {}", placed.len());
        }
    }
}
